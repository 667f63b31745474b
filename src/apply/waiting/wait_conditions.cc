#include "waiting/wait_conditions.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "command_runs.h"
#include "seshat/base/big_endian.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/types/consumer_group.h"
#include "seshat/types/stream.h"

namespace seshat {
namespace {

// The first byte of WaitCondition::test.
constexpr char kIsList = 'l';
constexpr char kIsSortedSet = 'z';
constexpr char kHasEntryAfter = 'r';  // followed by a stream id
constexpr char kGroupHasNews = 'g';   // followed by the group's name
constexpr char kAlwaysMet = '*';      // the command runs after every change of the key

// The name is stored once for each key of the command, so a long one is left out.
constexpr std::size_t kStoredGroupNameBytesMax = 256;

std::string TestOf(const CommandSpec& spec, const AwaitedKey& awaited) {
  if (awaited.group) {
    if (awaited.group->size() > kStoredGroupNameBytesMax) return {kAlwaysMet};
    return kGroupHasNews + std::string(*awaited.group);
  }
  if (awaited.after_id) return kHasEntryAfter + BytesOf(ToStreamId(*awaited.after_id));
  if (Has(spec.categories, AclCategory::kList)) return {kIsList};
  return {Has(spec.categories, AclCategory::kSortedSet) ? kIsSortedSet : kAlwaysMet};
}

bool HasEntryAfter(const Stream& stream, StreamId id) {
  const std::optional<StreamId> last = stream.FindEnd(Direction::kDescending);
  return last && id < *last;
}

}  // namespace

bool WaitCondition::IsAlwaysMet() const {
  return test.front() == kAlwaysMet;
}

std::vector<WaitCondition> WaitConditionsOf(const DataCommand& command) {
  const CommandSpec& spec = SpecOf(command);
  std::vector<WaitCondition> conditions;
  const auto add = [&](const AwaitedKey& awaited) {
    conditions.push_back(
        {ValueRowKey(RowKind::kValue, command.database, awaited.key), TestOf(spec, awaited)});
  };
  if (spec.data.awaited_keys != nullptr) {
    std::ranges::for_each(spec.data.awaited_keys(command.arguments), add);
  } else {
    for (const std::string_view key : KeysOf(spec, command.arguments)) add({.key = key});
  }
  std::ranges::sort(conditions);
  conditions.erase(std::ranges::unique(conditions).begin(), conditions.end());
  return conditions;
}

bool IsMet(Keyspace& rows, const WaitCondition& condition) {
  // At time 0 no key has expired, so the test changes nothing.
  Transaction txn(
      rows, {.database = DatabaseOf(condition.row_key), .now = UnixMillis{0}, .may_write = true});
  const std::string_view key = UserKeyOf(condition.row_key);
  const std::string_view operand = std::string_view(condition.test).substr(1);
  const Row* const row = txn.Find(key);
  const auto is = [&](ValueType type) {
    return row != nullptr && ReadHead(row->bytes).type == type;
  };
  switch (condition.test.front()) {
    case kIsList:
      return is(ValueType::kList);
    case kIsSortedSet:
      return is(ValueType::kSortedSet);
    case kHasEntryAfter:
      return is(ValueType::kStream) && HasEntryAfter(Stream(txn, key), ReadStreamId(operand));
    case kGroupHasNews: {
      // If the stream or the group is gone, the reply is an error.
      if (!is(ValueType::kStream)) return true;
      Stream stream(txn, key);
      const ConsumerGroup group(stream, operand);
      return !group.exists() || HasEntryAfter(stream, group.position().last_id);
    }
    default:
      return true;
  }
}

std::string WaitSignatureOf(const DataCommand& command) {
  std::string signature;
  for (const WaitCondition& condition : WaitConditionsOf(command)) {
    if (condition.IsAlwaysMet()) {
      return kAlwaysMet + EncodeClientCommand(command.database, command.arguments);
    }
    for (const std::string* part : {&condition.row_key, &condition.test}) {
      AppendBigEndian64(signature, part->size());
      signature += *part;
    }
  }
  return signature;
}

}  // namespace seshat
