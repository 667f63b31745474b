#include "segment_counts.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

#include <algorithm>
#include <cstdint>

namespace seshat {

SegmentCounts ReadSegmentCounts(int socket) {
  tcp_info info{};
  socklen_t size = sizeof(info);
  if (::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
  // A segment that the peer reports as a duplicate was not lost. Linux resends such segments when a
  // busy peer is slow to read and to acknowledge. Source: RFC 2883; RFC 8985, section 7.
  const std::uint32_t needless = std::min(info.tcpi_dsack_dups, info.tcpi_total_retrans);
  return {.sent = info.tcpi_data_segs_out, .resent = info.tcpi_total_retrans - needless};
}

}  // namespace seshat
