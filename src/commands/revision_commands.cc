// Commands that only Seshat has: strings with their revisions. A revision that nobody can have
// again is a fencing token.
#include <algorithm>
#include <compare>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/slot.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

Reply ToReply(Revision revision) {
  return Reply::Integer(static_cast<std::int64_t>(revision.value()));
}

Reply GetWithRevision(Transaction& txn, Arguments args) {
  Row* const row = txn.Find(args[1], ValueType::kString);
  if (row == nullptr) return Reply::Null();
  const Revision revision = ReadHead(row->bytes).revision;
  return Reply::Array({ToReply(StringValue(txn, args[1], row)), ToReply(revision)});
}

// An absent key has the revision 0, which no value ever gets.
Reply CompareAndSet(Transaction& txn, Arguments args) {
  TtlOptions ttl;
  for (OptionCursor cursor(args, 4); !cursor.empty();) ReadTtl(cursor, "keepttl", ttl);
  const std::int64_t expected =
      ToIntegerFrom(0, args[2], "ERR revision is not an integer or out of range");
  UnixMillis expires_at = ToExpiry(ttl, txn, "seshat.cas");
  const Row* const old = txn.Find(args[1], ValueType::kString);
  const ValueHead head = old == nullptr ? ValueHead() : ReadHead(old->bytes);
  if (head.revision != Revision(static_cast<std::uint64_t>(expected))) return Reply::Null();
  if (ttl.has_keyword) expires_at = head.expires_at;
  SetString(txn, args[1], args[3], expires_at);
  return Reply::Integer(static_cast<std::int64_t>(txn.rows().applied().revision.value()));
}

// --- SESHAT.RANGE.

constexpr std::size_t kRangeLimitMax = 10'000;
constexpr std::size_t kRangeNamesMax = 250'000;

struct KeyRangeOptions {
  std::string_view after;
  std::size_t limit = 0;  // 0: all
  bool wants_values = true;
};

KeyRangeOptions ToKeyRangeOptions(Transaction& txn, Arguments args) {
  constexpr std::string_view kBadLimit = "ERR LIMIT should be between 1 and 10000";
  constexpr std::string_view kBadNames = "ERR NAMES should be between 1 and 250000";
  KeyRangeOptions options;
  for (OptionCursor cursor(args, 2); !cursor.empty();) {
    if (cursor.Take("after", 1)) {
      options.after = cursor.Next();
    } else if (txn.rows().AtLevel(kFeatureLevelKeptReplies) && cursor.Take("names", 1)) {
      options.wants_values = false;
      options.limit = static_cast<std::size_t>(ToIntegerFrom(1, cursor.Next(), kBadNames));
      if (options.limit > kRangeNamesMax) ThrowError(kBadNames);
    } else {
      cursor.Expect("limit", 1);
      options.limit = static_cast<std::size_t>(ToIntegerFrom(1, cursor.Next(), kBadLimit));
      if (options.limit > kRangeLimitMax) ThrowError(kBadLimit);
    }
  }
  return options;
}

// Where the keys with this prefix lie: in one slot if it has a whole hash tag.
std::string RowsOfPrefix(int database, std::string_view prefix) {
  const std::optional<Slot> slot = SlotOfPrefix(prefix);
  if (!slot) return RowPrefix(RowKind::kValue, database);
  return RowsOfSlots(RowKind::kValue, database, {*slot, *slot}).first;
}

