#include "seshat/apply/row_prefetch.h"

#include <algorithm>
#include <span>
#include <string_view>
#include <utility>

#include "seshat/keyspace/key_layout.h"

namespace seshat {

void RowPrefetch::Add(const CommandSpec& spec, Arguments arguments, int place) {
  // Hashing a longer key twice costs more than the wait.
  constexpr std::size_t kKeyBytesMax = 128;
  const KeyPositions& at = spec.keys;
  if (at.first <= 0) return;
  const auto count = static_cast<int>(arguments.size());
  const int last = std::min(at.last < 0 ? count + at.last : at.last, count - 1);
  for (int i = at.first; i <= last && !IsFull(); i += at.step) {
    const std::string_view key = arguments[static_cast<std::size_t>(i)];
    if (key.size() > kKeyBytesMax) continue;
    if (count_ == keys_.size()) keys_.emplace_back();
    AssignValueRowKey(keys_[count_++], RowKind::kValue, place, key);
  }
}

void RowPrefetch::Announce(const StateStore& store, GroupId group) {
  const std::size_t count = std::exchange(count_, 0);
  if (count > 1) store.Prefetch(group, std::span(keys_).first(count));
}

}  // namespace seshat
