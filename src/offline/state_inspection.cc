#include "seshat/offline/state_inspection.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <optional>
#include <set>
#include <utility>
#include <variant>

#include "seshat/apply/data_command.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/try.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/keyspace/shard_state.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kProblemsMax = 20;

// Threads: owned by its user.
class StateInspector {
 public:
  explicit StateInspector(GroupId group) : group_(group) {}

  void Visit(std::string_view key, std::string_view value) {
    if (key == kAppliedRowKey) return TakeApplied(value);
    if (group_ == kSystemGroup) return TakeSystemRow(key, value);
    if (key.starts_with(kDecisionRowPrefix)) return TakeDecision(key, value);
    if (!key.starts_with(kGroupRowPrefix)) TakeDataRow(key, value);
  }

  InspectedState Finish() {
    if (!has_applied_row_) CheckNothingApplied();
    if (group_ != kSystemGroup && state_.applied) CompareWithApplied();
    // Sums of hashes are equal exactly, but for chance, when the rows are the same ones.
    if (expiries_wanted_ != expiries_found_) {
      AddProblem("the expiry rows are not those that the values ask for");
    }
    if (untold_ > 0) Tell(fmt::format("{} more of this kind", untold_));
    state_.cluster_id = cluster_.cluster_id;
    return std::move(state_);
  }

 private:
  void Tell(std::string_view problem) {
    state_.problems.push_back(fmt::format("group {}: {}", group_.value(), problem));
  }
  void AddProblem(std::string_view problem) {
    if (state_.problems.size() < kProblemsMax) {
      Tell(problem);
    } else {
      ++untold_;
    }
  }

  void TakeApplied(std::string_view value) {
    has_applied_row_ = true;
    Result<AppliedState> applied = DecodeAppliedState(value);
    if (applied) {
      state_.applied = *applied;
    } else {
      AddProblem(applied.error().message());
    }
  }

  void TakeDecision(std::string_view key, std::string_view value) {
    decisions_.emplace(key);
    if (v1::Decision().ParseFromArray(value.data(), static_cast<int>(value.size()))) return;
    AddProblem(fmt::format("row {} does not decode", PrintableKey(key)));
  }

  void TakeDataRow(std::string_view key, std::string_view value) {
    const Result<RowKeyParts> row = ParseRowKey(key);
    if (!row) return AddProblem(row.error().message());
    if (CountsForDigest(key)) state_.digest += HashRow(key, value);
    if (row->kind == RowKind::kExpiry) expiries_found_ += HashRow(key, "");
    if (row->kind != RowKind::kValue) return;
    ++state_.key_count;
    const std::optional<UnixMillis> expires_at = ExpiryOf(value);
    if (!expires_at) return AddProblem(fmt::format("row {} does not decode", PrintableKey(key)));
    if (expires_at->value == 0) return;
    expiries_wanted_ += HashRow(ExpiryRowKey(row->database, *expires_at, row->user_key), "");
  }

  void TakeSystemRow(std::string_view key, std::string_view value) {
    ++state_.key_count;
    state_.digest += HashRow(key, value);
    Status decoded;
    if (key == kMembershipRowKey) {
      decoded = DecodeMembershipRow(value, cluster_);
    } else if (key == kShardMapRowKey) {
      decoded = DecodeShardMapRow(value, cluster_);
    } else if (key == kSettingsRowKey) {
      decoded = DecodeSettingsRow(value, cluster_);
    } else {
      return AddProblem(
          fmt::format("row {}: of no kind that this version knows", PrintableKey(key)));
    }
    if (!decoded) AddProblem(fmt::format("row {}: {}", key, decoded.error().message()));
  }

  // A group that has applied nothing has no row yet.
  void CheckNothingApplied() {
    state_.applied = AppliedState{};
    if (state_.key_count > 0) AddProblem("the row applied is missing");
  }

  void CompareWithApplied() {
    std::set<std::string> named;
    for (const TransactionId& id : state_.applied->shard.decisions)
      named.insert(DecisionRowKey(id));
    if (named != decisions_) AddProblem("the decisions are not those that the row applied names");
    state_.key_count -= std::min(state_.key_count, state_.applied->garbage.KeyCount());
    state_.digest += state_.applied->places.Digest();
    if (state_.applied->KeyCount() != state_.key_count) {
      AddProblem(fmt::format("the row applied tells of {} keys, there are {}",
                             state_.applied->KeyCount(), state_.key_count));
    }
    if (state_.applied->Digest() != state_.digest) {
      AddProblem(fmt::format("the row applied has the digest {:016x}, its keys come to {:016x}",
                             state_.applied->Digest(), state_.digest));
    }
  }

  const GroupId group_;
  InspectedState state_;
  ClusterState cluster_;
  std::set<std::string> decisions_;  // their row keys
  bool has_applied_row_ = false;
  std::uint64_t expiries_wanted_ = 0;
  std::uint64_t expiries_found_ = 0;
  std::uint64_t untold_ = 0;
};

