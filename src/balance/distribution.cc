#include "distribution.h"

#include <algorithm>
#include <cmath>
#include <numeric>
#include <optional>
#include <ranges>
#include <utility>

namespace seshat {
namespace {

// How far from the mean a node may be. The promise is 20%, so it acts before that.
constexpr double kTolerance = 0.15;
// Shifting d across a gap g lowers the squares by 2d(g - d). Asking for g > 1.5d keeps an item from
// going back and forth when its figures waver.
constexpr double kGapFactor = 1.5;
constexpr double kGainMin = 1e-4;
// Two items that differ by less than this share may be equal in truth.
constexpr double kNoise = 0.1;
// These bound the search in a large cluster.
constexpr std::size_t kCandidatesMax = 12;
constexpr std::size_t kOutliersMax = 8;

}  // namespace

Distribution::Distribution(std::size_t nodes, std::vector<Item> items, const Weights& floor)
    : items_(nodes), sums_(nodes) {
  if (nodes == 0) return;
  mean_count_ = static_cast<double>(items.size()) / static_cast<double>(nodes);
  for (std::size_t w = 0; w < floor.size(); ++w) {
    for (const Item& item : items) {
      sums_[item.node][w] += item.weights[w];
      mean_[w] += item.weights[w] / static_cast<double>(nodes);
    }
    scale_[w] = std::max(mean_[w], floor[w]);
  }
  std::ranges::sort(items, std::greater(), [this](const Item& item) {
    return item.weights[0] / scale_[0] + item.weights[1] / scale_[1];
  });
  for (const Item& item : items) items_[item.node].push_back(item);
}

void Distribution::Apply(const Shift& shift) {
  const auto item = std::ranges::find(items_[shift.from], shift.shard, &Item::shard);
  for (std::size_t w = 0; w < scale_.size(); ++w) {
    sums_[shift.from][w] -= item->weights[w];
    sums_[shift.to][w] += item->weights[w];
  }
  items_[shift.to].push_back({.shard = shift.shard, .node = shift.to, .weights = item->weights});
  items_[shift.from].erase(item);
}

std::vector<std::size_t> Distribution::NodesBy(
    const std::function<double(std::size_t)>& key) const {
  std::vector<std::size_t> nodes(items_.size());
  std::iota(nodes.begin(), nodes.end(), 0);
  std::ranges::sort(nodes, {}, key);
  return nodes;
}

bool Distribution::AreCountsUneven(std::size_t from, std::size_t to) const {
  return CountOf(from) >= CountOf(to) + 2 &&
         (static_cast<double>(CountOf(from)) > mean_count_ * (1 + kTolerance) ||
          static_cast<double>(CountOf(to)) < mean_count_ * (1 - kTolerance));
}

std::vector<Distribution::Item> Distribution::Candidates(std::size_t from, std::size_t to,
                                                         const IsAllowed& is_allowed) const {
  std::vector<Item> all;
  for (const Item& item : items_[from]) {
    if (is_allowed({item.shard, from, to})) all.push_back(item);
  }
  if (all.size() <= kCandidatesMax) return all;
  std::vector<Item> some(kCandidatesMax);
  for (std::size_t i = 0; i < kCandidatesMax; ++i) {
    some[i] = all[i * (all.size() - 1) / (kCandidatesMax - 1)];
  }
  return some;
}

double Distribution::Gain(std::size_t from, std::size_t to, const Weights& given,
                          const Weights& taken) const {
  double gain = 0;
  for (std::size_t w = 0; w < scale_.size(); ++w) {
    const double shifted = (given[w] - taken[w]) / scale_[w];
    const double gap = (sums_[from][w] - sums_[to][w]) / scale_[w];
    gain += shifted * (gap - kGapFactor * shifted);
    gain -= kNoise * std::max(given[w], taken[w]) / scale_[w] * std::abs(gap);
  }
  return gain;
}

// A breadth-first search from each node that has too many.
Distribution::Remedy Distribution::ForCounts(const IsAllowed& is_allowed, bool may_relay) const {
  const std::vector<std::size_t> nodes =
      NodesBy([this](std::size_t node) { return static_cast<double>(CountOf(node)); });
  // What a fuller node has reached in vain is of no use to the next one.
  std::vector<std::optional<Shift>> reached_by(nodes.size());
  for (const std::size_t source : nodes | std::views::reverse) {
    if (!AreCountsUneven(source, nodes.front())) break;
    if (reached_by[source]) continue;
    reached_by[source] = Shift{};
    std::vector<std::size_t> queue{source};
    for (std::size_t next = 0; next < queue.size(); ++next) {
      const std::size_t from = queue[next];
      for (const std::size_t to : nodes) {
        const bool is_goal = AreCountsUneven(source, to);
        if (reached_by[to] || (!is_goal && !may_relay)) continue;
        const std::vector<Item> items = Candidates(from, to, is_allowed);
        if (items.empty()) continue;
        const auto gain = [&](const Item& item) { return Gain(from, to, item.weights, {}); };
        reached_by[to] = Shift{std::ranges::max(items, {}, gain).shard, from, to};
        queue.push_back(to);
        if (!is_goal) continue;
        Remedy remedy{.from = source, .to = to};
        for (std::size_t at = to; at != source; at = remedy.shifts.back().from) {
          remedy.shifts.push_back(*reached_by[at]);
        }
        return remedy;
      }
    }
  }
  return {};
}

std::vector<Distribution::Shift> Distribution::BestExchange(std::size_t from, std::size_t to,
                                                            const IsAllowed& is_allowed) const {
  std::vector<Shift> best;
  double best_gain = kGainMin;
  const std::vector<Item> returns = Candidates(to, from, is_allowed);
  for (const Item& given : Candidates(from, to, is_allowed)) {
    const double alone = Gain(from, to, given.weights, {});
    if (CountOf(from) > CountOf(to) && alone > best_gain) {
      best_gain = alone;
      best = {{given.shard, from, to}};
    }
    for (const Item& taken : returns) {
      const double each = Gain(from, to, given.weights, taken.weights) / 2;
      if (each <= best_gain) continue;
      best_gain = each;
      best = {{given.shard, from, to}, {taken.shard, to, from}};
    }
  }
  return best;
}

Distribution::Remedy Distribution::ForWeights(const IsAllowed& is_allowed) const {
  for (std::size_t w = 0; w < scale_.size(); ++w) {
    const auto excess = [&](std::size_t node) { return (sums_[node][w] - mean_[w]) / scale_[w]; };
    const auto outliers = NodesBy([&](std::size_t node) { return -std::abs(excess(node)); });
    for (const std::size_t outlier : outliers | std::views::take(kOutliersMax)) {
      if (std::abs(excess(outlier)) <= kTolerance) break;
      const double sign = excess(outlier) > 0 ? 1 : -1;
      for (const std::size_t other : NodesBy([&](std::size_t n) { return sign * excess(n); })) {
        if (other == outlier) break;
        Remedy remedy{.from = outlier, .to = other, .weight = w};
        if (sign < 0) std::swap(remedy.from, remedy.to);
        remedy.shifts = BestExchange(remedy.from, remedy.to, is_allowed);
        if (!remedy.shifts.empty()) return remedy;
      }
    }
  }
  return {};
}

}  // namespace seshat
