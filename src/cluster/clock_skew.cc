#include "seshat/cluster/clock_skew.h"

#include <fmt/format.h>

#include <cstdlib>

namespace seshat {

void ClockSkew::Add(GroupId group, std::int64_t skew_ms) {
  if (std::abs(skew_ms) > std::abs(ms)) *this = {group, skew_ms};
}

bool ClockSkew::IsExcessive() const {
  return std::abs(ms) > kClockSkewMsMax;
}

std::string ClockSkew::Describe(NodeId node) const {
  const std::int64_t seconds = std::abs(ms) / 1000;
  const std::int64_t minutes = (seconds + 30) / 60;
  return fmt::format("the clock of shard {} is {} {} the wall clock of node {}", shard.value(),
                     minutes < 60 ? fmt::format("{} s", seconds)
                                  : fmt::format("{} h {} min", minutes / 60, minutes % 60),
                     ms > 0 ? "ahead of" : "behind", node.value());
}

std::string ClockSkew::Warning(NodeId node) const {
  return Describe(node) + "; check the nodes' wall clocks, then run `seshat clock correct`" +
         (ms < 0 ? " before any restart" : "");
}

}  // namespace seshat
