// ServerLink: one blocking connection to a server of the Redis protocol.
#pragma once

#include <chrono>
#include <cstddef>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "command_list.h"
#include "seshat/base/time.h"
#include "seshat/import/redis_endpoint.h"
#include "seshat/net/blocking_connection.h"
#include "seshat/resp/reply.h"
#include "seshat/resp/reply_decoder.h"

namespace seshat {

// A server that is silent for this long while it owes bytes is taken as lost. It is Redis's default
// repl-timeout, and twice Seshat's default request timeout.
inline constexpr std::chrono::seconds kServerSilenceMax{60};

// Every call throws ImportFailure, after which replies may be outstanding: discard the link.
// Threads: owned by its user.
class ServerLink {
 public:
  // Connects and logs in.
  explicit ServerLink(const RedisEndpoint& endpoint);

  const std::string& name() const { return name_; }

  // One reply for each command. Errors are replies, except those that say to try again later.
  std::vector<Reply> Ask(const CommandList& commands);
  Reply Try(std::initializer_list<std::string_view> words);
  // These throw for every error.
  std::vector<Reply> Call(const CommandList& commands);
  Reply Call(std::initializer_list<std::string_view> words);
  void Check(const Reply& reply, const CommandList& commands, std::size_t index) const;

  // For a replication stream, which has no replies.
  void Send(std::string_view bytes);
  // 0: nothing came within `wait`.
  std::size_t Read(std::span<char> buffer, Duration wait);

 private:
  void LogIn(const RedisEndpoint& endpoint);
  Reply Receive();
  [[noreturn]] void FailAsBroken(std::string_view reason) const;

  const std::string name_;
  BlockingConnection connection_;
  RespDecoder decoder_;
  std::string buffer_;
  bool may_need_tls_ = false;  // it is plain text, and the server has sent nothing yet
};

// Whether an error reply says that the command may succeed later.
bool IsTemporaryError(std::string_view error);

// The value after `name` in an array of names and values. Null if it is not there.
const Reply& FieldOf(const Reply& pairs, std::string_view name);
// An element of an array. Null if it is not there.
const Reply& ItemOf(const Reply& array, std::size_t index);
// The value in a line "name:value" of INFO. Empty if it is not there.
std::string InfoField(const Reply& info, std::string_view name);

}  // namespace seshat
