// DUMP and RESTORE. Source: Redis 7.0, cluster.c.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <limits>
#include <string>
#include <vector>

#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/hash.h"
#include "seshat/types/list.h"
#include "seshat/types/redis_dump.h"
#include "seshat/types/set.h"
#include "seshat/types/sorted_set.h"
#include "seshat/types/stream.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

// Of a whole group: also when and how often each entry was delivered.
void DumpPending(Transaction& txn, const ConsumerGroup& group, std::uint64_t of,
                 std::string& dump) {
  AppendDumpedNumber(group.PendingCount(of), dump);
  group.VisitPending(of, {}, Direction::kAscending, [&](StreamId id, const PendingEntry& entry) {
    const std::string bytes = BytesOf(id);
    txn.CountReply(bytes.size(), 0);
    dump += bytes;
    if (of != group.number()) return true;
    AppendDumpedTime(entry.delivered_at, dump);
    AppendDumpedNumber(static_cast<std::uint64_t>(entry.deliveries), dump);
    return true;
  });
}

std::string DumpStream(Transaction& txn, std::string_view key) {
  Stream stream(txn, key);
  const StreamSummary summary = stream.Summary();
  DumpedBlocks blocks;
  stream.VisitEntries([&](StreamId id, Arguments fields) {
    for (std::string_view text : fields) txn.CountReply(text.size(), 0);
    blocks.Add(id, fields);
  });
  std::string dump = blocks.BeginDump();
  AppendDumpedNumber(summary.length, dump);
  AppendDumpedId(summary.state.last_id, dump);
  AppendDumpedId(summary.first_id, dump);
  AppendDumpedId(summary.state.highest_deleted, dump);
  AppendDumpedNumber(summary.state.added_count, dump);
  const std::vector<std::string> names = GroupNames(stream);
  AppendDumpedNumber(names.size(), dump);
  for (const std::string& name : names) {
    const ConsumerGroup group(stream, name);
    txn.CountReply(name.size());
    AppendDumpedText(name, dump);
    AppendDumpedId(group.position().last_id, dump);
    AppendDumpedNumber(static_cast<std::uint64_t>(group.position().entries_read), dump);
    DumpPending(txn, group, group.number(), dump);
    AppendDumpedNumber(group.ConsumerCount(), dump);
    group.VisitConsumers([&](std::string_view consumer_name, const Consumer& consumer) {
      txn.CountReply(consumer_name.size());
      AppendDumpedText(consumer_name, dump);
      AppendDumpedTime(consumer.seen_at, dump);
      DumpPending(txn, group, consumer.number, dump);
    });
  }
  return dump;
}

Reply Dump(Transaction& txn, Arguments args) {
  Row* const row = txn.Find(args[1]);
  if (row == nullptr) return Reply::Null();
  const ValueType type = ReadHead(row->bytes).type;
  std::string dump;
  const auto add = [&](std::string_view text) {
    txn.CountReply(text.size(), 0);
    AppendDumpedText(text, dump);
  };
  if (type == ValueType::kString) {
    dump = BeginDump(type, 0);
    AppendDumpedText(StringValue(txn, args[1], row).ReadAll(), dump);
  } else if (type == ValueType::kList) {
    const List list(txn, args[1]);
    dump = BeginDump(type, list.Count());
    list.Visit({}, [&](std::string_view element) { return add(element), true; });
  } else if (type == ValueType::kSet) {
    const Set set(txn, args[1]);
    dump = BeginDump(type, set.Count());
    set.VisitWhile([&](std::string_view member) { return add(member), true; });
  } else if (type == ValueType::kHash) {
    const Hash hash(txn, args[1]);
    dump = BeginDump(type, hash.Count());
    hash.Visit(0, hash.Count(), [&](std::string_view field, std::string_view value) {
      add(field);
      add(value);
    });
  } else if (type == ValueType::kStream) {
    dump = DumpStream(txn, args[1]);
  } else {
    SortedSet set(txn, args[1]);
    dump = BeginDump(type, set.Count());
    set.Visit({0, set.Count()}, Direction::kAscending, [&](std::string_view member, double score) {
      add(member);
      AppendDumpedScore(score, dump);
      return true;
    });
  }
  SealDump(dump);
  return Reply::Bulk(std::move(dump));
}

void CheckItemSizes(const DumpedValue& value, std::uint64_t bytes_max) {
  if (value.type == ValueType::kString) return;  // it may grow to more, too
  const auto check = [&](const std::string& item) {
    if (item.size() <= bytes_max) return;
    throw CommandError{Reply::Error(fmt::format(
        "ERR value of {} bytes exceeds the limit of {} bytes", item.size(), bytes_max))};
  };
  std::ranges::for_each(value.items, check);
  for (const DumpedEntry& entry : value.stream.entries) std::ranges::for_each(entry.fields, check);
  for (const auto& [name, group] : value.stream.groups) {
    check(name);
    for (const auto& [consumer_name, consumer] : group.consumers) check(consumer_name);
  }
}

