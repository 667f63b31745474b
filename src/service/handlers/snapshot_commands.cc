// SAVE, BGSAVE and LASTSAVE. Source: Redis 7.0.15, rdb.c.
#include "handlers/node_reports.h"

#include <chrono>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

std::int64_t WholeSeconds(Duration span) {
  return std::chrono::duration_cast<std::chrono::seconds>(span).count();
}

Reply NoSnapshots() {
  return Reply::Error("ERR this node takes no snapshots");
}

Reply AlreadySaving() {
  return Reply::Error("ERR Background save already in progress");
}

}  // namespace

SnapshotPicture TakeSnapshotPicture(const Subsystems& node) {
  SnapshotPicture picture;
  for (const auto& [group, replica] : node.routing->router.Replicas()) {
    picture.entries_since_last += replica.group->GetStatus().entries_since_snapshot;
  }
  picture.last_kept_at_s = node.env.started_at_wall.value / 1000;
  if (node.env.ports.snapshots == nullptr) return picture;
  const SnapshotKeeperStatus status = node.env.ports.snapshots->status();
  picture.is_taking = status.is_taking;
  picture.has_last_failed = status.has_last_failed;
  picture.taken = status.taken;
  if (status.last_kept_at.value != 0) picture.last_kept_at_s = status.last_kept_at.value / 1000;
  if (status.last_took) picture.last_took_s = WholeSeconds(*status.last_took);
  if (status.is_taking) {
    picture.taking_for_s = WholeSeconds(node.env.Now() - status.taking_since);
  }
  return picture;
}

Future<Reply> Save(const AsyncCall& call) {
  SnapshotKeeper* const snapshots = call.node->env.ports.snapshots;
  if (snapshots == nullptr) co_return NoSnapshots();
  if (snapshots->status().is_taking) co_return AlreadySaving();
  const Future<Status> taken;
  snapshots->TakeNow(call.calls.lane().Bind(PromiseOf(taken)));
  const Status kept = co_await taken;
  co_return kept ? Reply::Ok() : Reply::Error("ERR " + kept.error().message());
}

// As in Redis, SCHEDULE makes a difference only where something else is in the way, which does not
// happen here.
Reply BgSave(Session& session, Arguments arguments) {
  if (arguments.size() > 2 ||
      (arguments.size() == 2 && !EqualsIgnoringCase(arguments[1], "schedule")))
    return SyntaxError();
  SnapshotKeeper* const snapshots = session.node->env.ports.snapshots;
  if (snapshots == nullptr) return NoSnapshots();
  // What becomes of it is in the log and in INFO.
  if (!snapshots->TakeNow([](const Status&) {})) return AlreadySaving();
  return Reply::Simple("Background saving started");
}

Reply LastSave(Session& session, Arguments /*arguments*/) {
  if (session.node->env.ports.snapshots == nullptr) return NoSnapshots();
  return Reply::Integer(TakeSnapshotPicture(*session.node).last_kept_at_s);
}

}  // namespace seshat
