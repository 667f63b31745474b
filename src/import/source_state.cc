#include "source_state.h"

#include <algorithm>
#include <cstddef>
#include <string_view>

#include "import_failure.h"
#include "seshat/base/integer_text.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

constexpr int kChainLengthMax = 16;

std::uint64_t InfoNumber(const Reply& info, std::string_view name) {
  const std::int64_t number = ParseInteger(InfoField(info, name)).value_or(0);
  return static_cast<std::uint64_t>(std::max<std::int64_t>(number, 0));
}

// `line`: "ip=10.0.0.1,port=6379,state=online".
std::string ReplicaField(const std::string& line, std::string_view label) {
  const std::size_t found = line.find(label);
  if (found == std::string::npos) return "";
  const std::size_t begin = found + label.size();
  return line.substr(begin, line.find(',', begin) - begin);
}

// From lines such as "db0:keys=2,expires=0".
std::map<std::uint64_t, std::uint64_t> KeyCountsOfInfo(const std::string& info) {
  std::map<std::uint64_t, std::uint64_t> counts;
  for (std::size_t at = info.find("\ndb"); at != std::string::npos; at = info.find("\ndb", at)) {
    at += 3;
    const std::string line = info.substr(at, info.find('\r', at) - at);
    const auto database = ParseInteger(line.substr(0, line.find(':')));
    const auto count = ParseInteger(ReplicaField(line, ":keys="));
    if (database && count > 0) counts.emplace(*database, *count);
  }
  return counts;
}

SourceState StateOfInfo(const Reply& info) {
  const std::string failover = InfoField(info, "master_failover_state");
  const std::string changes = InfoField(info, "rdb_changes_since_last_save");
  const std::string version = InfoField(info, "redis_version");
  SourceState state{
      .end = {InfoField(info, "master_replid"), InfoNumber(info, "master_repl_offset")},
      .inherited_offset = std::max<std::uint64_t>(InfoNumber(info, "second_repl_offset"), 1) - 1,
      .is_replica = InfoField(info, "role") == "slave",
      .is_detached = InfoField(info, "master_link_status") == "down",
      .is_failing_over = !failover.empty() && failover != "no-failover",
      .is_shutting_down = !InfoField(info, "shutdown_in_milliseconds").empty(),
      .needs_replicas = !InfoField(info, "min_slaves_good_slaves").empty(),
      .may_have_xdelex = ParseInteger(version.substr(0, version.find('.'))).value_or(8) >= 8,
      .write_count = changes.empty() ? InfoField(info, "master_repl_offset")
                                     : changes + " " + InfoField(info, "evicted_keys"),
      .last_save = InfoField(info, "rdb_last_save_time") + " " + InfoField(info, "rdb_saves"),
      .key_counts = KeyCountsOfInfo(info.text)};
  if (InfoNumber(info, "second_repl_offset") > 0)
    state.inherited_id = InfoField(info, "master_replid2");
  for (int i = 0;; ++i) {
    const std::string line = InfoField(info, fmt::format("slave{}", i));
    if (line.empty()) return state;
    const std::string port = ReplicaField(line, "port=");
    if (port == "0") ++state.importer_count;
    if (port != "0") state.replicas.insert(ReplicaField(line, "ip=") + ":" + port);
  }
}

}  // namespace

SourceState ReadSourceState(ServerLink& link) {
  return StateOfInfo(link.Call({"INFO"}));
}

std::optional<SourceState> ReadStateWithWriteCount(const RedisEndpoint& server) {
  const Reply info = ServerLink(server).Try({"INFO"});
  // Seshat counts log entries, and a replica counts the expired keys that its primary deletes.
  if (InfoField(info, "rdb_changes_since_last_save").empty() ||
      !InfoField(info, "seshat_version").empty() || InfoField(info, "role") == "slave") {
    return std::nullopt;
  }
  return StateOfInfo(info);
}

std::optional<RedisEndpoint> FindOrigin(const RedisEndpoint& server) {
  RedisEndpoint endpoint = server;
  Reply info = ServerLink(endpoint).Call({"INFO", "replication"});
  const std::string stream = StateOfInfo(info).end.replication_id;
  for (int length = 0; length < kChainLengthMax; ++length) {
    const SourceState state = StateOfInfo(info);
    // Seen from here, the address that a replica uses may be another server's.
    if (state.end.replication_id != stream) break;
    if (!state.is_replica) return endpoint;
    const std::string replica = endpoint.Name();
    endpoint.address.host = InfoField(info, "master_host");
    endpoint.address.port = ParseInteger(InfoField(info, "master_port")).value_or(0);
    if (state.is_detached) {
      FailImport(ErrorCode::kUnavailable,
                 "{} is a replica that has lost its primary {}, so it may lack writes; name the "
                 "current primary, or promote this replica",
                 EscapedText(replica), EscapedText(endpoint.Name()));
    }
    try {
      info = ServerLink(endpoint).Call({"INFO", "replication"});
    } catch (const ImportFailure&) {
      break;
    }
  }
  return std::nullopt;
}

}  // namespace seshat
