// WaiterDrill: checks that the blocked clients of an absent node take no jobs.
//
// Clients of two nodes wait for one queue, and one of the nodes is killed, paused or cut off. Jobs
// that are pushed 50 ms after its links have closed, or 300 ms after they have fallen silent, must
// go to the other node's clients in their order, or stay in the queue. When a silent node is back,
// its clients must have kept their places. The cluster must have no other fault meanwhile.
#pragma once

#include <cstddef>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "job_ledger.h"
#include "network.h"
#include "node.h"

namespace seshat {

enum class Absence {
  kKilled,     // the links close
  kRestarted,  // likewise, and a new process opens them again before the jobs come
  kPowerless,  // this and the following leave the links silent
  kPaused,
  kCutOff,
};

// The only queue of a drill.
inline constexpr const char* kDrillQueue = "jobs:drill";

// Threads: owned by the simulation's thread.
class WaiterDrill {
 public:
  // Pre: `absent` does not lead the queue's shard, and the others are a quorum without it.
  WaiterDrill(SimScheduler& scheduler, SimNetwork& network, std::vector<SimNode*> nodes,
              SimNode& absent, SimNode& present);
  ~WaiterDrill();

  // Returns what went wrong, if anything did. It runs the scheduler. Call it once.
  std::optional<std::string> Run(Absence absence);

 private:
  struct Caller {
    SimNode* node = nullptr;
    std::shared_ptr<SimConnection> connection = {};
    std::optional<Reply> reply = {};
  };

  void Connect(Caller& caller, SimNode& node);
  // The reply; an error if none comes in time.
  Reply Ask(Caller& caller, CommandText command);
  void Wait(Duration span) { scheduler_.RunUntil(scheduler_.now() + span); }
  void LineUp();
  void Leave(Absence absence);
  // Pushes one job, which must go to the first waiter in line that is not skipped, if there is one.
  std::optional<std::string> Push(bool skips_absent);
  std::optional<std::string> CheckReturn();
  std::optional<std::string> CheckQueue();

  SimScheduler& scheduler_;
  SimNetwork& network_;
  const std::vector<SimNode*> nodes_;
  SimNode& absent_;
  SimNode& present_;
  JobLedger ledger_;
  Caller producer_;
  std::deque<Caller> waiters_;
  std::vector<Caller*> line_;  // the waiters that have no job yet, in their order
};

}  // namespace seshat
