// HeavyHitters: the items with the most weight in a stream, in bounded memory.
//
// When it is full, it drops the lighter half. An item that comes later may have been among those,
// so it ranks as if it had their weight too. Old items therefore cannot keep a new heavy one out.
// Source: a batched form of the Space-Saving algorithm.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <unordered_map>
#include <utility>
#include <variant>
#include <vector>

namespace seshat {

// Threads: a value type.
template <typename Id, typename Details = std::monostate>
class HeavyHitters {
 public:
  struct Counted {
    std::uint64_t weight = 0;  // since the item was last dropped
    std::uint64_t missed_max = 0;
    Details details = {};
  };

  // Keeps every item that has more than 2 / `capacity` of all weight. Pre: capacity > 0.
  explicit HeavyHitters(std::size_t capacity) : capacity_(capacity) {}

  // Lifetime of the result: until the next change.
  Details& Add(const Id& id, std::uint64_t weight) {
    if (items_.size() == capacity_ && !items_.contains(id)) DropLighterHalf();
    const auto [item, is_new] = items_.try_emplace(id);
    if (is_new) item->second.missed_max = dropped_max_;
    item->second.weight += weight;
    return item->second.details;
  }

  void Halve() {
    dropped_max_ /= 2;
    for (auto& [id, item] : items_) {
      item.weight /= 2;
      item.missed_max /= 2;
    }
    std::erase_if(items_, [](const auto& item) { return item.second.weight == 0; });
  }

  std::uint64_t WeightOf(const Id& id) const {
    const auto found = items_.find(id);
    return found == items_.end() ? 0 : found->second.weight;
  }
  const std::unordered_map<Id, Counted>& items() const { return items_; }
  bool has_dropped() const { return dropped_max_ != 0; }

 private:
  void DropLighterHalf() {
    const auto rank = [](const auto& item) { return item.second.weight + item.second.missed_max; };
    std::vector<std::uint64_t> ranks(items_.size());
    std::ranges::transform(items_, ranks.begin(), rank);
    const auto median = ranks.begin() + std::ssize(ranks) / 2;
    std::ranges::nth_element(ranks, median);
    dropped_max_ = *median;
    std::erase_if(items_, [&](const auto& item) { return rank(item) <= dropped_max_; });
  }

  std::size_t capacity_;
  std::uint64_t dropped_max_ = 0;
  std::unordered_map<Id, Counted> items_;
};

// Sorts by descending `weight_of`, keeps the order of equals, and cuts after `count` rows.
template <typename Rows, typename WeightOf>
void KeepHeaviest(Rows& rows, std::size_t count, WeightOf weight_of) {
  std::vector<std::pair<std::int64_t, int>> order;  // the negated weight, and the position
  for (const auto& row : rows) {
    order.emplace_back(-static_cast<std::int64_t>(std::invoke(weight_of, row)),
                       static_cast<int>(order.size()));
  }
  std::ranges::sort(order);
  order.resize(std::min(count, order.size()));
  std::vector<typename Rows::value_type> kept;
  for (const auto& [weight, position] : order) kept.push_back(std::move(rows.begin()[position]));
  rows.erase(std::move(kept.begin(), kept.end(), rows.begin()), rows.end());
}

// Reports of keys and clients cut longer names.
inline constexpr std::size_t kReportedNameBytesMax = 256;

}  // namespace seshat
