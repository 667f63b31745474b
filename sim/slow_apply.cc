#include "slow_apply.h"

#include <chrono>
#include <utility>

#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {

void SlowApply::OnLeadershipChange() {
  apply_.Stall(scheduler_.Between(Duration(0), std::chrono::milliseconds(100)));
}

Result<Lookup> SlowApply::Get(GroupId group, std::string_view key, ReadTier tier) const {
  Random& random = scheduler_.random();
  // So that later reads find entries waiting.
  if (random.Chance(1, 16)) {
    apply_.Stall(scheduler_.Between(Duration(0), std::chrono::milliseconds(5)));
  }
  if (random.Chance(1, 32)) apply_.Preempt();
  Result<Lookup> row = store_.Get(group, key, tier);
  // Most often between a root and its pages.
  const bool has_pages = row && KindOf(key) == RowKind::kValue && HasSoundHead(row->value) &&
                         ReadHead(row->value).tree != 0;
  if (random.Chance(1, has_pages ? 2 : 16)) apply_.Preempt();
  return row;
}

Result<std::unique_ptr<StateView>> SlowApply::View(GroupId group) const {
  return store_.View(group);
}

void SlowApply::Write(GroupId group, StateBatch batch) {
  store_.Write(group, std::move(batch));
}

}  // namespace seshat
