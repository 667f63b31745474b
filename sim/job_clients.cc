#include "job_clients.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "key_model.h"
#include "story.h"

namespace seshat {
namespace {

using std::chrono::milliseconds;

constexpr std::size_t kSteadyClients = 5;
constexpr std::size_t kBurstClients = 12;
constexpr std::size_t kBurstCommands = 500;
constexpr JobLoad kBurstLoad = {.job_bytes_max = 6000, .pipeline_max = 40, .only_pipelines = true};
constexpr Duration kWatchInterval = milliseconds(10);

}  // namespace

JobClients::JobClients(SimScheduler& scheduler, const SimNetwork& network,
                       std::vector<SimNode*> nodes, JobClientOptions options,
                       std::function<void(std::string)> fail)
    : scheduler_(scheduler),
      network_(network),
      all_nodes_(nodes),
      nodes_(std::move(nodes)),
      options_(std::move(options)),
      fail_(std::move(fail)),
      queues_(options_.spreads_keys) {
  const std::size_t count = kSteadyClients + (options_.has_bursts ? kBurstClients : 0);
  for (std::size_t number = 1; number <= count; ++number) {
    clients_.push_back({.number = number,
                        .story = JobStory(ledger_, queues_, /*is_producer=*/number % 2 == 0),
                        .only_bursts = number > kSteadyClients});
  }
}

void JobClients::Start() {
  for (Client& client : clients_) Next(client);
  if (options_.has_bursts) BurstLater();
}

void JobClients::BurstLater() {
  scheduler_.After(scheduler_.Between(milliseconds(500), std::chrono::seconds(6)), [this] {
    if (is_stopped_) return;
    scheduler_.Note("a burst of jobs begins", kNoNode);
    burst_commands_left_ = kBurstCommands;
    queues_.MakeRoom(kBurstCommands / 2 / JobQueues::kCount);
    for (Client& client : clients_) {
      if (client.only_bursts && !client.story.IsAwaitingReply()) Next(client);
    }
    BurstLater();
  });
}

void JobClients::UseOnly(const std::vector<SimNode*>& nodes) {
  nodes_ = nodes;
  for (Client& client : clients_) {
    if (std::ranges::count(nodes_, client.node) == 0) HangUp(client);
  }
}

bool JobClients::IsAwaitingReplies() const {
  return std::ranges::any_of(clients_, [](const Client& client) {
    return client.story.IsAwaitingReply() || client.story.MustRetry();
  });
}

void JobClients::Next(Client& client) {
  const std::uint64_t pipeline = ++client.pipeline;
  if (client.only_bursts && burst_commands_left_ == 0) return;
  const Duration pause_max = client.only_bursts ? milliseconds(2) : options_.pause_max;
  scheduler_.After(scheduler_.Between(Duration(0), pause_max), [this, &client, pipeline] {
    if (client.pipeline == pipeline && (!is_stopped_ || client.story.MustRetry()))
      BeginPipeline(client);
  });
}

bool JobClients::Connect(Client& client) {
  Random& random = scheduler_.random();
  if (client.connection && !random.Chance(1, client.story.MustRetry() ? 2 : 10)) return true;
  if (client.connection) std::exchange(client.connection, nullptr)->HangUp();
  client.node = nodes_[random.Below(nodes_.size())];
  client.node_start = client.node->starts();
  client.connection =
      client.node->Connect({.on_reply = [this, &client](Reply reply) { OnReply(client, reply); },
                            .on_broken = [this, &client] { OnBroken(client); }});
  return client.connection != nullptr;
}

void JobClients::BeginPipeline(Client& client) {
  Random& random = scheduler_.random();
  const bool is_retry = client.story.MustRetry();
  if (!(is_retry || client.only_bursts || options_.may_write()) || !Connect(client))
    return Next(client);
  const JobLoad steady_load = {.job_bytes_max = options_.job_bytes_max, .pipeline_max = 8};
  std::vector<CommandText> commands =
      client.story.NextCommands(random, client.only_bursts ? kBurstLoad : steady_load);
  if (client.only_bursts) burst_commands_left_ -= std::min(burst_commands_left_, commands.size());
  if (commands.empty()) return Next(client);
  if (scheduler_.prints_trace()) {
    scheduler_.Print(fmt::format("job client {} sends {}", client.number, ShortText(commands)),
                     client.node->id());
  }
  // An earlier attempt may have been applied at the old level.
  client.wait = {.sent_at = scheduler_.now(),
                 .has_old_level = is_retry && client.wait.has_old_level};
  client.connection->Send(std::move(commands));
  Watch(client);
  if (!random.Chance(1, 100)) return;
  scheduler_.After(scheduler_.Between(Duration(0), milliseconds(1 << random.Below(8))),
                   [this, &client, pipeline = client.pipeline] {
                     if (client.pipeline == pipeline) HangUp(client);
                   });
}

void JobClients::Watch(Client& client) {
  Observe(client);
  scheduler_.After(kWatchInterval, [this, &client, pipeline = client.pipeline] {
    if (client.pipeline == pipeline) Watch(client);
  });
}

void JobClients::Observe(Client& client) {
  Wait& wait = client.wait;
  wait.has_old_level |= std::ranges::any_of(all_nodes_, [](const SimNode* node) {
    return node->is_running() && node->cluster()->FindMember(node->id()) != nullptr &&
           node->cluster()->feature_level < kFeatureLevelKeptReplies;
  });
  if (client.node->is_running()) {
    const std::shared_ptr<const ClusterState> map = client.node->cluster();
    for (const ShardPlacement& shard : map->shards) wait.shards.insert(shard.group);
  }
  wait.owners.erase(kSystemGroup);  // it is needed only during a change
  wait.owners.insert_range(options_.groups_of(client.story.QueuesInUse()));
  const auto is_reached = [&](GroupId id) { return options_.reaches_quorum(*client.node, id); };
  if (std::ranges::all_of(wait.owners, is_reached)) return;
  if (!wait.first_outage) wait.first_outage = scheduler_.now();
  wait.last_outage = scheduler_.now();
}

JobExcuse JobClients::ExcuseOf(const Client& client) const {
  const Wait& wait = client.wait;
  if (wait.has_old_level) return JobExcuse::kOldLevel;
  if (!client.node->StillRuns(client.node_start)) return JobExcuse::kOutage;
  if (std::ranges::any_of(removed_shards_, [&](GroupId id) { return wait.shards.contains(id); }))
    return JobExcuse::kOutage;
  const Duration leader_wait = client.node->leader_wait() * 99 / 100;  // its clock may be fast
  if (!wait.first_outage || scheduler_.now() - wait.sent_at < leader_wait) return JobExcuse::kNone;
  // The node waits 300 ms for a former leader, and needs a few round trips to find the next.
  const Duration recovery = milliseconds(400) + 8 * network_.delay_max();
  const Duration outage = wait.last_outage - *wait.first_outage + recovery;
  return outage >= leader_wait ? JobExcuse::kOutage : JobExcuse::kNone;
}

void JobClients::OnReply(Client& client, const Reply& reply) {
  if (scheduler_.prints_trace()) {
    scheduler_.Print(fmt::format("job client {} gets {:.120}", client.number, ToString(reply)),
                     client.node->id());
  }
  if (!client.story.IsAwaitingReply()) return fail_("a command of a job was answered twice");
  if (reply.IsError()) Observe(client);
  if (const auto wrong = client.story.OnReply(reply, ExcuseOf(client))) {
    return fail_(fmt::format("{} (job client {} of node {}, after {} ms)", *wrong, client.number,
                             client.node->id().value(),
                             (scheduler_.now() - client.wait.sent_at) / milliseconds(1)));
  }
  if (!client.story.IsAwaitingReply()) Next(client);
}

void JobClients::OnBroken(Client& client) {
  if (client.node->StillRuns(client.node_start)) {
    // A node that leaves the cluster disconnects its blocked clients.
    const std::shared_ptr<const ClusterState> cluster = client.node->cluster();
    const ClusterMember* const member = cluster->FindMember(client.node->id());
    if (member != nullptr && !member->is_leaving)
      fail_(fmt::format("node {} disconnects a client of jobs", client.node->id().value()));
  }
  client.connection = nullptr;
  HangUp(client);
}

void JobClients::HangUp(Client& client) {
  if (client.connection) std::exchange(client.connection, nullptr)->HangUp();
  if (client.story.IsAwaitingReply())
    scheduler_.Note("job client gives up", kNoNode, client.number);
  client.story.GiveUp();
  Next(client);
}

Reply JobClients::PopNow(const std::string& queue, SimTime deadline) {
  std::optional<Reply> job;
  SimNode& node = *nodes_[scheduler_.random().Below(nodes_.size())];
  const auto connection = node.Connect({[&](Reply reply) { job = std::move(reply); }, [] {}});
  if (connection) connection->Send(std::vector<CommandText>{{"LPOP", queue}});
  scheduler_.RunUntil([&] { return !connection || job; }, deadline);
  if (connection) connection->HangUp();
  return job.value_or(Reply::Error("no reply"));
}

void JobClients::CountJobs(Duration patience) {
  if (!scheduler_.RunUntil([this] { return !IsAwaitingReplies(); }, scheduler_.now() + patience))
    return fail_("long after healing a client of jobs has no reply");
  const SimTime deadline = scheduler_.now() + patience;
  for (const std::string& queue : ledger_.Queues()) {
    for (;;) {
      const Reply job = PopNow(queue, deadline);
      if (job.text.empty()) break;
      if (!job.IsError()) {
        if (const auto wrong = ledger_.OnFound(job.text)) return fail_(*wrong);
      } else if (scheduler_.now() >= deadline || scheduler_.is_halted()) {
        return fail_(fmt::format("long after healing LPOP {} answers {}", queue, job.text));
      }
      // A message that was delayed during the faults can still cause an election.
      if (SaysUnknown(job)) ledger_.Excuse({queue}, 1);
    }
  }
  if (const auto loss = ledger_.FindLoss()) fail_(*loss);
}

}  // namespace seshat
