#include "precedence_graph.h"

#include <algorithm>
#include <functional>
#include <limits>
#include <map>
#include <queue>
#include <utility>

namespace seshat {
namespace {

constexpr std::uint32_t kNone = std::numeric_limits<std::uint32_t>::max();

// How many steps there are of each kind, the weakest charge first. The least is the gravest.
using Cost = std::array<std::uint32_t, 5>;

void AddTo(Cost& cost, Precedence why) {
  if (why != Precedence::kImplied) ++cost.at(static_cast<std::size_t>(why));
}

Cost CostOf(const PrecedenceGraph::Cycle& cycle) {
  Cost cost{};
  for (const auto& step : cycle) AddTo(cost, step.edge.why);
  return cost;
}

}  // namespace

// Tarjan's algorithm, with a stack of its own: paths are as long as histories.
std::vector<std::uint32_t> PrecedenceGraph::Components() const {
  struct Visit {
    Node node = 0;
    std::size_t next_edge = 0;
  };
  std::vector<Node> numbers(edges_.size(), kNone);  // in the order of the first visit
  std::vector<Node> lowest(edges_.size(), kNone);   // number that can be reached and is still open
  std::vector<Node> components(edges_.size(), kNone);
  std::vector<Node> open;
  std::vector<Visit> path;
  Node visited = 0;
  for (Node root = 0; root < edges_.size(); ++root) {
    if (numbers[root] == kNone) path.push_back({root});
    while (!path.empty()) {
      const Node node = path.back().node;
      if (numbers[node] == kNone) {
        numbers[node] = lowest[node] = visited++;
        open.push_back(node);
      }
      if (path.back().next_edge < edges_[node].size()) {
        const Node to = edges_[node][path.back().next_edge++].to;
        if (numbers[to] == kNone) {
          path.push_back({to});
        } else if (components[to] == kNone) {
          lowest[node] = std::min(lowest[node], numbers[to]);
        }
        continue;
      }
      path.pop_back();
      if (!path.empty()) {
        Node& of_previous = lowest[path.back().node];
        of_previous = std::min(of_previous, lowest[node]);
      }
      if (lowest[node] != numbers[node]) continue;
      while (components[node] == kNone) {
        components[open.back()] = node;
        open.pop_back();
      }
    }
  }
  return components;
}

// Dijkstra's algorithm within the component of `start`.
PrecedenceGraph::Cycle PrecedenceGraph::FindCycleThrough(
    Node start, const std::vector<Node>& components) const {
  using Reached = std::pair<Cost, Node>;
  std::priority_queue<Reached, std::vector<Reached>, std::greater<>> next;
  std::map<Node, std::pair<Cost, Step>> best;  // the step that leads to each node
  next.push({Cost{}, start});
  while (!next.empty()) {
    const auto [cost, node] = next.top();
    next.pop();
    const auto known = best.find(node);
    if (known != best.end() && known->second.first < cost) continue;
    if (known != best.end() && node == start) break;
    for (const PrecedenceEdge& edge : edges_[node]) {
      if (components[edge.to] != components[start]) continue;
      Cost sum = cost;
      AddTo(sum, edge.why);
      const auto [place, is_new] = best.try_emplace(edge.to, sum, Step{node, edge});
      if (!is_new && place->second.first <= sum) continue;
      place->second = {sum, Step{node, edge}};
      next.push({sum, edge.to});
    }
  }
  Cycle cycle;
  Node node = start;
  do {
    const Step& step = best.at(node).second;
    if (step.edge.why != Precedence::kImplied) cycle.push_back(step);
    node = step.from;
  } while (node != start);
  std::ranges::reverse(cycle);
  return cycle;
}

PrecedenceGraph::Cycle PrecedenceGraph::FindCycle() const {
  constexpr std::size_t kStartsMax = 8;
  const std::vector<Node> components = Components();
  std::vector<Node> sizes(edges_.size());
  for (const Node component : components) ++sizes[component];
  Node smallest = kNone;
  for (const Node component : components) {
    if (sizes[component] < 2) continue;
    if (smallest == kNone || sizes[component] < sizes[smallest]) smallest = component;
  }
  if (smallest == kNone) return {};

  std::vector<Node> starts;
  const std::size_t stride = sizes[smallest] / kStartsMax + 1;
  for (Node node = 0, place = 0; node < components.size(); ++node) {
    if (components[node] == smallest && place++ % stride == 0) starts.push_back(node);
  }
  Cycle best;
  while (true) {
    const Cost before = CostOf(best);
    for (const Node start : starts) {
      Cycle cycle = FindCycleThrough(start, components);
      if (best.empty() || CostOf(cycle) < CostOf(best)) best = std::move(cycle);
    }
    if (CostOf(best) == before) return best;
    // Each start is part of its cycle, though a shorter one may do without it.
    starts.clear();
    for (const Step& step : best) starts.push_back(step.from);
  }
}

}  // namespace seshat
