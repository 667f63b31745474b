#include "service_notifier.h"

#include <fmt/format.h>
#include <sys/time.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstddef>
#include <cstdlib>
#include <string>
#include <system_error>

#include "seshat/base/byte_text.h"
#include "seshat/telemetry/log.h"

namespace seshat {
namespace {

// systemd drops a datagram above 4 KiB, and an escaped byte takes four.
constexpr std::size_t kNotifyStatusBytesMax = 900;

// A line break would start another assignment, and systemd ignores a status that is not UTF-8.
std::string EscapeNotifyStatus(std::string_view status) {
  return EscapeToAscii(status.substr(0, kNotifyStatusBytesMax), "");
}

void LogNotifyFailure(std::string_view why) {
  Log(LogLevel::kWarn, "node", "cannot notify the service manager", {{"why", why}});
}

}  // namespace

ServiceNotifier::ServiceNotifier() {
  const char* const variable = std::getenv("NOTIFY_SOCKET");
  const std::string_view path = variable == nullptr ? "" : variable;
  if (path.empty()) return;
  if ((path.front() != '/' && path.front() != '@') || path.size() >= sizeof address_.sun_path) {
    LogNotifyFailure("NOTIFY_SOCKET is not the address of a Unix socket");
    return;
  }
  address_.sun_family = AF_UNIX;
  path.copy(address_.sun_path, path.size());
  if (path.front() == '@') address_.sun_path[0] = '\0';  // the abstract namespace
  address_bytes_ = static_cast<socklen_t>(offsetof(sockaddr_un, sun_path) + path.size());
  socket_ = ::socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);
  if (socket_ < 0) {
    LogNotifyFailure(std::generic_category().message(errno));
    return;
  }
  // A receiver that does not read must not keep the caller from handling signals.
  const timeval timeout{.tv_sec = 1, .tv_usec = 0};
  ::setsockopt(socket_, SOL_SOCKET, SO_SNDTIMEO, &timeout, sizeof timeout);
}

ServiceNotifier::~ServiceNotifier() {
  if (IsEnabled()) ::close(socket_);
}

void ServiceNotifier::Status(std::string_view status) const {
  Send("", status);
}

void ServiceNotifier::Starting(std::string_view status) const {
  Send("EXTEND_TIMEOUT_USEC=30000000\n", status);
}

void ServiceNotifier::Ready(std::string_view status) const {
  Send("READY=1\n", status);
}

void ServiceNotifier::Reloading() const {
  // steady_clock is CLOCK_MONOTONIC, by which Type=notify-reload matches this to its signal.
  const auto now = std::chrono::duration_cast<std::chrono::microseconds>(
      std::chrono::steady_clock::now().time_since_epoch());
  Send(fmt::format("RELOADING=1\nMONOTONIC_USEC={}\n", now.count()), "reloading");
}

void ServiceNotifier::Stopping(std::string_view status) const {
  Send("STOPPING=1\n", status);
}

void ServiceNotifier::Send(std::string_view assignments, std::string_view status) const {
  if (!IsEnabled()) return;
  const std::string message = fmt::format("{}STATUS={}\n", assignments, EscapeNotifyStatus(status));
  if (::sendto(socket_, message.data(), message.size(), MSG_NOSIGNAL,
               reinterpret_cast<const sockaddr*>(&address_), address_bytes_) < 0) {
    LogNotifyFailure(std::generic_category().message(errno));
  }
}

}  // namespace seshat
