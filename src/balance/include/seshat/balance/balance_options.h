// BalanceOptions: what the balancer aims at. Those of the system group's leader count.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>

#include "seshat/base/time.h"

namespace seshat {

// The reason of every change by hand. The balancer lets such a shard rest.
inline constexpr std::string_view kByOperator = "an operator asked for it";

// Threads: a value type.
struct BalanceOptions {
  std::size_t replicas = 3;   // see ClusterState::ReplicasOfAShard
  std::size_t count_min = 1;  // of shards that have slots
  // Off: it only keeps `replicas`, `count_min` and the spread over zones, and ends shards without
  // slots.
  bool is_on = true;
  std::uint64_t split_bytes = 0;  // 0: a quarter of the smallest disk, from 8 to 64 GiB
  std::uint64_t split_load = 0;   // commands a second that count as busy; 0: only CPU use does
  std::size_t moves_max = 4;      // of slots and replicas, at a time
  Duration dead_after = std::chrono::minutes(10);  // of silence
  // How long `split_load` must last, and how long a shard that has changed is left alone.
  Duration rest = std::chrono::minutes(5);
  // How long shards must be cold and unchanged before they merge. It is far longer than `rest`, so
  // that a pause in the load does not undo a split.
  Duration merge_after = std::chrono::hours(1);
  // How long a shard stays without slots. Nodes may ask it for kept replies: at least twice
  // ServiceOptions::request_timeout.
  Duration remove_after = std::chrono::minutes(1);
};

}  // namespace seshat
