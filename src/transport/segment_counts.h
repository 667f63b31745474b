// The kernel's counters of a TCP socket. A file of its own, because <linux/tcp.h> has them and
// cannot be included beside <netinet/tcp.h>.
#pragma once

#include "seshat/ports/peer_link.h"

namespace seshat {

// Zero if the kernel does not provide them.
SegmentCounts ReadSegmentCounts(int socket);

}  // namespace seshat