Reply Range(Transaction& txn, Arguments args) {
  const KeyRangeOptions options = ToKeyRangeOptions(txn, args);
  const std::string_view prefix = args[1];
  const std::string rows = RowsOfPrefix(txn.place(), prefix);
  std::vector<std::string> keys;
  std::size_t key_bytes = 0;
  // Keys lie in the order of their hashes: the first by name are known at the end.
  const auto keep_first = [&] {
    if (options.limit == 0 || keys.size() <= options.limit) return;
    std::ranges::nth_element(keys, keys.begin() + static_cast<std::ptrdiff_t>(options.limit));
    keys.resize(options.limit);
    key_bytes = 0;
    for (const std::string& key : keys) key_bytes += key.size();
  };
  txn.ScanKeys(rows, PrefixEnd(rows), [&](std::string_view row_key, std::string_view bytes) {
    const std::string_view key = UserKeyOf(row_key);
    const ValueHead head = ReadHead(bytes);
    if (!key.starts_with(prefix) || key <= options.after || head.type != ValueType::kString ||
        head.IsDue(txn.expiry_time())) {
      return true;
    }
    if (options.limit == 0) txn.CountReply(key.size());
    keys.emplace_back(key);
    key_bytes += key.size();
    if (txn.rows().AtLevel(kFeatureLevelKeptReplies)) txn.budget().Require(key_bytes);
    if (keys.size() >= 2 * std::max(options.limit, kRangeLimitMax)) keep_first();
    return true;
  });
  keep_first();
  std::ranges::sort(keys);
  std::vector<Reply> entries;
  for (std::string& key : keys) {
    if (!options.wants_values) {
      txn.CountReply(key.size());
      entries.push_back(Reply::Bulk(std::move(key)));
      continue;
    }
    Row* const row = txn.Find(key, ValueType::kString);
    const Revision revision = ReadHead(row->bytes).revision;
    Reply value = ToReply(StringValue(txn, key, row));
    entries.push_back(
        Reply::Array({Reply::Bulk(std::move(key)), std::move(value), ToReply(revision)}));
  }
  return Reply::Array(std::move(entries));
}

// --- SESHAT.TRANSACT.

enum class StepKind { kGet, kPut, kDelete };

struct Step {
  StepKind kind = StepKind::kGet;
  std::string_view key;
  std::string_view value = {};
  UnixMillis expires_at = {};
};

// Reads the arguments from left to right.
class TransactionReader {
 public:
  TransactionReader(Transaction& txn, Arguments args)
      : txn_(txn), cursor_(args, 1), keys_(cursor_.NextKeys()) {}

  bool AllComparisonsHold() {
    bool all_hold = true;
    while (cursor_.Take("if")) all_hold = Holds() && all_hold;
    return all_hold;
  }

  // Those before ELSE, and those behind it.
  std::pair<std::vector<Step>, std::vector<Step>> ReadSteps() {
    std::pair<std::vector<Step>, std::vector<Step>> steps;
    while (!cursor_.empty() && !cursor_.Take("else")) steps.first.push_back(ReadStep());
    while (!cursor_.empty()) steps.second.push_back(ReadStep());
    return steps;
  }

 private:
  std::string_view NextKey() {
    constexpr std::string_view kError = "ERR key number is out of range";
    const std::int64_t number = ToIntegerFrom(1, cursor_.Next(), kError);
    if (static_cast<std::uint64_t>(number) > keys_.size()) ThrowError(kError);
    return keys_[static_cast<std::size_t>(number) - 1];
  }

  bool Holds() {
    const std::string_view key = NextKey();
    const std::string_view relation = cursor_.Next();
    const bool is_about_revision = cursor_.Take("revision");
    if (!is_about_revision) cursor_.Expect("value");
    Row* const row = txn_.Find(key, ValueType::kString);
    if (is_about_revision) {
      const std::int64_t wanted =
          ToIntegerFrom(0, cursor_.Next(), "ERR revision is not an integer or out of range");
      const Revision revision = row == nullptr ? Revision(0) : ReadHead(row->bytes).revision;
      return Compare(revision <=> Revision(static_cast<std::uint64_t>(wanted)), relation);
    }
    const std::string_view wanted = cursor_.Next();
    StringValue value(txn_, key, row);
    // It counts for the limit on a reply, too, although it goes into none: reading it takes as
    // long.
    const std::strong_ordering order =
        value.exists() ? value.ReadAll() <=> wanted : std::strong_ordering::equal;
    return Compare(order, relation) && value.exists();
  }

  static bool Compare(std::strong_ordering order, std::string_view relation) {
    return ToChoice<bool>(relation, {{"=", std::is_eq(order)},
                                     {"!=", std::is_neq(order)},
                                     {"<", std::is_lt(order)},
                                     {">", std::is_gt(order)}});
  }

