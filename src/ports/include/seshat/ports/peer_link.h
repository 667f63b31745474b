// What a transport knows about its connections to one peer.
#pragma once

#include <cstdint>

#include "seshat/base/ids.h"

namespace seshat {

// TCP segments with data.
struct SegmentCounts {
  std::uint64_t sent = 0;
  std::uint64_t resent = 0;

  SegmentCounts& operator+=(const SegmentCounts& other) {
    sent += other.sent;
    resent += other.resent;
    return *this;
  }
  double LossRate() const {
    return sent == 0 ? 0 : static_cast<double>(resent) / static_cast<double>(sent);
  }
  bool operator==(const SegmentCounts&) const = default;
};

struct PeerLink {
  NodeId relay = {};            // kNoNode: they are direct
  SegmentCounts segments = {};  // since they were opened
};

}  // namespace seshat