// Pre: there is no such key.
void StoreStream(Transaction& txn, std::string_view key, const DumpedStream& dumped) {
  Stream stream(txn, key);
  stream.Create();
  for (const DumpedEntry& entry : dumped.entries) {
    stream.Add(entry.id, std::vector<std::string_view>(entry.fields.begin(), entry.fields.end()));
  }
  stream.SetState(dumped.state);
  for (const auto& [name, dumped_group] : dumped.groups) {
    ConsumerGroup group(stream, name);
    group.Create(dumped_group.position);
    for (const auto& [consumer_name, dumped_consumer] : dumped_group.consumers) {
      const std::uint64_t consumer = group.AddConsumer(consumer_name, dumped_consumer.seen_at);
      for (auto [id, entry] : dumped_consumer.pending) {
        entry.consumer = consumer;
        group.SetPending(id, entry);
      }
    }
  }
}

// Pre: there is no such key.
void Store(Transaction& txn, std::string_view key, const DumpedValue& value) {
  const std::vector<std::string>& items = value.items;
  if (value.type == ValueType::kString) {
    SetString(txn, key, items[0]);
  } else if (value.type == ValueType::kList) {
    List list(txn, key);
    for (const std::string& item : items) list.Insert({ListEnd::kRight, 0}, item);
  } else if (value.type == ValueType::kSet) {
    Set::Store(txn, key, items);
  } else if (value.type == ValueType::kHash) {
    Hash hash(txn, key);
    for (std::size_t i = 0; i < items.size(); i += 2) hash.Set(items[i], items[i + 1]);
  } else if (value.type == ValueType::kStream) {
    StoreStream(txn, key, value.stream);
  } else {
    std::vector<ScoredMember> members;
    for (std::size_t i = 0; i < items.size(); ++i) {
      members.push_back({items[i], value.scores[i] + 0.0});  // -0 becomes 0
    }
    SortedSet::Store(txn, key, members);
  }
}

struct RestoreOptions {
  bool replaces = false;
  bool is_absolute = false;
};

// IDLETIME and FREQ are about which keys to evict, and none ever is.
RestoreOptions ToRestoreOptions(Arguments options) {
  RestoreOptions restore;
  bool has_idle_time = false;
  bool has_frequency = false;
  for (std::size_t i = 0; i < options.size(); ++i) {
    const bool has_more = i + 1 < options.size();
    if (EqualsIgnoringCase(options[i], "replace")) {
      restore.replaces = true;
    } else if (EqualsIgnoringCase(options[i], "absttl")) {
      restore.is_absolute = true;
    } else if (EqualsIgnoringCase(options[i], "idletime") && has_more && !has_frequency) {
      has_idle_time = true;
      if (ToInteger(options[++i]) < 0) {
        throw CommandError{Reply::Error("ERR Invalid IDLETIME value, must be >= 0")};
      }
    } else if (EqualsIgnoringCase(options[i], "freq") && has_more && !has_idle_time) {
      has_frequency = true;
      const std::int64_t frequency = ToInteger(options[++i]);
      if (frequency < 0 || frequency > 255) {
        throw CommandError{Reply::Error("ERR Invalid FREQ value, must be >= 0 and <= 255")};
      }
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  return restore;
}

Reply Restore(Transaction& txn, Arguments args) {
  const std::string_view key = args[1];
  const RestoreOptions options = ToRestoreOptions(args.subspan(4));
  if (!options.replaces && txn.Find(key) != nullptr) {
    throw CommandError{Reply::Error("BUSYKEY Target key name already exists.")};
  }
  const std::int64_t lifetime = ToInteger(args[2]);
  const std::int64_t start = options.is_absolute ? 0 : txn.now().value;
  const auto check_lifetime = [&](std::int64_t lifetime_max) {
    if (lifetime >= 0 && lifetime <= lifetime_max) return;
    throw CommandError{Reply::Error("ERR Invalid TTL value, must be >= 0")};
  };
  constexpr std::int64_t kLifetimeMax = std::numeric_limits<std::int64_t>::max();
  check_lifetime(kLifetimeMax);
  const DumpedValue value = ReadDump(args[3], txn.budget());
  check_lifetime(kLifetimeMax - start);
  CheckItemSizes(value, txn.limits().value_bytes_max);
  txn.CheckKeySize(key);
  txn.Delete(key);
  const UnixMillis expires_at{lifetime == 0 ? 0 : start + lifetime};
  if (lifetime != 0 && expires_at <= txn.now()) return Reply::Ok();
  Store(txn, key, value);
  if (lifetime != 0) txn.SetExpiry(*txn.Find(key), expires_at);
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> DumpCommands() {
  static constexpr CommandSpec kCommands[] = {
      {"dump", 2, CommandFlag::kReadOnly, AclCategory::kKeyspace, {1, 1, 1}, Dump},
      {"restore",
       -4,
       CommandFlag::kWrite | CommandFlag::kDenyOom,
       AclCategory::kKeyspace | AclCategory::kDangerous,
       {1, 1, 1},
       Restore},
  };
  return kCommands;
}

}  // namespace seshat
