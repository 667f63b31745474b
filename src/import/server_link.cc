#include "server_link.h"

#include <netdb.h>
#include <poll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <memory>
#include <optional>
#include <system_error>
#include <utility>

#include "import_failure.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

constexpr std::chrono::seconds kConnectTimeout{5};

// False: `wait` has passed.
bool AwaitSocket(int descriptor, Connection::Wait what, Duration wait) {
  pollfd request{};
  request.fd = descriptor;
  request.events = what == Connection::Wait::kReadable ? POLLIN : POLLOUT;
  const auto wait_ms = std::chrono::ceil<std::chrono::milliseconds>(wait).count();
  return ::poll(&request, 1, static_cast<int>(wait_ms)) != 0;
}

// 0, or an errno.
int ConnectSocket(int descriptor, const addrinfo& address) {
  if (::connect(descriptor, address.ai_addr, address.ai_addrlen) == 0) return 0;
  if (errno != EINPROGRESS) return errno;
  if (!AwaitSocket(descriptor, Connection::Wait::kWritable, kConnectTimeout)) return ETIMEDOUT;
  int error = 0;
  socklen_t size = sizeof error;
  return ::getsockopt(descriptor, SOL_SOCKET, SO_ERROR, &error, &size) == 0 ? error : errno;
}

int DialEndpoint(const RedisEndpoint& endpoint) {
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* first = nullptr;
  const std::string port = std::to_string(endpoint.address.port);
  if (const int code = ::getaddrinfo(endpoint.address.host.c_str(), port.c_str(), &hints, &first)) {
    FailImport(ErrorCode::kUnavailable, "{}: {}", EscapedText(endpoint.Name()),
               ::gai_strerror(code));
  }
  const std::unique_ptr<addrinfo, void (*)(addrinfo*)> owned(first, ::freeaddrinfo);
  int error = 0;
  for (const addrinfo* address = first; address != nullptr; address = address->ai_next) {
    const int descriptor = ::socket(address->ai_family, SOCK_STREAM | SOCK_NONBLOCK, 0);
    error = descriptor < 0 ? errno : ConnectSocket(descriptor, *address);
    if (error == 0) return descriptor;
    if (descriptor >= 0) ::close(descriptor);
  }
  FailImport(ErrorCode::kUnavailable, "{}: {}", endpoint.Name(),
             std::system_category().message(error));
}

const Reply& NullReply() {
  static const Reply null;
  return null;
}

}  // namespace

ServerLink::ServerLink(const RedisEndpoint& endpoint)
    : name_(endpoint.Name()),
      connection_(DialEndpoint(endpoint)),
      buffer_(std::size_t{64} << 10, '\0') {
  if (endpoint.uses_tls) Secure(endpoint);
  if (!endpoint.user.empty()) {
    Call({"AUTH", endpoint.user, endpoint.password});
  } else if (!endpoint.password.empty()) {
    Call({"AUTH", endpoint.password});
  }
  const Reply named = Try({"CLIENT", "SETNAME", "seshat-import"});
  if (named.text.starts_with("NOAUTH")) {
    FailImport(ErrorCode::kPermissionDenied, "{} needs a password", name_);
  }
}

void ServerLink::Secure(const RedisEndpoint& endpoint) {
  connection_.ConnectTls(*endpoint.tls, endpoint.address.host);
  while (true) {
    const Result<bool> is_done = connection_.Handshake();
    if (!is_done) FailAsBroken("TLS handshake: " + is_done.error().message());
    if (*is_done) return;
    if (!AwaitSocket(connection_.descriptor(), connection_.read_wait(), kConnectTimeout)) {
      FailAsBroken("TLS handshake: timeout; does the server use TLS?");
    }
  }
}

void ServerLink::FailAsBroken(std::string_view reason) const {
  FailImport(ErrorCode::kUnavailable, "{}: {}", name_, reason);
}

// No server stops reading for the replies that our requests leave unread meanwhile.
void ServerLink::Send(std::string_view bytes) {
  while (!bytes.empty()) {
    const IoResult result = connection_.Write(bytes);
    if (result.error) FailAsBroken(result.error.message());
    bytes.remove_prefix(result.bytes);
    if (result.WouldBlock() &&
        !AwaitSocket(connection_.descriptor(), connection_.write_wait(), kServerSilenceMax)) {
      FailAsBroken("timeout");
    }
  }
}

std::size_t ServerLink::Read(std::span<char> buffer, Duration wait) {
  while (true) {
    const IoResult result = connection_.Read(buffer);
    if (result.error) FailAsBroken(result.error.message());
    if (result.bytes > 0) return result.bytes;
    if (!AwaitSocket(connection_.descriptor(), connection_.read_wait(), wait)) return 0;
  }
}

Reply ServerLink::Receive() {
  while (true) {
    if (std::optional<Reply> reply = ValueOrFail(decoder_.Next(), name_)) return *std::move(reply);
    const std::size_t count = Read(buffer_, kServerSilenceMax);
    if (count == 0) FailAsBroken("timeout");
    decoder_.Feed(std::string_view(buffer_).substr(0, count));
  }
}

std::vector<Reply> ServerLink::Ask(const CommandList& commands) {
  Send(commands.bytes());
  std::vector<Reply> replies;
  while (replies.size() < commands.size()) {
    const Reply& reply = replies.emplace_back(Receive());
    if (reply.IsError() && IsTemporaryError(reply.text)) FailAsBroken(EscapedText(reply.text));
  }
  return replies;
}

Reply ServerLink::Try(std::initializer_list<std::string_view> words) {
  CommandList commands;
  commands.Add(words);
  return std::move(Ask(commands)[0]);
}

std::vector<Reply> ServerLink::Call(const CommandList& commands) {
  std::vector<Reply> replies = Ask(commands);
  for (std::size_t i = 0; i < replies.size(); ++i) Check(replies[i], commands, i);
  return replies;
}

Reply ServerLink::Call(std::initializer_list<std::string_view> words) {
  CommandList commands;
  commands.Add(words);
  return std::move(Call(commands)[0]);
}

void ServerLink::Check(const Reply& reply, const CommandList& commands, std::size_t index) const {
  if (!reply.IsError()) return;
  // This error repeats the arguments, which may be a password.
  const bool is_unknown = reply.text.starts_with("ERR unknown command");
  FailImport(ErrorCode::kIo, "{} refused {}: {}", name_, commands.Describe(index),
             is_unknown ? "unknown command" : EscapedText(reply.text));
}

bool IsTemporaryError(std::string_view error) {
  constexpr std::string_view kCodes[] = {"BUSY",    "CLUSTERDOWN",  "LOADING",  "MASTERDOWN",
                                         "MISCONF", "NOMASTERLINK", "TRYAGAIN", "UNKNOWN"};
  return std::ranges::count(kCodes, error.substr(0, error.find(' '))) > 0 ||
         error.starts_with("OOM no room");
}

const Reply& FieldOf(const Reply& pairs, std::string_view name) {
  for (std::size_t i = 0; i + 1 < pairs.items.size(); i += 2) {
    if (pairs.items[i].text == name) return pairs.items[i + 1];
  }
  return NullReply();
}

const Reply& ItemOf(const Reply& array, std::size_t index) {
  return index < array.items.size() ? array.items[index] : NullReply();
}

std::string InfoField(const Reply& info, std::string_view name) {
  const std::string label = fmt::format("\n{}:", name);
  const std::size_t found = info.text.find(label);
  if (found == std::string::npos) return "";
  const std::size_t begin = found + label.size();
  return info.text.substr(begin, info.text.find('\r', begin) - begin);
}

}  // namespace seshat
