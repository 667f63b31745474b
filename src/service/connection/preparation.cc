#include "connection/preparation.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "connection/redirection.h"
#include "seshat/base/ascii_case.h"
#include "seshat/cross_shard/scattered_reads.h"

namespace seshat {
namespace {

// Long enough to give up on one replica. A shard that is down must not stop these commands.
constexpr Duration kPreparationMax = std::chrono::seconds(3);
constexpr Duration kPreparationPauseMin = std::chrono::milliseconds(1);
constexpr Duration kPreparationPauseMax = std::chrono::milliseconds(100);

Interest InterestOf(const Session& session, const CommandSpec& spec, Arguments arguments) {
  if (spec.node.listens_to != nullptr) return spec.node.listens_to(session, arguments);
  Interest interest = Interest::kReplies;
  if (!spec.node.runs_queue) return interest;
  for (const QueuedCommand& queued : session.multi.commands()) {
    interest = std::max(interest, InterestOf(session, *queued.spec, queued.arguments.view()));
  }
  return interest;
}

// A follower applies a write after it was acknowledged. Who begins to listen in between would hear
// of a change that is older than its command.
bool HaveReplicasCaughtUp(Session& session, const RoutingTable& table, bool is_first_look) {
  auto& behind = session.replicas_behind;
  if (is_first_look || behind == nullptr) {
    behind = std::make_shared<std::atomic<std::size_t>>(0);
    for (const ShardRoute& shard : table.shards()) {
      if (!HasCurrentReplica(shard, session.node->env.options.node)) continue;
      ++*behind;
      session.node->routing->router.CatchUp(shard.id,
                                            [count = behind](const Status&) { --*count; });
    }
  }
  return *behind == 0;
}

}  // namespace

bool IsPrepared(Session& session, IoLane& lane, const RoutingTable& table, const CommandSpec& spec,
                Arguments arguments, bool is_next) {
  const std::optional<MonotonicTime> held_since = std::exchange(session.held_since, std::nullopt);
  if (table.shards().size() <= 1) return true;
  if (spec.serve == nullptr && !spec.node.runs_queue && !session.WantsRedirection() &&
      !session.SeesOwnSlots()) {
    return true;
  }

  Subsystems& node = *session.node;
  const MonotonicTime now = node.env.Now();
  const MonotonicTime since = held_since.value_or(now);
  bool is_prepared = true;
  if (const Interest interest = InterestOf(session, spec, arguments);
      interest != Interest::kReplies) {
    is_prepared = is_next && node.feeds.PrepareFor(interest);
    if (is_next && interest == Interest::kKeys) {
      is_prepared &= HaveReplicasCaughtUp(session, table, !held_since);
    }
  } else if (spec.node.needs_survey != nullptr && spec.node.needs_survey(arguments)) {
    is_prepared = is_next && node.routing->leaders.IsSurveyedSince(since);
  } else if (ReadsOwnSlots(session, table, spec)) {
    // The client may just have learned from another node that a master has failed.
    is_prepared =
        ContinuesScan(spec, arguments) || (is_next && node.routing->leaders.IsSurveyedSince(since));
  } else if (RedirectsBySurvey(session, table, spec, arguments)) {
    is_prepared = node.routing->leaders.IsRecentlySurveyed();
  }
  if (is_prepared || now - since >= kPreparationMax) return true;
  if (!is_next) return false;
  // SUBSCRIBE also waits for its announcement, and a silent node would delay one after the other.
  if (!held_since && spec.node.listens_to != nullptr && Has(spec.flags, CommandFlag::kPubSub)) {
    node.routing->subscribers.Announce([] {});
  }
  session.held_since = since;
  lane.PushAt(now + std::clamp((now - since) / 4, kPreparationPauseMin, kPreparationPauseMax),
              session.inbox->Later(ClientOrder::kGoOn));
  return false;
}

}  // namespace seshat
