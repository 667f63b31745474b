#include "seshat/net/local_user.h"

#include <fmt/format.h>
#include <linux/inet_diag.h>
#include <linux/netlink.h>
#include <linux/sock_diag.h>
#include <netinet/in.h>
#include <sys/socket.h>
#include <unistd.h>

#include <absl/cleanup/cleanup.h>
#include <algorithm>
#include <array>
#include <asio/ip/address.hpp>
#include <cerrno>
#include <cstring>
#include <string>
#include <system_error>
#include <vector>

#include "seshat/base/try.h"

namespace seshat {
namespace {

std::unexpected<Error> SocketListFailure(int number) {
  return MakeError(ErrorCode::kIo, "the kernel does not tell who is connected (sock_diag): " +
                                       std::generic_category().message(number));
}

asio::ip::address_v6 AsIpV6(const asio::ip::address& address) {
  return address.is_v6() ? address.to_v6()
                         : asio::ip::make_address_v6(asio::ip::v4_mapped, address.to_v4());
}

// Text that is no address gives the unspecified one.
asio::ip::address_v6 AddressOf(const HostPort& end) {
  asio::error_code ignored;
  const asio::ip::address address = asio::ip::make_address(end.host, ignored);
  return address.is_unspecified() ? asio::ip::address_v6() : AsIpV6(address);
}

asio::ip::address_v6 AddressOf(const inet_diag_msg& socket, const __be32* words) {
  if (socket.idiag_family == AF_INET) return AsIpV6(asio::ip::address_v4(ntohl(words[0])));
  asio::ip::address_v6::bytes_type bytes;
  std::memcpy(bytes.data(), words, bytes.size());
  return asio::ip::address_v6(bytes);
}

// A socket that its process has closed has no inode, and the kernel reports root as its owner.
Status AddOwners(std::uint8_t family, const HostPort& from, const HostPort& to,
                 std::vector<uid_t>& owners) {
  const asio::ip::address_v6 source = AddressOf(from);
  const asio::ip::address_v6 destination = AddressOf(to);
  inet_diag_sockid ports{};
  ports.idiag_sport = htons(static_cast<std::uint16_t>(from.port));
  ports.idiag_dport = htons(static_cast<std::uint16_t>(to.port));
  const int kernel = ::socket(AF_NETLINK, SOCK_DGRAM | SOCK_CLOEXEC, NETLINK_SOCK_DIAG);
  if (kernel < 0) return SocketListFailure(errno);
  const absl::Cleanup close_socket = [kernel] { ::close(kernel); };
  struct {
    nlmsghdr header;
    inet_diag_req_v2 query;
  } request{};
  request.header.nlmsg_len = sizeof request;
  request.header.nlmsg_type = SOCK_DIAG_BY_FAMILY;
  request.header.nlmsg_flags = NLM_F_REQUEST | NLM_F_DUMP;
  request.query.sdiag_family = family;
  request.query.sdiag_protocol = IPPROTO_TCP;
  request.query.idiag_states = ~0U;
  request.query.id = ports;
  if (::send(kernel, &request, sizeof request, 0) < 0) return SocketListFailure(errno);

  alignas(nlmsghdr) std::array<char, 8192> buffer;
  for (;;) {
    const ssize_t size = ::recv(kernel, buffer.data(), buffer.size(), 0);
    if (size < 0) return SocketListFailure(errno);
    for (std::size_t at = 0; at + sizeof(nlmsghdr) <= static_cast<std::size_t>(size);) {
      const auto& header = reinterpret_cast<const nlmsghdr&>(buffer[at]);
      const char* const body = buffer.data() + at + sizeof header;
      if (header.nlmsg_type == NLMSG_DONE || header.nlmsg_type == NLMSG_ERROR) {
        const int error = -*reinterpret_cast<const int*>(body);
        if (error != 0) return SocketListFailure(error);
        return {};
      }
      const auto& socket = *reinterpret_cast<const inet_diag_msg*>(body);
      if (socket.idiag_inode != 0 && socket.id.idiag_sport == ports.idiag_sport &&
          socket.id.idiag_dport == ports.idiag_dport &&
          AddressOf(socket, socket.id.idiag_src) == source &&
          (destination.is_unspecified() || AddressOf(socket, socket.id.idiag_dst) == destination)) {
        owners.push_back(socket.idiag_uid);
      }
      at += NLMSG_ALIGN(header.nlmsg_len);
    }
  }
}

}  // namespace

Status CheckSameUser(std::string_view remote, const HostPort& local) {
  const HostPort from = SplitHostPort(remote);
  std::vector<uid_t> owners;
  if (AddressOf(from).is_v4_mapped()) SESHAT_TRY(AddOwners(AF_INET, from, local, owners));
  // An IPv6 socket can have an IPv4 address too.
  if (owners.empty()) SESHAT_TRY(AddOwners(AF_INET6, from, local, owners));
  if (owners.empty()) {
    return MakeError(ErrorCode::kUnavailable,
                     fmt::format("no process of this machine has the connection of {}", remote));
  }
  const auto owner =
      std::ranges::find_if(owners, [](uid_t user) { return user != 0 && user != ::geteuid(); });
  if (owner == owners.end()) return {};
  return MakeError(
      ErrorCode::kPermissionDenied,
      fmt::format("user {} is neither root nor the node's own user, {}", *owner, ::geteuid()));
}

}  // namespace seshat
