// Commands on what consumers of a stream have got and not acknowledged yet.
// Source: Redis 7.0, t_stream.c.
#include <algorithm>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream.h"

namespace seshat {
namespace {

void CheckExists(const ConsumerGroup& group, std::string_view key, std::string_view name) {
  if (group.exists()) return;
  throw CommandError{ErrorQuoting("NOGROUP No such key '" + std::string(QuotableText(key)) +
                                  "' or consumer group '" + std::string(QuotableText(name)) + "'")};
}

std::int64_t IdleMs(const PendingEntry& entry, UnixMillis now) {
  return now.value - entry.delivered_at.value;
}

Reply XAck(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  ConsumerGroup group(stream, args[2]);
  if (!group.exists()) return Reply::Integer(0);
  std::vector<StreamId> ids;
  for (std::string_view id : args.subspan(3)) ids.push_back(ToStreamId(id));
  std::int64_t acknowledged = 0;
  for (StreamId id : ids) acknowledged += group.ErasePending(id) ? 1 : 0;
  return Reply::Integer(acknowledged);
}

// --- XPENDING.

Reply SummaryOf(Transaction& txn, const ConsumerGroup& group) {
  std::vector<Reply> summary(4);
  summary[0] = Reply::Integer(static_cast<std::int64_t>(group.PendingCount(group.number())));
  summary[3] = Reply::NullArray();
  if (summary[0].integer == 0) return Reply::Array(std::move(summary));
  for (const Direction end : {Direction::kAscending, Direction::kDescending}) {
    group.VisitPending(group.number(), {}, end, [&](StreamId id, const PendingEntry&) {
      summary[end == Direction::kAscending ? 1 : 2] = Reply::Bulk(TextOf(id));
      return false;
    });
  }
  std::vector<Reply> consumers;
  group.VisitConsumers([&](std::string_view name, const Consumer& consumer) {
    const std::uint64_t count = group.PendingCount(consumer.number);
    if (count == 0) return;
    txn.CountReply(name.size());
    consumers.push_back(
        Reply::Array({Reply::Bulk(std::string(name)), Reply::Bulk(std::to_string(count))}));
  });
  summary[3] = Reply::Array(std::move(consumers));
  return Reply::Array(std::move(summary));
}

Reply XPending(Transaction& txn, Arguments args) {
  if (args.size() != 3 && (args.size() < 6 || args.size() > 9)) throw CommandError{SyntaxError()};
  StreamIdRange range;
  std::int64_t idle_min = 0;
  std::int64_t count = 0;
  std::size_t range_at = 3;
  if (args.size() > 3) {
    if (EqualsIgnoringCase(args[3], "idle")) {
      idle_min = ToInteger(args[4]);
      if (args.size() < 8) throw CommandError{SyntaxError()};
      range_at = 5;
    }
    count = ToInteger(args[range_at + 2]);
    range = ToStreamIdRange(args[range_at], args[range_at + 1]);
  }
  Stream stream(txn, args[1]);
  const ConsumerGroup group(stream, args[2]);
  CheckExists(group, args[1], args[2]);
  if (args.size() == 3) return SummaryOf(txn, group);

  std::uint64_t of = group.number();
  if (range_at + 3 < args.size()) {
    const std::optional<Consumer> consumer = group.FindConsumer(args[range_at + 3]);
    if (!consumer) return Reply::Array({});
    of = consumer->number;
  }
  std::vector<Reply> entries;
  if (count <= 0) return Reply::Array({});
  group.VisitPending(of, range, Direction::kAscending, [&](StreamId id, const PendingEntry& entry) {
    const std::int64_t idle = IdleMs(entry, txn.now());
    if (idle_min != 0 && idle < idle_min) return true;
    const std::string_view name = group.NameOf(entry.consumer);
    txn.CountReply(name.size(), 5);
    entries.push_back(Reply::Array({Reply::Bulk(TextOf(id)), Reply::Bulk(std::string(name)),
                                    Reply::Integer(std::max<std::int64_t>(idle, 0)),
                                    Reply::Integer(entry.deliveries)}));
    return entries.size() != static_cast<std::uint64_t>(count);
  });
  return Reply::Array(std::move(entries));
}

// --- XCLAIM and XAUTOCLAIM.

struct ClaimOptions {
  std::vector<StreamId> ids = {};
  std::int64_t idle_min = 0;
  UnixMillis delivered_at = {};
  std::optional<std::int64_t> deliveries = {};
  StreamId last_id = {};
  bool may_create = false;  // FORCE
  bool only_ids = false;    // JUSTID
};

// IDLE and TIME. Clients reckon with their own clocks, so what cannot be means now.
UnixMillis ToDeliveryTime(std::string_view text, bool is_idle, UnixMillis now) {
  const std::int64_t number =
      ToInteger(text, is_idle ? "ERR Invalid IDLE option argument for XCLAIM"
                              : "ERR Invalid TIME option argument for XCLAIM");
  if (number < 0 || number > now.value) return now;
  return UnixMillis{is_idle ? now.value - number : number};
}

// Null: there is no such entry any more.
std::optional<Reply> FindAnswer(const Stream& stream, StreamId id, bool is_only_id) {
  if (!is_only_id) return stream.FindEntry(id);
  return stream.Has(id) ? std::optional(Reply::Bulk(TextOf(id))) : std::nullopt;
}

ClaimOptions ToClaimOptions(Arguments args, UnixMillis now) {
  ClaimOptions options{.delivered_at = now};
  options.idle_min = ToInteger(args[4], "ERR Invalid min-idle-time argument for XCLAIM");
  std::size_t i = 5;
  for (; i < args.size(); ++i) {
    const std::optional<StreamId> id = ParseStreamId(args[i]);
    if (!id) break;
    options.ids.push_back(*id);
  }
  for (; i < args.size(); ++i) {
    const bool has_value = i + 1 < args.size();
    const bool is_idle = EqualsIgnoringCase(args[i], "idle");
    if (EqualsIgnoringCase(args[i], "force")) {
      options.may_create = true;
    } else if (EqualsIgnoringCase(args[i], "justid")) {
      options.only_ids = true;
    } else if (has_value && (is_idle || EqualsIgnoringCase(args[i], "time"))) {
      options.delivered_at = ToDeliveryTime(args[++i], is_idle, now);
    } else if (has_value && EqualsIgnoringCase(args[i], "retrycount")) {
      const std::int64_t count =
          ToInteger(args[++i], "ERR Invalid RETRYCOUNT option argument for XCLAIM");
      options.deliveries = count < 0 ? std::nullopt : std::optional(count);
    } else if (has_value && EqualsIgnoringCase(args[i], "lastid")) {
      options.last_id = ToStreamId(args[++i]);
    } else {
      throw CommandError{ErrorQuoting("ERR Unrecognized XCLAIM option '" +
                                      std::string(QuotableText(args[i])) + "'")};
    }
  }
  return options;
}

Reply XClaim(Transaction& txn, Arguments args) {
  Stream stream(txn, args[1]);
  ConsumerGroup group(stream, args[2]);
  CheckExists(group, args[1], args[2]);
  const ClaimOptions options = ToClaimOptions(args, txn.now());
  // First what the reply may have, because it may be too much, and then nothing is to change.
  std::vector<std::optional<Reply>> answers;
  for (StreamId id : options.ids) answers.push_back(FindAnswer(stream, id, options.only_ids));

  if (options.last_id > group.position().last_id) {
    group.MoveTo({.last_id = options.last_id, .entries_read = group.position().entries_read});
  }
  std::optional<std::uint64_t> consumer;
  std::vector<Reply> claimed;
  for (std::size_t i = 0; i < answers.size(); ++i) {
    const StreamId id = options.ids[i];
    if (!answers[i]) {
      group.ErasePending(id);
      continue;
    }
    const std::optional<PendingEntry> old = group.FindPending(id);
    if (!old && !options.may_create) continue;
    if (old && options.idle_min > 0 && IdleMs(*old, txn.now()) < options.idle_min) continue;
    if (!consumer) consumer = group.See(args[3], txn.now());
    const std::int64_t before = old ? old->deliveries : 1;
    group.SetPending(
        id, {.consumer = *consumer,
             .delivered_at = options.delivered_at,
             .deliveries = options.deliveries.value_or(before + (options.only_ids ? 0 : 1))});
    claimed.push_back(*std::move(answers[i]));
  }
  return Reply::Array(std::move(claimed));
}

struct AutoClaimOptions {
  std::int64_t idle_min = 0;
  StreamId start = {};
  std::int64_t count = 100;
  bool only_ids = false;
};

AutoClaimOptions ToAutoClaimOptions(Arguments args) {
  constexpr std::int64_t kCountMax = std::numeric_limits<std::int64_t>::max() / 16;
  AutoClaimOptions options;
  options.idle_min = ToInteger(args[4], "ERR Invalid min-idle-time argument for XAUTOCLAIM");
  options.start = ToFirstStreamId(args[5]);
  for (std::size_t i = 6; i < args.size(); ++i) {
    if (i + 1 < args.size() && EqualsIgnoringCase(args[i], "count")) {
      options.count = ToIntegerFrom(1, args[++i], "ERR COUNT must be > 0");
      if (options.count > kCountMax) throw CommandError{Reply::Error("ERR COUNT must be > 0")};
    } else if (EqualsIgnoringCase(args[i], "justid")) {
      options.only_ids = true;
    } else {
      throw CommandError{SyntaxError()};
    }
  }
  return options;
}

Reply XAutoClaim(Transaction& txn, Arguments args) {
  constexpr std::int64_t kLooksPerEntry = 10;
  const AutoClaimOptions options = ToAutoClaimOptions(args);
  Stream stream(txn, args[1]);
  ConsumerGroup group(stream, args[2]);
  CheckExists(group, args[1], args[2]);

  StreamId next;
  std::vector<std::pair<StreamId, PendingEntry>> claimed;
  std::vector<Reply> entries;
  std::vector<StreamId> gone;
  std::int64_t looks = options.count * kLooksPerEntry;
  const auto visit = [&](StreamId id, const PendingEntry& entry) {
    if (looks-- == 0 || std::ssize(claimed) + std::ssize(gone) == options.count) {
      next = id;
      return false;
    }
    if (!stream.Has(id)) {
      gone.push_back(id);
    } else if (options.idle_min <= 0 || IdleMs(entry, txn.now()) >= options.idle_min) {
      claimed.emplace_back(id, entry);
      entries.push_back(*FindAnswer(stream, id, options.only_ids));
    }
    return true;
  };
  group.VisitPending(group.number(), {.first = options.start}, Direction::kAscending, visit);

  std::vector<Reply> gone_ids;
  for (StreamId id : gone) {
    group.ErasePending(id);
    gone_ids.push_back(Reply::Bulk(TextOf(id)));
  }
  const std::uint64_t consumer = claimed.empty() ? 0 : group.See(args[3], txn.now());
  for (const auto& [id, entry] : claimed) {
    group.SetPending(id, {.consumer = consumer,
                          .delivered_at = txn.now(),
                          .deliveries = entry.deliveries + (options.only_ids ? 0 : 1)});
  }
  return Reply::Array({Reply::Bulk(TextOf(next)), Reply::Array(std::move(entries)),
                       Reply::Array(std::move(gone_ids))});
}

}  // namespace

std::span<const CommandSpec> StreamPendingCommands() {
  constexpr auto kFastWrite = CommandFlag::kWrite | CommandFlag::kFast;
  constexpr auto kStream = AclCategory::kStream;

  static constexpr CommandSpec kCommands[] = {
      {"xack", -4, kFastWrite, kStream, {1, 1, 1}, XAck},
      {"xautoclaim", -6, kFastWrite, kStream, {1, 1, 1}, XAutoClaim},
      {"xclaim", -6, kFastWrite, kStream, {1, 1, 1}, XClaim},
      {"xpending", -3, CommandFlag::kReadOnly, kStream, {1, 1, 1}, XPending},
  };
  return kCommands;
}

}  // namespace seshat
