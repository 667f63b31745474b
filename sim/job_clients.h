// JobClients: the producers and workers of an application, each with a JobStory and a connection to
// any node.
//
// Unlike other clients, they wait for a reply however long it takes. They watch their node
// meanwhile, and accept an unknown outcome only if it has stopped, or has been without a quorum for
// about as long as it waits for a leader.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "job_ledger.h"
#include "job_story.h"
#include "node.h"

namespace seshat {

struct JobClientOptions {
  std::size_t job_bytes_max = 0;
  bool has_bursts = false;  // now and then, more clients send long pipelines without a pause
  bool spreads_keys = false;
  Duration pause_max = std::chrono::milliseconds(100);  // between the pipelines of a client
  // Whether a client may begin something new now.
  std::function<bool()> may_write;
  // The groups that a write of these keys needs now.
  std::function<std::vector<GroupId>(const std::vector<std::string>& keys)> groups_of;
  std::function<bool(SimNode&, GroupId)> reaches_quorum;
};

// Threads: owned by the simulation's thread. Lifetime: processes on the nodes must be down before
// it, and it must not outlive the network.
class JobClients {
 public:
  JobClients(SimScheduler& scheduler, const SimNetwork& network, std::vector<SimNode*> nodes,
             JobClientOptions options, std::function<void(std::string)> fail);

  void Start();
  // Commands under way go on, and numbered writes are still repeated.
  void Stop() { is_stopped_ = true; }
  // The clients of other nodes hang up, and none connects to those again.
  void UseOnly(const std::vector<SimNode*>& nodes);
  bool IsAwaitingReplies() const;
  // The replies that a removed shard kept are gone. A real cluster removes an empty shard only
  // after every request has timed out, but a simulated one does so at once.
  void OnShardRemoved(GroupId shard) { removed_shards_.insert(shard); }
  // Takes what is left in the queues, and fails if a job is lost. It runs the scheduler.
  // Pre: stopped, and the cluster has healed.
  void CountJobs(Duration patience);

  const JobLedger& ledger() const { return ledger_; }

 private:
  // What has happened to a client's node since the client sent its pipeline.
  struct Wait {
    SimTime sent_at{0};
    std::optional<SimTime> first_outage = {};
    SimTime last_outage{0};
    bool has_old_level = false;
    std::set<GroupId> shards = {};  // in its shard map at some time
    // Those that have had the queues. After a move, the former shard still has the kept replies.
    std::set<GroupId> owners = {};
  };
  struct Client {
    std::size_t number = 0;
    JobStory story;
    bool only_bursts = false;
    SimNode* node = nullptr;
    std::uint64_t node_start = 0;  // the process that it is connected to
    std::shared_ptr<SimConnection> connection = {};
    std::uint64_t pipeline = 0;  // counts them
    Wait wait = {};
  };

  void BurstLater();
  void Next(Client& client);
  void BeginPipeline(Client& client);
  bool Connect(Client& client);
  void Watch(Client& client);
  void Observe(Client& client);
  JobExcuse ExcuseOf(const Client& client) const;
  void OnReply(Client& client, const Reply& reply);
  void OnBroken(Client& client);
  void HangUp(Client& client);
  // Pops through any node. Returns an error if that does not answer by `deadline`.
  Reply PopNow(const std::string& queue, SimTime deadline);

  SimScheduler& scheduler_;
  const SimNetwork& network_;
  const std::vector<SimNode*> all_nodes_;
  std::vector<SimNode*> nodes_;
  const JobClientOptions options_;
  const std::function<void(std::string)> fail_;
  JobLedger ledger_;
  JobQueues queues_;
  std::deque<Client> clients_;
  bool is_stopped_ = false;
  std::set<GroupId> removed_shards_;
  std::size_t burst_commands_left_ = 0;
};

}  // namespace seshat
