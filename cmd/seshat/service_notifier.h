// Reports the state of this process to systemd, for a unit of Type=notify.
// Source: sd_notify(3). The protocol is one datagram of text, so libsystemd is not linked.
#pragma once

#include <sys/socket.h>
#include <sys/un.h>

#include <string_view>

namespace seshat {

// Does nothing unless NOTIFY_SOCKET is set. A message that cannot be sent is logged and dropped.
// Threads: thread-safe.
class ServiceNotifier {
 public:
  ServiceNotifier();
  ~ServiceNotifier();
  ServiceNotifier(const ServiceNotifier&) = delete;
  ServiceNotifier& operator=(const ServiceNotifier&) = delete;

  bool IsEnabled() const { return socket_ >= 0; }

  // `status` is the line that `systemctl status` shows. It may contain any bytes.
  void Status(std::string_view status) const;
  // Also keeps the start from timing out for another 30 s.
  void Starting(std::string_view status) const;
  // Ends the start, or a reload.
  void Ready(std::string_view status) const;
  void Reloading() const;
  void Stopping(std::string_view status) const;

 private:
  void Send(std::string_view assignments, std::string_view status) const;

  int socket_ = -1;
  sockaddr_un address_ = {};
  socklen_t address_bytes_ = 0;
};

}  // namespace seshat
