#include "server_link.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "import_failure.h"
#include "seshat/base/setting_text.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

constexpr std::chrono::seconds kConnectTimeout{5};

BlockingConnection DialEndpoint(const RedisEndpoint& endpoint) {
  const auto dial = [&](const std::string& tls_name) {
    return BlockingConnection::Dial(endpoint.address.host, std::to_string(endpoint.address.port),
                                    endpoint.uses_tls ? endpoint.tls.get() : nullptr,
                                    kConnectTimeout, tls_name);
  };
  Result<BlockingConnection> connection = dial(endpoint.address.host);
  if (connection) return *std::move(connection);
  const bool is_of_tls = connection.error().code() == ErrorCode::kPermissionDenied;
  for (const std::string& name : endpoint.tls_names) {
    if (!is_of_tls || name == endpoint.address.host) continue;
    if (Result<BlockingConnection> by_name = dial(name)) return *std::move(by_name);
  }
  // A plain Redis takes the handshake for an unfinished command.
  const bool may_be_plain =
      endpoint.uses_tls && connection.error().code() == ErrorCode::kDeadlineExceeded;
  FailImport(ErrorCode::kUnavailable, "{}: {}{}{}", EscapedText(endpoint.Name()),
             is_of_tls ? "TLS handshake: " : "", EscapedText(connection.error().message()),
             may_be_plain ? " (for a port without TLS, use redis://)" : "");
}

// A likely cause of a refused login. Empty: there is none.
std::string_view LoginHint(const RedisEndpoint& endpoint) {
  if (endpoint.password.empty()) {
    return "The URL has a user and no password. A password follows a colon: redis://:PASSWORD@HOST";
  }
  if (TrimBlanks(endpoint.password) == endpoint.password) return "";
  return "The password begins or ends with white space.";
}

const Reply& NullReply() {
  static const Reply null;
  return null;
}

}  // namespace

ServerLink::ServerLink(const RedisEndpoint& endpoint)
    : name_(endpoint.Name()),
      connection_(DialEndpoint(endpoint)),
      buffer_(std::size_t{64} << 10, '\0'),
      may_need_tls_(!endpoint.uses_tls) {
  if (!endpoint.user.empty() || !endpoint.password.empty()) LogIn(endpoint);
  const Reply named = Try({"CLIENT", "SETNAME", "seshat-import"});
  if (named.text.starts_with("NOAUTH")) {
    FailImport(ErrorCode::kPermissionDenied, "{} needs a password", name_);
  }
  // Otherwise a node in cluster mode shows only the keys of its own slots. Redis refuses it.
  Try({"CLIENT", "REDIRECT", "OFF"});
}

void ServerLink::LogIn(const RedisEndpoint& endpoint) {
  CommandList login;
  endpoint.user.empty() ? login.Add({"AUTH", endpoint.password})
                        : login.Add({"AUTH", endpoint.user, endpoint.password});
  Reply reply = std::move(Ask(login)[0]);
  if (const std::string_view hint = LoginHint(endpoint);
      reply.text.starts_with("WRONGPASS") && !hint.empty()) {
    FailImport(ErrorCode::kIo, "{} refused AUTH: {}\n{}", name_, EscapedText(reply.text), hint);
  }
  Check(reply, login, 0);
}

void ServerLink::FailAsBroken(std::string_view reason) const {
  FailImport(ErrorCode::kUnavailable, "{}: {}{}", name_, reason,
             may_need_tls_ ? " (for a TLS port, use rediss://)" : "");
}

// No server stops reading for the replies that our requests leave unread meanwhile.
void ServerLink::Send(std::string_view bytes) {
  if (const Status sent = connection_.Send(bytes, kServerSilenceMax); !sent)
    FailAsBroken(sent.error().message());
}

std::size_t ServerLink::Read(std::span<char> buffer, Duration wait) {
  const Result<std::size_t> bytes = connection_.Receive(buffer, wait);
  if (!bytes && bytes.error().code() == ErrorCode::kDeadlineExceeded) return 0;
  if (!bytes) FailAsBroken(bytes.error().message());
  if (*bytes == 0) FailAsBroken("the server closed the connection");
  may_need_tls_ = false;
  return *bytes;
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
