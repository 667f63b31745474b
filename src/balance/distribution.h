// Distribution: items on nodes, and the shifts that make them more even. The items are replicas, or
// leaderships. It knows both by numbers only.
//
// It cannot oscillate. Shifts for counts lower the sum of the squared counts. Shifts for weights
// do not raise that sum, and lower the sum of the squared weights.
#pragma once

#include <array>
#include <cstddef>
#include <functional>
#include <vector>

namespace seshat {

// Bytes and load.
using Weights = std::array<double, 2>;

// Threads: a value type.
class Distribution {
 public:
  struct Item {
    std::size_t shard = 0;
    std::size_t node = 0;
    Weights weights = {};
  };
  struct Shift {
    std::size_t shard = 0;
    std::size_t from = 0;
    std::size_t to = 0;
  };
  // Shifts that belong together, and what they are for: `from` has too much, or `to` too little.
  struct Remedy {
    std::vector<Shift> shifts = {};  // empty: there is none
    std::size_t from = 0;
    std::size_t to = 0;
    std::size_t weight = 0;  // ForWeights: which of them
  };
  using IsAllowed = std::function<bool(const Shift&)>;

  // A mean below its `floor` (above 0) counts as that: small weights are not worth a shift.
  Distribution(std::size_t nodes, std::vector<Item> items, const Weights& floor);

  // Takes one item from a node with many, and gives one to a node with few. With `may_relay` that
  // may go by way of other nodes, each of which gets one and gives one.
  Remedy ForCounts(const IsAllowed& is_allowed, bool may_relay) const;
  // One shift, or an exchange of two items.
  Remedy ForWeights(const IsAllowed& is_allowed) const;
  void Apply(const Shift& shift);

  std::size_t CountOf(std::size_t node) const { return items_[node].size(); }
  double WeightOf(std::size_t node, std::size_t weight) const { return sums_[node][weight]; }

 private:
  bool AreCountsUneven(std::size_t from, std::size_t to) const;
  // Some of the items that may go, from the heaviest to the lightest.
  std::vector<Item> Candidates(std::size_t from, std::size_t to, const IsAllowed& is_allowed) const;
  // Above 0: the weights are clearly more even once `given` has gone and `taken` has come back.
  double Gain(std::size_t from, std::size_t to, const Weights& given, const Weights& taken) const;
  std::vector<Shift> BestExchange(std::size_t from, std::size_t to,
                                  const IsAllowed& is_allowed) const;
  std::vector<std::size_t> NodesBy(const std::function<double(std::size_t)>& key) const;

  std::vector<std::vector<Item>> items_;  // by node
  std::vector<Weights> sums_;             // by node
  double mean_count_ = 0;
  Weights mean_ = {};
  Weights scale_ = {};
};

}  // namespace seshat
