// SimWorld: what every simulated run has: machines, wires, clients, faults, and the checks of each
// Raft group. A mode derives from it, and says what runs on the machines and how a run ends.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "clients.h"
#include "clock_bounds.h"
#include "invariants.h"
#include "job_clients.h"
#include "memberships.h"
#include "nemesis.h"
#include "network.h"
#include "node.h"
#include "personality.h"
#include "promise_checks.h"
#include "read_audit.h"
#include "scheduler.h"
#include "simulation.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class SimWorld {
 public:
  explicit SimWorld(const SimOptions& options);
  virtual ~SimWorld() = default;

  // Call once.
  SimReport Run();

 protected:
  struct GroupChecks {
    GroupChecks(SimWorld& world, GroupId group, const std::vector<NodeId>& founders);

    Memberships memberships;
    Invariants invariants;
    PromiseChecks promises;
    ReadAudit reads;
  };

  // Makes `count` machines, which do not run yet, and their clients and faults.
  void Populate(std::size_t count, const std::function<void(SimNodeOptions&)>& adjust);
  // Call it before any node opens the group. Later calls change nothing.
  GroupChecks& Watch(GroupId group, const std::vector<NodeId>& founders);
  void Fail(std::string what);
  std::function<void(std::string)> failure_handler();

  const SimOptions options_;
  SimScheduler scheduler_;
  SimNetwork network_;
  const Personality personality_;
  std::vector<SimNode*> nodes_;  // ascending by id, from 1
  std::map<GroupId, GroupChecks> checks_;
  ClockBounds clock_bounds_{scheduler_};
  std::unique_ptr<SimClients> clients_;
  std::unique_ptr<JobClients> jobs_;
  std::unique_ptr<Nemesis> nemesis_;
  SimReport report_;

 private:
  // Nodes and clients have started.
  virtual void Begin() = 0;
  // The faults have ended: heals, and demands progress.
  virtual void Recover() = 0;
  // The groups that a write of these keys may need. The first has the first key.
  virtual std::vector<GroupId> GroupsOf(const std::vector<std::string>& keys) const = 0;
  virtual void OnLeader() {}
  // Before it takes effect.
  virtual void OnLogWrite(const SimDisk& /*disk*/, const LogWrite& /*write*/) {}
  // `node` is the first to apply an entry.
  virtual void OnCommitted(SimNode& node, const AppliedFact& fact) = 0;

  SimNodeOptions DrawNode(NodeId id);
  SimNodeObserver Observer();
  void OnApplied(NodeId node, const AppliedFact& fact);
  void OnSend(NodeId from, const std::string& payload);
  JobClientOptions OptionsOfJobs();
  void DrillWaiters();
  void CheckHistories();
  std::function<void(std::string)> FailureHandlerOf(GroupId group);

  std::vector<std::unique_ptr<SimNode>> owned_nodes_;
  std::map<NodeId, const SimDisk*> disks_;
  std::map<NodeId, CheckedMachine> machines_;
  v1::RaftMessageBatch sent_;  // keeps its memory from payload to payload
};

}  // namespace seshat