  Step ReadStep() {
    if (cursor_.Take("get")) return {.kind = StepKind::kGet, .key = NextKey()};
    if (cursor_.Take("delete")) return {.kind = StepKind::kDelete, .key = NextKey()};
    cursor_.Expect("put");
    Step put{.kind = StepKind::kPut, .key = NextKey()};
    put.value = cursor_.Next();
    txn_.CheckKeySize(put.key);
    if (cursor_.Take("px")) {
      put.expires_at = ToExpiry(cursor_.Next(), kInMillis, txn_, "seshat.transact", true);
    }
    return put;
  }

  Transaction& txn_;
  OptionCursor cursor_;
  const Arguments keys_;
};

// What a GET sees: `put` or deleted before it by the same transaction, else what is stored.
Reply ValueAfter(Transaction& txn, const std::map<std::string_view, const Step*>& changes,
                 std::string_view key) {
  const auto change = changes.find(key);
  if (change == changes.end()) return GetWithRevision(txn, std::vector{key, key});
  if (change->second->kind == StepKind::kDelete) return Reply::Null();
  txn.CountReply(change->second->value.size());
  return Reply::Array(
      {Reply::Bulk(std::string(change->second->value)), ToReply(txn.rows().applied().revision)});
}

// All that can be wrong is found out before the first change, so it takes effect whole or not at
// all: the values for GET are read first.
Reply Transact(Transaction& txn, Arguments args) {
  TransactionReader reader(txn, args);
  const bool succeeds = reader.AllComparisonsHold();
  const auto [success, failure] = reader.ReadSteps();
  const std::vector<Step>& steps = succeeds ? success : failure;

  std::map<std::string_view, const Step*> changes;
  std::vector<Reply> results;
  for (const Step& step : steps) {
    if (step.kind == StepKind::kGet) {
      results.push_back(ValueAfter(txn, changes, step.key));
    } else {
      changes[step.key] = &step;
      results.push_back(ToReply(txn.rows().applied().revision));
    }
  }
  for (std::size_t i = 0; i < steps.size(); ++i) {
    const Step& step = steps[i];
    if (step.kind == StepKind::kPut) {
      SetString(txn, step.key, step.value, step.expires_at);
    } else if (step.kind == StepKind::kDelete) {
      results[i] = Reply::Integer(txn.Delete(step.key) ? 1 : 0);
    }
  }
  return Reply::Array({Reply::Integer(succeeds ? 1 : 0), Reply::Array(std::move(results))});
}

// AtomicExec does the work. Only a transaction with a budget has a savepoint to return to.
Reply BeginAtomic(Transaction& txn, Arguments args) {
  if (!txn.rows().budget().is_limited()) ThrowError("ERR SESHAT.ATOMIC needs a command budget");
  if (args.size() > 2 || (args.size() == 2 && !EqualsIgnoringCase(args[1], "nx"))) {
    ThrowSyntaxError();
  }
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> RevisionCommands() {
  using enum AclCategory;
  constexpr auto kTransact = kGrows | CommandFlag::kMovableKeys;
  constexpr DataPolicy kRangePolicy{
      .slots = [](Arguments args) { return SlotsOfPrefix(args[1]); },
      .merge = Merge::kSortByKey,
      .other_keys_error = [](Arguments) -> std::string_view {
        return "NOPERM SESHAT.RANGE needs the permission to read all keys";
      }};
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "seshat.atomic",
       .arity = -1,
       .flags = kWritesFast | CommandFlag::kNoScript,
       .categories = kTransaction,
       .run = BeginAtomic,
       .level = kFeatureLevelResilient},
      {"seshat.cas", -4, kGrows, kString, {1, 1, 1}, CompareAndSet, {}, {.event = "set"}},
      {"seshat.getv", 2, kReadsFast, kString, {1, 1, 1}, GetWithRevision},
      {"seshat.range", -2, kReads, kKeyspace | kString | kDangerous, {}, Range, {}, kRangePolicy},
      {"seshat.transact", -3, kTransact, kString, {.count_at = 1}, Transact},
  };
  return kCommands;
}

}  // namespace seshat
