#include "totals.h"

#include <chrono>
#include <ctime>

#include <fmt/format.h>

namespace seshat {
namespace {

double Seconds(Duration duration) {
  return std::chrono::duration<double>(duration).count();
}

Duration ProcessorTime() {
  timespec time{};
  clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &time);
  return std::chrono::seconds(time.tv_sec) + std::chrono::nanoseconds(time.tv_nsec);
}

void AddShards(const ShardCounts& more, ShardCounts& sum) {
  sum.moves += more.moves;
  sum.splits += more.splits;
  sum.merges += more.merges;
  sum.placements += more.placements;
  sum.removals += more.removals;
  sum.joins += more.joins;
  sum.leaves += more.leaves;
  sum.commits += more.commits;
  sum.bundles += more.bundles;
  sum.contended += more.contended;
  sum.drills += more.drills;
  sum.restores += more.restores;
}

}  // namespace

std::string DescribeShards(const ShardCounts& counts) {
  if (counts.moves + counts.commits + counts.bundles == 0) return "";
  return fmt::format(
      "shards: {} moves of slots ({} splits, {} merges), {} moves of replicas, {} removals, {} "
      "joins, {} leaves, {} commits across shards, {} bundles, {} transactions on contended keys, "
      "{} drills of bundles, {} restores\n",
      counts.moves, counts.splits, counts.merges, counts.placements, counts.removals, counts.joins,
      counts.leaves, counts.commits, counts.bundles, counts.contended, counts.drills,
      counts.restores);
}

void Totals::Add(const SimReport& report) {
  ++runs;
  if (report.is_undecided) ++undecided;
  simulated += report.simulated;
  processor = ProcessorTime();
  operations += report.writes_acknowledged + report.reads_answered + report.outcomes_unknown +
                report.not_applied;
  ttl_operations += report.ttl_operations;
  jobs += report.jobs;
  jobs_excused += report.jobs_excused;
  drills += report.drills;
  snapshots_installed += report.snapshots_installed;
  AddShards(report.shards, shards);
  for (const auto& [fault, count] : report.faults) {
    faults.at(static_cast<std::size_t>(fault)) += count;
  }
}

Totals& Totals::operator+=(const Totals& other) {
  runs += other.runs;
  undecided += other.undecided;
  simulated += other.simulated;
  processor += other.processor;
  operations += other.operations;
  ttl_operations += other.ttl_operations;
  jobs += other.jobs;
  jobs_excused += other.jobs_excused;
  drills += other.drills;
  snapshots_installed += other.snapshots_installed;
  AddShards(other.shards, shards);
  for (std::size_t i = 0; i < faults.size(); ++i) faults[i] += other.faults[i];
  return *this;
}

std::string Totals::Describe() const {
  std::string text = fmt::format(
      "{:.0f} simulated seconds, {:.0f} for each of {:.1f} s of processor time; {} "
      "operations; {} on keys with TTLs; {} snapshots installed; {} of {} histories "
      "undecided\njobs: {} pushed, {} of them gone with an unanswered take; {} drills of blocked "
      "clients\nfaults:",
      Seconds(simulated), Seconds(simulated) / Seconds(processor), Seconds(processor), operations,
      ttl_operations, snapshots_installed, undecided, runs, jobs, jobs_excused, drills);
  for (const Fault fault : Faults()) {
    text += fmt::format(" {} {}", faults.at(static_cast<std::size_t>(fault)), ToString(fault));
  }
  return text + "\n" + DescribeShards(shards);
}

}  // namespace seshat
