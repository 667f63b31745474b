// A whole simulated run: a cluster, its clients, what goes wrong, and what must hold.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "personality.h"
#include "seshat/base/time.h"

namespace seshat {

enum class SimMode {
  kSafety,    // after the faults everything heals
  kLiveness,  // after the faults only a majority heals; the others stay cut off
  kShards,    // as kSafety, with the system group and shards that split, move and merge
  kArchive,   // as kShards, with an archive that is restored all the time
};

// "safety", "liveness", "shards", "archive".
std::optional<SimMode> ParseMode(std::string_view name);

struct SimOptions {
  std::uint64_t seed = 0;
  std::size_t nodes = 3;
  std::size_t shards = 1;       // at the start; more only if HasShards()
  std::size_t ttl_clients = 2;  // ExpiryStory
  Duration faults_for = std::chrono::seconds(20);
  // After healing: a leader, a write and on every healed node a read within this.
  Duration recovery_max = std::chrono::seconds(10);
  SimMode mode = SimMode::kSafety;
  std::vector<Fault> without;  // faults that do not happen
  bool prints_trace = false;

  bool HasShards() const { return mode == SimMode::kShards || mode == SimMode::kArchive; }
};

// What has happened to shards.
struct ShardCounts {
  std::uint64_t moves = 0;       // of slots, handed over
  std::uint64_t splits = 0;      // of these: to a shard without slots
  std::uint64_t merges = 0;      // of these: of all slots of a shard
  std::uint64_t placements = 0;  // a shard got other replicas
  std::uint64_t removals = 0;
  std::uint64_t joins = 0;  // a node that has joined got its first replica, beside shard 1
  std::uint64_t leaves = 0;
  std::uint64_t commits = 0;    // of clients' transactions across shards
  std::uint64_t bundles = 0;    // that shard 1 has ordered
  std::uint64_t contended = 0;  // transactions of ContentionStory
  std::uint64_t drills = 0;     // of bundles, in which a trap has caught a message
  std::uint64_t restores = 0;
};

struct SimReport {
  std::optional<std::string> failure;  // what broke first, and when
  bool is_undecided = false;           // the check of the history would have taken too long
  std::uint64_t trace_hash = 0;
  std::uint64_t events = 0;
  std::uint64_t entries_committed = 0;
  std::uint64_t writes_acknowledged = 0;
  std::uint64_t reads_answered = 0;
  std::uint64_t not_applied = 0;
  std::uint64_t outcomes_unknown = 0;
  std::uint64_t ttl_operations = 0;  // answered, and checked by the model of expiry
  std::uint64_t jobs = 0;            // whose push was acknowledged
  std::uint64_t jobs_excused = 0;    // of these: gone with a take that was never answered
  std::uint64_t drills = 0;          // of blocked clients
  std::uint64_t snapshots_installed = 0;
  ShardCounts shards;
  Duration simulated{0};                  // how long the run took on its own clock
  std::map<Fault, std::uint64_t> faults;  // how often each struck
  Duration recovery{0};                   // how long healing took to show
};

// Threads: thread-safe: runs share nothing.
SimReport RunSimulation(const SimOptions& options);

// "seshat-sim --seed 7 --nodes 3 --seconds 20 --mode safety", and the seeded bug of this process.
std::string ReplayCommand(const SimOptions& options);

}  // namespace seshat