InspectedCommand ClientCommand(const std::vector<std::string_view>& arguments) {
  InspectedCommand inspected;
  inspected.name = std::string(arguments.front());
  std::ranges::transform(inspected.name, inspected.name.begin(), ToUpper);
  inspected.arguments.assign(arguments.begin(), arguments.end());
  const std::expected<const CommandSpec*, Reply> spec = DataCommandTable().Resolve(arguments);
  if (!spec) return inspected;  // of a newer version, perhaps: its keys are not known
  for (std::string_view key : KeysOf(**spec, arguments)) inspected.keys.emplace_back(key);
  return inspected;
}

// Such as "(lock 2.17 of shard 1, slots 5-9)": the coordinator, its transaction, and the home.
InspectedCommand InspectShardStep(std::string_view bytes) {
  v1::ShardStep step;
  if (!step.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      step.kind_case() == v1::ShardStep::KIND_NOT_SET) {
    return {.name = "(malformed step)", .keys = {}, .arguments = {}};  // applying refuses it
  }
  InspectedCommand inspected;
  std::string slots = step.has_lock() ? step.lock().slots() : step.extend().slots();
  const auto take = [&](const v1::ShardWrite& write) {
    if (write.has_hand_over()) slots = write.hand_over().slots();
    for (const v1::Root& root : write.roots()) {
      const Result<RowKeyParts> row = ParseRowKey(root.row_key());
      if (row && row->kind == RowKind::kValue) inspected.keys.emplace_back(row->user_key);
    }
  };
  take(step.has_finish() ? step.finish() : step.import());
  std::ranges::for_each(step.decide().writes(), take);
  std::string words = v1::ShardStep::descriptor()->FindFieldByNumber(step.kind_case())->name();
  if (const v1::TransactionId& id = step.id(); id.node() != 0) {
    words += fmt::format(" {}.{} of shard {}", id.node(), id.number(), id.home());
  }
  if (!slots.empty()) words += ", slots " + SlotSet::Decode(slots).value_or(SlotSet()).ToString();
  inspected.name = fmt::format("({})", words);
  return inspected;
}

Result<InspectedCommand> InspectDataCommand(std::string_view bytes) {
  DataCommand command;
  SESHAT_TRY(DecodeDataCommand(bytes, command));
  if (command.arguments.size() == 2 && command.arguments[0] == kShardStep) {
    return InspectShardStep(command.arguments[1]);
  }
  if (command.kind == DataCommand::Kind::kClient) return ClientCommand(command.arguments);
  InspectedCommand inspected;
  if (command.kind == DataCommand::Kind::kTransaction) {
    inspected.name = "EXEC";
    for (std::string_view part : command.commands) {
      Result<InspectedCommand> inner = InspectDataCommand(part);
      if (!inner) return inner;
      std::ranges::move(inner->keys, std::back_inserter(inspected.keys));
      std::ranges::move(inner->arguments, std::back_inserter(inspected.arguments));
    }
    return inspected;
  }
  inspected.name = command.kind == DataCommand::Kind::kExpire ? "(expire)" : "(mark)";
  for (const ExpiringKey& key : command.expiring_keys) inspected.keys.emplace_back(key.key);
  return inspected;
}

Result<InspectedCommand> InspectSystemCommand(std::string_view bytes) {
  const Result<SystemCommand> command = DecodeSystemCommand(bytes);
  if (!command) return std::unexpected(command.error());
  constexpr std::string_view kNames[] = {"(bootstrap)", "(register)", "(report)", "(add)",
                                         "(remove)",    "(place)",    "(forget)", "(shards)",
                                         "(raise)",     "(settings)"};
  static_assert(std::size(kNames) == std::variant_size_v<SystemCommand>);
  return InspectedCommand{
      .name = std::string(kNames[command->index()]), .keys = {}, .arguments = {}};
}

}  // namespace

Result<InspectedState> InspectState(GroupId group, const StateView& view) {
  StateInspector inspector(group);
  const Status scanned = view.Scan("", kRowsEnd, [&](std::string_view key, std::string_view value) {
    inspector.Visit(key, value);
    return true;
  });
  if (!scanned) return std::unexpected(scanned.error());
  return inspector.Finish();
}

SlotSet ServedSlots(GroupId group, const AppliedState& applied) {
  // A new shard has no such row yet, and no slots.
  if (group != kFirstDataGroup && applied.index == LogIndex()) return {};
  return applied.shard.foreign.Complement();
}

Result<InspectedCommand> InspectCommand(GroupId group, std::string_view bytes) {
  return group == kSystemGroup ? InspectSystemCommand(bytes) : InspectDataCommand(bytes);
}

}  // namespace seshat
