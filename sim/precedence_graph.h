// PrecedenceGraph: which transactions come before which others, and why, and whether that goes
// round in a circle.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace seshat {

// Why one comes before another, from the weakest charge against a database to the gravest.
enum class Precedence : std::uint8_t {
  kRealTime,      // it had returned before the other was called
  kPipeline,      // it was ahead of the other in one pipeline
  kMissedAppend,  // it read a list without what the other appended
  kSeenAppend,    // the other read what it appended
  kAppend,        // the other appended to the same list later
  kImplied,       // leads on from a node that stands for a moment, and is no step of its own
};

struct PrecedenceEdge {
  std::uint32_t to = 0;
  Precedence why = Precedence::kImplied;
  std::string_view key = {};  // of the list
  std::uint64_t value = 0;    // that was missed, seen or appended later
};

// Threads: owned by its user. Lifetime: the keys of edges outlive it.
class PrecedenceGraph {
 public:
  // From a node to that of the next step, and from that of the last one to that of the first.
  struct Step {
    std::uint32_t from = 0;
    PrecedenceEdge edge;
  };
  using Cycle = std::vector<Step>;  // without implied ones

  // Pre: fewer than 2^32 nodes.
  explicit PrecedenceGraph(std::size_t nodes) : edges_(nodes) {}

  // Pre: the edge leads to another node.
  void Add(std::uint32_t from, PrecedenceEdge edge) { edges_[from].push_back(edge); }

  // Empty if there is none. Of those that it comes across, the one with the gravest charge, and
  // then the shortest. Takes time in proportion to the edges, unless there is one.
  Cycle FindCycle() const;

 private:
  using Node = std::uint32_t;

  // For each node a number that it shares with those that it is in a circle with.
  std::vector<Node> Components() const;
  Cycle FindCycleThrough(Node start, const std::vector<Node>& components) const;

  std::vector<std::vector<PrecedenceEdge>> edges_;
};

}  // namespace seshat
