#include "segment_counts.h"

#include <linux/tcp.h>
#include <netinet/in.h>
#include <sys/socket.h>

namespace seshat {

SegmentCounts ReadSegmentCounts(int socket) {
  tcp_info info{};
  socklen_t size = sizeof(info);
  if (::getsockopt(socket, IPPROTO_TCP, TCP_INFO, &info, &size) != 0) return {};
  return {.sent = info.tcpi_data_segs_out, .resent = info.tcpi_total_retrans};
}

}  // namespace seshat
