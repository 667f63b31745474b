#include "wait_conditions.h"

#include <algorithm>
#include <cstddef>
#include <utility>

#include "seshat/apply/data_command_table.h"
#include "seshat/base/check.h"
#include "seshat/base/wire_format.h"
#include "seshat/commands/stream_reading.h"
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

std::string StreamTest(const StreamWait& wait, std::size_t key) {
  if (!wait.group) return kHasEntryAfter + BytesOf(ToStreamId(wait.ids[key]));
  if (wait.group->size() > kStoredGroupNameBytesMax) return {kAlwaysMet};
  return kGroupHasNews + std::string(*wait.group);
}

bool HasEntryAfter(const Stream& stream, StreamId id) {
  const std::optional<StreamId> last = stream.FindEnd(Direction::kDescending);
  return last && id < *last;
}

}  // namespace

std::vector<WaitCondition> WaitConditionsOf(const DataCommand& command) {
  const auto resolved = DataCommandTable().Resolve(command.arguments);
  SESHAT_CHECK(resolved.has_value());
  const CommandSpec& spec = **resolved;
  std::vector<WaitCondition> conditions;
  const auto add = [&](std::string_view key, std::string test) {
    conditions.push_back({ValueRowKey(RowKind::kValue, command.database, key), std::move(test)});
  };
  if (spec.full_name == "xread" || spec.full_name == "xreadgroup") {
    const StreamWait wait = ParseStreamWait(command.arguments, spec.full_name == "xreadgroup");
    for (std::size_t i = 0; i < wait.keys.size(); ++i) add(wait.keys[i], StreamTest(wait, i));
  } else if (spec.full_name == "blmove" || spec.full_name == "brpoplpush") {
    add(command.arguments[1], {kIsList});  // not the destination
  } else {
    const char test = Has(spec.categories, AclCategory::kList)        ? kIsList
                      : Has(spec.categories, AclCategory::kSortedSet) ? kIsSortedSet
                                                                      : kAlwaysMet;
    for (const std::string_view key : KeysOf(spec, command.arguments)) add(key, {test});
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
    if (condition.test.front() == kAlwaysMet) {
      return kAlwaysMet + EncodeClientCommand(command.database, command.arguments);
    }
    AppendBytesElement(signature, 1, condition.row_key);
    AppendBytesElement(signature, 2, condition.test);
  }
  return signature;
}

}  // namespace seshat
