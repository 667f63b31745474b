#include "shard_checks.h"

#include <algorithm>
#include <cstring>
#include <iterator>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "seshat/base/check.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/replica/state_audit.h"

namespace seshat {
namespace {

SlotSet SlotsIn(const std::string& bytes) {
  return SlotSet::Decode(bytes).value_or(SlotSet());
}

std::uint64_t NumberAt(std::string_view value, std::size_t offset) {
  std::uint64_t number = 0;
  SESHAT_CHECK(offset + sizeof(number) <= value.size());
  std::memcpy(&number, value.data() + offset, sizeof(number));
  return number;
}

// Where a value has the number of its tree; 0: it has none.
std::size_t PlaceOfTree(std::string_view value) {
  constexpr int kHasExpiry = 0x10;
  constexpr int kHasTree = 0x20;
  if ((value[0] & kHasTree) == 0) return 0;
  return (value[0] & kHasExpiry) != 0 ? 17 : 9;
}

// Each key of these slots with its pages and its entries in the expiry index, without what each
// shard numbers by itself.
Rows ContentOfSlots(const SlotSet& slots, const Rows& rows) {
  const Result<AppliedState> applied = DecodeAppliedState(rows.at(std::string(kAppliedRowKey)));
  SESHAT_CHECK(applied.has_value());
  Rows content;
  for (const auto& [key, value] : rows) {
    const Result<RowKeyParts> parts = ParseRowKey(key);
    if (!parts) break;  // the group's own rows
    if (parts->kind == RowKind::kPage || !slots.Contains(SlotOf(parts->user_key))) continue;
    const int place = DatabaseOf(key);
    if (!applied->places.Contains(place)) continue;  // garbage
    std::string& bytes = content[fmt::format("{} of database {}", parts->user_key,
                                             applied->places.DatabaseAt(place))];
    if (parts->kind == RowKind::kExpiry) {
      bytes += fmt::to_string(parts->expires_at.value);
      continue;
    }
    const std::size_t at = PlaceOfTree(value);
    bytes += std::string(value).erase(at, at == 0 ? 0 : sizeof(std::uint64_t));
    if (at == 0) continue;
    const std::uint64_t tree = NumberAt(value, at);
    const auto end = rows.lower_bound(TreePrefix(place, tree + 1));
    for (auto page = rows.lower_bound(PageRowKey(place, tree, 1)); page != end; ++page)
      bytes += page->second;
  }
  return content;
}

std::optional<std::string> FindStrayRow(const Rows& rows, const SlotSet& served, UnixMillis now) {
  std::set<std::uint64_t> trees;
  for (const auto& [key, value] : rows) {
    const Result<RowKeyParts> parts = ParseRowKey(key);
    if (!parts) break;  // the group's own rows
    if (parts->kind == RowKind::kPage) {
      if (!trees.contains(parts->tree)) return "has a page without a key";
    } else if (!served.Contains(SlotOf(parts->user_key))) {
      return fmt::format("has the foreign key {}", parts->user_key);
    } else if (parts->kind == RowKind::kExpiry) {
      if (parts->expires_at < now) return fmt::format("has the overdue key {}", parts->user_key);
    } else if (const std::size_t at = PlaceOfTree(value); at != 0) {
      trees.insert(NumberAt(value, at));
    }
  }
  return std::nullopt;
}

}  // namespace

ShardChecks::ShardChecks(const ClusterState& founded, ShardCounts& counts,
                         std::function<void(std::string)> fail)
    : counts_(counts), fail_(std::move(fail)) {
  for (const ShardPlacement& shard : founded.shards) shards_[shard.group].served = shard.slots;
}

bool ShardChecks::OnState(GroupId group, const Rows& rows) {
  const auto row = rows.find(kAppliedRowKey);
  SESHAT_CHECK(row != rows.end() && applied_.ParseFromString(row->second));
  Shard now{.served = SlotsIn(applied_.foreign_slots()).Complement(),
            .is_importing = applied_.has_importing()};
  for (const v1::SlotLock& lock : applied_.locks()) {
    now.locked.Add(SlotsIn(lock.slots()));
    const std::optional<SlotLock> decoded = FromProto(lock);
    SESHAT_CHECK(decoded.has_value());
    now.locks.emplace(decoded->holder, *decoded);
  }
  if (group == kFirstDataGroup) counts_.bundles = applied_.order_count();
  Shard& known = shards_[group];
  const SlotSet taken = now.served.Without(known.served);
  const SlotSet given = known.served.Without(now.served);
  for (const v1::TransactionId& decision : applied_.decisions()) {
    const TransactionId id = FromProto(decision);
    now.decisions.insert(id);
    if (known.decisions.contains(id)) continue;
    if (taken.empty()) ++counts_.commits;
    OnDecided(id, rows);
  }
  if (!taken.empty()) OnTaken(group, taken);
  if (!known.leaving.Contains(given)) {
    fail_(fmt::format("no shard serves the slots {} that shard {} has given away", given.ToString(),
                      group.value()));
  }
  now.leaving = known.leaving.Without(given);
  if (!now.locked.Contains(now.leaving)) {
    fail_(fmt::format("two shards serve a slot: shard {} has unlocked {}", group.value(),
                      now.leaving.ToString()));
  }
  const bool is_step = now.served != known.served || now.is_importing != known.is_importing;
  CheckExtensions(group, known, now);
  known = std::move(now);
  CheckRevisions(group, known, rows);
  CheckUndelivered();
  return is_step;
}

void ShardChecks::OnStep(GroupId group, const v1::ShardStep& step) {
  if (step.finish().shard() != 0) undelivered_.erase({FromProto(step.id()), group});
}

void ShardChecks::OnDecided(const TransactionId& id, const Rows& rows) {
  v1::Decision decision;
  SESHAT_CHECK(decision.ParseFromString(rows.at(DecisionRowKey(id))));
  for (const v1::ShardWrite& write : decision.writes())
    undelivered_.emplace(id, GroupId(write.shard()));
}

// Two locks that were disjoint may both be held, so neither may grow into the other.
void ShardChecks::CheckExtensions(GroupId group, const Shard& before, const Shard& now) const {
  for (const auto& [id, lock] : before.locks) {
    for (const auto& [other_id, other] : before.locks) {
      if (id < other_id && now.locks.contains(id) && now.locks.contains(other_id) &&
          now.locks.at(id).scope.Overlaps(now.locks.at(other_id).scope) &&
          !lock.scope.Overlaps(other.scope)) {
        fail_(fmt::format("a lock in shard {} has grown into another", group.value()));
      }
    }
  }
}

void ShardChecks::CheckUndelivered() const {
  for (const auto& [id, group] : undelivered_) {
    if (!shards_.at(group).locks.contains(id)) {
      fail_(fmt::format("shard {} has unlocked without its part of a decision", group.value()));
    } else if (!shards_.at(id.home).decisions.contains(id)) {
      fail_(fmt::format("a decision is forgotten before shard {} has its part", group.value()));
    }
  }
}

void ShardChecks::OnTaken(GroupId group, const SlotSet& slots) {
  ++counts_.moves;
  if (shards_.at(group).served.empty()) ++counts_.splits;
  for (auto& [source, shard] : shards_) {
    if (!shard.served.Overlaps(slots)) continue;
    if (shard.served == slots) ++counts_.merges;
    shard.leaving.Add(slots);
    if (shard.locked.Contains(slots)) continue;
    fail_(fmt::format("two shards serve a slot: shard {} takes {}, which shard {} has not locked",
                      group.value(), slots.ToString(), source.value()));
  }
}

void ShardChecks::CheckRevisions(GroupId group, const Shard& shard, const Rows& rows) {
  const std::string values = RowPrefix(RowKind::kValue, 0);
  for (auto row = rows.begin(); row != rows.end() && row->first.starts_with(values); ++row) {
    const Slot slot = SlotOfRow(row->first);
    if (!shard.served.Contains(slot) || shard.leaving.Contains(slot)) continue;
    const std::uint64_t revision = NumberAt(row->second, 1);
    const std::uint64_t before = std::exchange(revisions_[row->first], revision);
    if (before <= revision) continue;
    fail_(fmt::format("the revision of a key goes back from {} to {} in shard {}: {}", before,
                      revision, group.value(), UserKeyOf(row->first)));
  }
}

void ShardChecks::CheckCopy(const SlotSet& slots, const Rows& source, const Rows& target) const {
  Rows different;
  std::ranges::set_symmetric_difference(ContentOfSlots(slots, source),
                                        ContentOfSlots(slots, target),
                                        std::inserter(different, different.end()));
  if (!different.empty()) fail_("a move of slots changes the key " + different.begin()->first);
}

bool ShardChecks::IsIdle(GroupId group) const {
  const auto shard = shards_.find(group);
  return shard != shards_.end() && shard->second.locks.empty() && shard->second.decisions.empty();
}

std::optional<std::string> ShardChecks::FindUnrest(const ShardPlacement& placement,
                                                   const Rows& rows, UnixMillis now) const {
  if (!IsIdle(placement.group)) return "has a lock or a decision";
  const Shard& shard = shards_.at(placement.group);
  if (shard.is_importing) return "is importing";
  if (shard.served != placement.slots) {
    return fmt::format("serves {}, but the map says {}", shard.served.ToString(),
                       placement.slots.ToString());
  }
  const auto audit = MakeStateAudit(AuditedRows::kData);
  for (const auto& [key, value] : rows) audit->Add(key, value);
  if (const auto facts = audit->Finish(); !facts) return "is damaged: " + facts.error().message();
  const Result<AppliedState> applied = DecodeAppliedState(rows.at(std::string(kAppliedRowKey)));
  if (!applied->garbage.empty()) return "has garbage";
  if (!applied->shard.parts.empty()) return "has a parked part";
  if (!applied->shard.orders.empty()) return "has an open order";
  const auto part = rows.lower_bound(kPartRowPrefix);
  if (part != rows.end() && part->first.starts_with(kPartRowPrefix))
    return "has the row of a part that is not parked";
  return FindStrayRow(rows, shard.served, now);
}

}  // namespace seshat
