// What the web console shows besides /status. The node implements it.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/admin/admin_response.h"

namespace seshat {

// The lists that name keys, clients or users.
enum class ConsoleList {
  kLogin,  // lists nothing, and only checks the password
  kSlowLog,
  kClusterSlowLog,
  kClients,
  kAudit,
  kBusiest,
  kLargest,
  kKeys,
  kKey
};

// Gives a parameter of the request, decoded.
using ConsoleQuery = std::function<std::optional<std::string>(std::string_view name)>;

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
  // JSON with the resources of all nodes, and with their events other than audit events. These two
  // need no quorum, and block for a second at most.
  virtual std::string GetNodes() = 0;
  virtual std::string GetEvents() = 0;
  // Reads the list with the rights of the caller's user. Blocks for some seconds at most.
  virtual AdminResponse GetList(ConsoleList list, const ConsoleCaller& caller,
                                const ConsoleQuery& query) = 0;
};

}  // namespace seshat
