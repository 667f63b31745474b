// What a node knows about the archive, for operators.
#pragma once

#include <cstdint>
#include <string>

#include "seshat/base/time.h"

namespace seshat {

struct ArchiveStatus {
  // The restorable moments, as the system group's leader reported last. 0: none is known.
  UnixMillis oldest = {};
  UnixMillis newest = {};  // advances on an idle cluster too
  // Since `newest`, by monotonic clocks. While none is known: since this node started.
  Duration age{0};
  std::uint64_t gaps = 0;    // between the two
  std::string problem = {};  // why the archive falls behind; empty: none is known
  // Of this node.
  std::uint64_t uploaded_bytes = 0;  // since its start, before compression
  std::uint64_t failures = 0;        // since its start
  std::uint64_t held_log_bytes = 0;  // that its last log compactions kept for the archive
};

}  // namespace seshat
