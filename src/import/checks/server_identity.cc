#include "checks/server_identity.h"

#include <algorithm>
#include <set>
#include <string>

#include "import_failure.h"

namespace seshat {
namespace {

struct ServerIdentity {
  std::string name = {};
  std::string run_id = {};
  bool is_seshat = false;
  std::set<std::string> group_ids = {};  // of its replication stream and its cluster
};

ServerIdentity ReadServerIdentity(ServerLink& link) {
  const Reply info = link.Try({"INFO", "server"});
  ServerIdentity identity{.name = link.name(),
                          .run_id = InfoField(info, "run_id"),
                          .is_seshat = !InfoField(info, "seshat_version").empty()};
  const auto add = [&](const std::string& id) {
    if (id.find_first_not_of('0') != std::string::npos) identity.group_ids.insert(id);
  };
  if (identity.is_seshat) {
    add(InfoField(info, "seshat_cluster_id"));
  } else if (!info.IsError()) {
    add(InfoField(link.Try({"INFO", "replication"}), "master_replid"));
    if (!info.text.contains("_mode:cluster")) return identity;
    const Reply ranges = link.Try({"CLUSTER", "SLOTS"});
    for (const Reply& range : ranges.items) add(ItemOf(ItemOf(range, 2), 2).text);
  }
  return identity;
}

ServerIdentity ReadTargetIdentity(ServerClient& target) {
  ServerIdentity identity;
  target.Retry([&](ServerLink& link) { identity = ReadServerIdentity(link); });
  return identity;
}

bool AreKnownToShareData(const ServerIdentity& a, const ServerIdentity& b) {
  return (!a.run_id.empty() && a.run_id == b.run_id) ||
         std::ranges::any_of(a.group_ids, [&](const auto& id) { return b.group_ids.contains(id); });
}

bool AreKnownToBeUnrelated(const ServerIdentity& a, const ServerIdentity& b) {
  if (a.run_id.empty() || b.run_id.empty() || AreKnownToShareData(a, b)) return false;
  return a.is_seshat != b.is_seshat || (!a.group_ids.empty() && !b.group_ids.empty());
}

[[noreturn]] void FailAsOwnSource(const std::string& source) {
  FailImport(ErrorCode::kFailedPrecondition,
             "the source {} is the target itself, or shares its data as a replica, a primary or a "
             "node of the same cluster; check both addresses",
             source);
}

}  // namespace

void RequireSeparateSource(ServerClient& target, ServerLink& source) {
  const ServerIdentity of_source = ReadServerIdentity(source);
  if (AreKnownToShareData(of_source, ReadTargetIdentity(target))) FailAsOwnSource(source.name());
}

void RequireSourceWithoutCheckpoint(const ImportTarget& target, const RedisEndpoint& source) {
  ServerLink link(source);
  if (InfoField(link.Try({"INFO", "server"}), "seshat_version").empty() &&
      InfoField(link.Try({"INFO", "cluster"}), "cluster_enabled") == "1") {
    return;  // the key may be another node's
  }
  if (link.Try({"GET", kCheckpointKey}).text == EncodeCheckpoint(target.checkpoint().value())) {
    FailAsOwnSource(link.name());
  }
}

void RequireOneTarget(ServerClient& target, const std::vector<RedisEndpoint>& nodes) {
  if (nodes.size() == 1) return;
  const ServerIdentity connected = ReadTargetIdentity(target);
  for (const RedisEndpoint& node : nodes) {
    if (node.Name() == connected.name) continue;
    try {
      ServerLink link(node);
      if (!AreKnownToBeUnrelated(connected, ReadServerIdentity(link))) continue;
    } catch (const ImportFailure&) {
      continue;
    }
    FailImport(ErrorCode::kFailedPrecondition,
               "{} and {} are not nodes of one cluster; each --to must name the same target",
               connected.name, node.Name());
  }
}

}  // namespace seshat
