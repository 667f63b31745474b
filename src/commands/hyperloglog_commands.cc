// PFADD, PFCOUNT, PFMERGE, and what Redis's tests ask: PFDEBUG and PFSELFTEST. Source: Redis 7.0,
// hyperloglog.c.
//
// Redis keeps an estimate with the registers once it was asked for. A read here changes nothing:
// counting again is cheaper than a log entry.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "command_groups.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/hyperloglog.h"
#include "seshat/types/string_value.h"

namespace seshat {
namespace {

// Empty: there is no such key.
std::optional<HyperLogLog> Find(Transaction& txn, std::string_view key) {
  StringValue text(txn, key);
  if (!text.exists()) return std::nullopt;
  const std::uint64_t start = std::min<std::uint64_t>(text.size(), HyperLogLog::kHeaderBytes);
  if (!HyperLogLog::IsOne(text.Read(0, start), text.size())) {
    ThrowError("WRONGTYPE Key is not a valid HyperLogLog string value.");
  }
  txn.budget().StepOver(HyperLogLog::kBytesMax);
  std::optional<HyperLogLog> found;
  if (text.size() <= HyperLogLog::kBytesMax) found = HyperLogLog::Decode(text.ReadAll());
  if (!found) ThrowError("INVALIDOBJ Corrupted HLL object detected");
  return found;
}

void Store(Transaction& txn, std::string_view key, HyperLogLog value) {
  value.ForgetEstimate();
  SetString(txn, key, value.Encode(), StringValue(txn, key).expires_at());
}

Reply PfAdd(Transaction& txn, Arguments args) {
  const std::optional<HyperLogLog> old = Find(txn, args[1]);
  HyperLogLog value = old.value_or(HyperLogLog());
  bool changed = !old.has_value();
  for (std::string_view element : args.subspan(2)) changed = value.Add(element) || changed;
  if (changed) Store(txn, args[1], value);
  return Reply::Integer(changed ? 1 : 0);
}

// The union of `keys`. Only a single key keeps its cached estimate.
HyperLogLog UnionOf(Transaction& txn, Arguments keys) {
  HyperLogLog all = Find(txn, keys[0]).value_or(HyperLogLog());
  if (keys.size() > 1) all.ForgetEstimate();
  for (std::string_view key : keys.subspan(1)) {
    if (const std::optional<HyperLogLog> other = Find(txn, key)) all.Merge(*other);
  }
  return all;
}

Reply PfCount(Transaction& txn, Arguments args) {
  return Reply::Integer(static_cast<std::int64_t>(UnionOf(txn, args.subspan(1)).Estimate()));
}

Reply PfMerge(Transaction& txn, Arguments args) {
  Store(txn, args[1], UnionOf(txn, args.subspan(1)));
  return Reply::Ok();
}

// As in Redis, whoever asks for the registers makes the value dense.
Reply PfDebug(Transaction& txn, Arguments args) {
  const auto is = [&](std::string_view word) { return EqualsIgnoringCase(args[1], word); };
  std::optional<HyperLogLog> value = Find(txn, args[2]);
  if (!value) return Reply::Error("ERR The specified key does not exist");
  const bool was_dense = value->is_dense();
  if (is("encoding")) return Reply::Simple(was_dense ? "dense" : "sparse");
  if (is("decode")) {
    return was_dense ? Reply::Error("ERR HLL encoding is not sparse")
                     : Reply::Bulk(value->DescribeRuns());
  }
  if (!is("getreg") && !is("todense")) ThrowQuoting("ERR Unknown PFDEBUG subcommand '{}'", args[1]);
  value->MakeDense();
  if (!was_dense) Store(txn, args[2], *value);
  if (is("todense")) return Reply::Integer(was_dense ? 0 : 1);
  std::vector<Reply> registers;
  for (std::uint8_t longest : value->registers()) registers.push_back(Reply::Integer(longest));
  return Reply::Array(std::move(registers));
}

// Whether estimates are as good as the algorithm promises (1.04 / 128, one time in three more;
// never four times that), and both encodings keep them.
Reply PfSelfTest(Transaction& /*txn*/, Arguments /*args*/) {
  constexpr std::uint64_t kElements = 100'000;
  HyperLogLog value;
  value.ForgetEstimate();
  std::uint64_t next = 10;
  for (std::uint64_t count = 1; count <= kElements; ++count) {
    value.Add(std::to_string(count));
    if (count != next) continue;
    next *= 10;
    const double error = static_cast<double>(value.Estimate()) / static_cast<double>(count) - 1;
    const std::optional<HyperLogLog> decoded = HyperLogLog::Decode(value.Encode());
    if (std::abs(error) > 4 * 1.04 / 128 || !decoded || decoded->registers() != value.registers()) {
      return Reply::Error(fmt::format("TESTFAILED {} elements: error {}", count, error));
    }
  }
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> HyperLogLogCommands() {
  constexpr auto kCount = kReads | CommandFlag::kMayReplicate;
  constexpr auto kHyperLogLog = AclCategory::kHyperLogLog;

  static constexpr CommandSpec kCommands[] = {
      {"pfadd", -2, kGrowsFast | kSimple, kHyperLogLog, {1, 1, 1}, PfAdd},
      {"pfcount", -2, kCount, kHyperLogLog, {1, -1, 1}, PfCount},
      {"pfdebug", 3, kGrows | CommandFlag::kAdmin, kHyperLogLog, {2, 2, 1}, PfDebug},
      {"pfmerge", -2, kGrows, kHyperLogLog, {1, -1, 1}, PfMerge, {}, {.event = "pfadd"}},
      {"pfselftest", 1, CommandFlag::kAdmin, kHyperLogLog, {}, PfSelfTest},
  };
  return kCommands;
}

}  // namespace seshat
