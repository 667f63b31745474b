// Routes IPv4 packets between TUN devices after a fixed delay, for kernels with or without netem.
//
//   delay_line DEVICES MICROSECONDS
//
// Creates node-1 to node-DEVICES, and prints "ready". A packet for x.x.x.N leaves through node-N.
// The devices keep working when they are moved to other network namespaces.

#include <fcntl.h>
#include <linux/if_tun.h>
#include <net/if.h>
#include <poll.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdio>
#include <cstdlib>
#include <deque>
#include <string>
#include <tuple>
#include <vector>

#include "loopback.h"

namespace seshat::bench {
namespace {

using Clock = std::chrono::steady_clock;

// It ends with the destination address.
constexpr ssize_t kIpv4HeaderBytes = 20;

class DelayLine {
 public:
  DelayLine(int devices, std::chrono::microseconds delay) : delay_(delay) {
    for (int number = 1; number <= devices; ++number) {
      const int fd = OrExit(open("/dev/net/tun", O_RDWR | O_NONBLOCK), "/dev/net/tun");
      ifreq request{};
      ("node-" + std::to_string(number)).copy(request.ifr_name, IFNAMSIZ - 1);
      request.ifr_flags = IFF_TUN | IFF_NO_PI;
      OrExit(ioctl(fd, TUNSETIFF, &request), "TUNSETIFF");
      devices_.push_back({.fd = fd, .events = POLLIN, .revents = 0});
    }
  }

  [[noreturn]] void Run() {
    for (;;) {
      Wait();
      for (const pollfd& device : devices_) {
        if (device.revents != 0) ReadPackets(device.fd);
      }
      for (; !packets_.empty() && packets_.front().due_at <= Clock::now(); packets_.pop_front()) {
        const Packet& packet = packets_.front();
        // A device that is down drops the packet.
        std::ignore = write(packet.fd, packet.bytes.data(), packet.bytes.size());
      }
    }
  }

 private:
  struct Packet {
    Clock::time_point due_at;
    int fd = -1;
    std::string bytes;
  };

  void Wait() {
    timespec timeout{};
    if (!packets_.empty()) {
      const std::chrono::nanoseconds left = packets_.front().due_at - Clock::now();
      timeout.tv_nsec = std::clamp<long>(left.count(), 0, 999'999'999);
    }
    OrExit(ppoll(devices_.data(), devices_.size(), packets_.empty() ? nullptr : &timeout, nullptr),
           "ppoll");
  }

  void ReadPackets(int fd) {
    for (;;) {
      const ssize_t size = read(fd, buffer_.data(), buffer_.size());
      if (size < 0 && errno == EAGAIN) return;
      if (OrExit(size, "read") < kIpv4HeaderBytes || buffer_[0] >> 4 != 4) continue;
      const size_t number = static_cast<unsigned char>(buffer_[kIpv4HeaderBytes - 1]);
      if (number < 1 || number > devices_.size()) continue;
      packets_.push_back({Clock::now() + delay_, devices_[number - 1].fd,
                          std::string(buffer_.data(), static_cast<size_t>(size))});
    }
  }

  std::chrono::microseconds delay_;
  std::vector<pollfd> devices_;
  std::deque<Packet> packets_;  // the senders' TCP windows bound it
  std::array<char, 65536> buffer_{};
};

}  // namespace
}  // namespace seshat::bench

int main(int argc, char** argv) {
  if (argc != 3 || std::atoi(argv[1]) < 1 || std::atoi(argv[2]) < 1) {
    std::fputs("usage: delay_line DEVICES MICROSECONDS\n", stderr);
    return 1;
  }
  prctl(PR_SET_TIMERSLACK, 1000);  // nanoseconds; the default adds 50 us to each delay
  seshat::bench::DelayLine line(std::atoi(argv[1]), std::chrono::microseconds(std::atoi(argv[2])));
  std::puts("ready");
  std::fflush(stdout);
  line.Run();
}
