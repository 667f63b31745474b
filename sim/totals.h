// Totals: what many runs came to together, and how fast they went.
#pragma once

#include <array>
#include <cstdint>
#include <string>

#include "simulation.h"

namespace seshat {

// One line; empty if nothing has happened.
std::string DescribeShards(const ShardCounts& counts);

// Plain numbers, so that it may lie in memory that processes share.
// Threads: owned by its user.
struct Totals {
  void Add(const SimReport& report);
  Totals& operator+=(const Totals& other);
  // A line each: simulated time and operations, by the processor's time; jobs; faults; shards.
  std::string Describe() const;

  std::uint64_t runs = 0;
  std::uint64_t undecided = 0;
  Duration simulated{0};
  Duration processor{0};  // of this process until the last Add
  std::uint64_t operations = 0;
  std::uint64_t ttl_operations = 0;
  std::uint64_t jobs = 0;
  std::uint64_t jobs_excused = 0;
  std::uint64_t drills = 0;
  std::uint64_t snapshots_installed = 0;
  ShardCounts shards;
  std::array<std::uint64_t, 32> faults{};  // by Fault
};

}  // namespace seshat
