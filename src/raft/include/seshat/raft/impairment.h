// Why a running node is unfit to lead. Source: docs/design.md#fitness.
#pragma once

#include <cstdint>
#include <string_view>

namespace seshat {

// Ascending by severity. The numbers are sent to peers.
enum class Impairment : std::uint8_t {
  kNone = 0,
  kPaused = 1,  // only as a past impairment: the process did not run for an election timeout
  kPacketLoss = 2,
  kLowSpace = 3,
  kSlowReads = 4,
  kSlowSyncs = 5,
  kDiskStall = 6,
};

// For metrics: "packet_loss".
std::string_view ToString(Impairment impairment);

// Whether the node's replicas fall behind their leaders.
constexpr bool DelaysReplicas(Impairment impairment) {
  return impairment >= Impairment::kSlowReads;
}

}  // namespace seshat
