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
#include "events/event_feeds.h"
#include "handlers/info_report.h"
#include "routing/node_survey.h"
#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

// Long enough to give up on one replica. A shard that is down must not stop these commands.
constexpr Duration kPreparationMax = std::chrono::seconds(3);
constexpr Duration kPreparationPauseMin = std::chrono::milliseconds(1);

Interest InterestOf(const ServiceContext& context, std::string_view name, Arguments arguments) {
  if (name == "subscribe" || name == "psubscribe" || name == "ssubscribe") {
    return context.settings.keyspace_events.load() != 0 ? Interest::kKeys : Interest::kMessages;
  }
  if (name == "client|tracking" && EqualsIgnoringCase(arguments[2], "on")) return Interest::kKeys;
  if (name != "config|set" || context.subscriptions.empty()) return Interest::kReplies;
  for (std::size_t i = 2; i < arguments.size(); i += 2) {
    if (EqualsIgnoringCase(arguments[i], "notify-keyspace-events")) return Interest::kKeys;
  }
  return Interest::kReplies;
}

Interest InterestOfQueued(const Session& session) {
  Interest interest = Interest::kReplies;
  for (const QueuedCommand& queued : session.queued) {
    interest = std::max(
        interest, InterestOf(*session.context, queued.spec->full_name, queued.arguments.view()));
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
      if (!HasCurrentReplica(shard, session.context->options.node)) continue;
      ++*behind;
      session.context->router.CatchUp(shard.id, [count = behind](const Status&) { --*count; });
    }
  }
  return *behind == 0;
}

bool ShowsSurvey(std::string_view name, Arguments arguments) {
  if (name == "info") return ShowsKeyspace(arguments);
  return name == "cluster|slots" || name == "cluster|shards" || name == "cluster|nodes" ||
         name == "cluster|info" || name == "cluster|replicas" || name == "cluster|slaves";
}

}  // namespace

bool IsPrepared(Session& session, IoLane& lane, const RoutingTable& table, const CommandSpec& spec,
                Arguments arguments, bool is_next) {
  const std::optional<MonotonicTime> held_since = std::exchange(session.held_since, std::nullopt);
  if (table.shards().size() <= 1) return true;
  const bool is_exec = session.in_transaction && spec.full_name == "exec";
  if (spec.serve == nullptr && !is_exec && !session.WantsRedirection()) return true;

  ServiceContext& context = *session.context;
  const MonotonicTime now = context.ports.clock->Now();
  const MonotonicTime since = held_since.value_or(now);
  bool is_prepared = true;
  if (const Interest interest =
          is_exec ? InterestOfQueued(session) : InterestOf(context, spec.full_name, arguments);
      interest != Interest::kReplies) {
    is_prepared = is_next && context.feeds->PrepareFor(interest);
    if (is_next && interest == Interest::kKeys) {
      is_prepared &= HaveReplicasCaughtUp(session, table, !held_since);
    }
  } else if (ShowsSurvey(spec.full_name, arguments)) {
    is_prepared = is_next && context.survey->IsAsOf(context, since);
  } else if (RedirectsBySurvey(session, table, spec, arguments)) {
    is_prepared = context.survey->IsRecent(context);
  }
  if (is_prepared || now - since >= kPreparationMax) return true;
  if (!is_next) return false;
  session.held_since = since;
  lane.PushAt(now + std::max(kPreparationPauseMin, (now - since) / 4),
              [weak = std::weak_ptr(session.inbox)] {
                if (const auto inbox = weak.lock()) inbox->Put(ClientOrder::kGoOn);
              });
  return false;
}

}  // namespace seshat
