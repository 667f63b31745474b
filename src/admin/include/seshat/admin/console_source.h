// What the web console shows besides /status. The node implements it.
#pragma once

#include <optional>
#include <string>

#include "seshat/admin/admin_client.h"

namespace seshat {

// The lists that name keys or clients.
enum class ConsoleList { kSlowLog, kClients };

struct ConsoleLogin {
  std::string user = {};
  std::string password = {};
};

struct ConsoleCaller {
  std::string address = {};  // "host:port"
  // It connects from loopback, to a loopback name, and not through a proxy.
  bool is_local = false;
  std::optional<ConsoleLogin> login = {};
};

// Threads: thread-safe.
class ConsoleSource {
 public:
  virtual ~ConsoleSource() = default;

  // JSON with the samples for the plots and the progress of a backup. Answers from memory.
  virtual std::string GetActivity() const = 0;
  // Runs the list's command as the caller's user. Blocks for some seconds at most.
  virtual AdminResponse GetList(ConsoleList list, const ConsoleCaller& caller) = 0;
};

}  // namespace seshat
