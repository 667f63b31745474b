// ServerClient: a connection to a server or a cluster that is made again when it breaks.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "command_list.h"
#include "import_report.h"
#include "server_link.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user.
class ServerClient {
 public:
  // Connects to the first of `nodes` that answers.
  ServerClient(std::vector<RedisEndpoint> nodes, ImportReport& report);

  // From now on, repeats requests for up to `patience` after a temporary failure, on any node that
  // the cluster lists.
  void FailOver(Duration patience);
  void GiveUpAtOnce() { patience_ = Duration(0); }

  // Runs `attempt` until it ends without a temporary failure.
  void Retry(const std::function<void(ServerLink&)>& attempt);

  // As those of ServerLink. Pre: the commands can be repeated.
  std::vector<Reply> Ask(std::uint64_t database, const CommandList& commands);
  std::vector<Reply> Call(std::uint64_t database, const CommandList& commands);
  Reply Try(std::uint64_t database, std::initializer_list<std::string_view> words);
  Reply Call(std::uint64_t database, std::initializer_list<std::string_view> words);
  std::vector<Reply> CallForEach(std::uint64_t database, std::string_view command,
                                 const CommandWords& names);

  // The number of keys in each database that has any.
  std::map<std::uint64_t, std::uint64_t> KeyCounts();
  // With SCAN, so a key that comes or goes meanwhile may be missed.
  void ScanKeys(const std::function<void(std::uint64_t, const std::vector<std::string>&)>& on_page);
  // Code by name.
  std::map<std::string, std::string> Libraries();

 private:
  void Connect();

  std::vector<RedisEndpoint> nodes_;
  ImportReport& report_;
  std::size_t next_node_ = 0;
  std::optional<ServerLink> link_;
  Duration patience_{0};
};

}  // namespace seshat
