#include "seshat/raft/fitness.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

namespace seshat {

std::string_view ToString(Impairment impairment) {
  constexpr std::array<std::string_view, 7> kNames = {
      "none", "paused", "packet_loss", "low_space", "slow_reads", "slow_syncs", "disk_stall"};
  return kNames.at(std::to_underlying(impairment));
}

Duration DiskLatencyOf(const FitnessReport& report) {
  return std::max({report.oldest_open, report.sync_latency, report.read_latency});
}

bool RespondsMuchFaster(const FitnessReport& peer, const FitnessReport& stalled) {
  return DiskLatencyOf(peer) < stalled.oldest_open / 4;
}

std::string DescribeImpairment(const FitnessReport& report) {
  constexpr std::chrono::milliseconds kUnit(1);
  switch (report.impairment) {
    case Impairment::kNone:
    case Impairment::kPaused:
      break;
    case Impairment::kPacketLoss:
      return "its network loses packets";
    case Impairment::kLowSpace:
      return "its disk is almost full";
    case Impairment::kSlowReads:
      return fmt::format("its disk is slow: a read takes {} ms", report.read_latency / kUnit);
    case Impairment::kSlowSyncs:
      return fmt::format("its disk is slow: a sync takes {} ms", report.sync_latency / kUnit);
    case Impairment::kDiskStall:
      return "its disk does not respond";
  }
  return "";
}

}  // namespace seshat
