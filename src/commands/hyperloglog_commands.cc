// PFADD, PFCOUNT, PFMERGE, and what Redis's tests ask: PFDEBUG and PFSELFTEST. Source: Redis 7.0,
// hyperloglog.c.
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

void Store(Transaction& txn, std::string_view key, const HyperLogLog& value) {
  SetString(txn, key, value.bytes(), StringValue(txn, key).expires_at());
}

Reply PfAdd(Transaction& txn, Arguments args) {
  std::optional<HyperLogLog> value = Find(txn, args[1]);
  const bool is_new = !value;
  if (is_new) value.emplace().ForgetEstimate();
  const bool has_changed = value->Add(args.subspan(2)) || is_new;
  if (has_changed) Store(txn, args[1], *value);
  return Reply::Integer(has_changed ? 1 : 0);
}

// Merges the values of `keys` into `all`. Returns whether one of them is dense.
bool MergeAll(Transaction& txn, Arguments keys, HyperLogLog::Registers& all) {
  bool is_dense = false;
  for (const std::string_view key : keys) {
    const std::optional<HyperLogLog> value = Find(txn, key);
    if (value) value->MergeInto(all);
    is_dense |= value && value->is_dense();
  }
  return is_dense;
}

Reply PfCount(Transaction& txn, Arguments args) {
  if (args.size() == 2) {
    const std::optional<HyperLogLog> value = Find(txn, args[1]);
    return Reply::Integer(value ? static_cast<std::int64_t>(value->Estimate()) : 0);
  }
  HyperLogLog::Registers all{};
  MergeAll(txn, args.subspan(1), all);
  return Reply::Integer(static_cast<std::int64_t>(HyperLogLog::EstimateOf(all)));
}

Reply PfMerge(Transaction& txn, Arguments args) {
  HyperLogLog target = Find(txn, args[1]).value_or(HyperLogLog());
  HyperLogLog::Registers all = target.registers();
  const bool is_dense = MergeAll(txn, args.subspan(2), all);
  target.Assign(all, is_dense);
  Store(txn, args[1], target);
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
  if (!was_dense) {
    value->Assign(value->registers(), /*is_dense=*/true);
    Store(txn, args[2], *value);
  }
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
  std::vector<std::string> elements;
  for (std::uint64_t count = 10; count <= kElements; count *= 10) {
    while (elements.size() < count) elements.push_back(std::to_string(elements.size() + 1));
    value.Add(std::vector<std::string_view>(std::from_range, elements));
    const double error = static_cast<double>(value.Estimate()) / static_cast<double>(count) - 1;
    if (std::abs(error) > 4 * 1.04 / 128 || !HyperLogLog::Decode(value.bytes()) ||
        HyperLogLog::EstimateOf(value.registers()) != value.Estimate()) {
      return Reply::Error(fmt::format("TESTFAILED {} elements: error {}", count, error));
    }
  }
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> HyperLogLogCommands() {
  constexpr auto kCount = kReads | CommandFlag::kMayReplicate;
  constexpr auto kHyperLogLog = AclCategory::kHyperLogLog;
  constexpr DataPolicy kDebugging{.only_reads = [](Arguments args) {
    return EqualsIgnoringCase(args[1], "encoding") || EqualsIgnoringCase(args[1], "decode");
  }};

  static constexpr CommandSpec kCommands[] = {
      {"pfadd", -2, kGrowsFast | kSimple, kHyperLogLog, {1, 1, 1}, PfAdd},
      {"pfcount", -2, kCount, kHyperLogLog, {1, -1, 1}, PfCount},
      {"pfdebug",
       3,
       kGrows | CommandFlag::kAdmin,
       kHyperLogLog,
       {2, 2, 1},
       PfDebug,
       {},
       kDebugging},
      {"pfmerge", -2, kGrows, kHyperLogLog, {1, -1, 1}, PfMerge, {}, {.event = "pfadd"}},
      {"pfselftest", 1, CommandFlag::kAdmin, kHyperLogLog, {}, PfSelfTest},
  };
  return kCommands;
}

}  // namespace seshat
