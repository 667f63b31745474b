// JobStory: one producer or worker of an application that passes jobs through lists.
//
// Producers push singly, in pipelines and with idempotent retries. Workers also take jobs by
// blocking commands, transactions and scripts, from one queue or from several. The story tells the
// ledger what became of each command.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "connection.h"
#include "job_ledger.h"
#include "seshat/base/random.h"
#include "seshat/resp/reply.h"

namespace seshat {

// The queues that are in use. Each gets a limited number of jobs, and is replaced when those have
// been taken. That bounds the state, and an unanswered take can excuse only jobs of its own time.
// Threads: owned by the simulation's thread.
class JobQueues {
 public:
  static constexpr std::size_t kCount = 3;

  // `spreads_keys`: the queues are in different slots.
  explicit JobQueues(bool spreads_keys);

  const std::string& name(std::size_t place) const { return queues_.at(place).name; }
  bool IsFull(std::size_t place) const { return queues_.at(place).room == 0; }
  // Pre: !IsFull(place).
  void OnPush(std::size_t place) { --queues_.at(place).room; }
  // Replaces the queue if it is still in use.
  void OnDrained(const std::string& name);
  // Every queue in use accepts at least `jobs` more.
  void MakeRoom(std::size_t jobs);

 private:
  struct Queue {
    std::string name;
    std::size_t room = 0;
  };

  Queue NewQueue();

  const bool spreads_keys_;
  std::size_t opened_ = 0;
  std::array<Queue, kCount> queues_;
};

// How much a client sends at once.
struct JobLoad {
  std::size_t job_bytes_max = 0;
  std::size_t pipeline_max = 0;
  bool only_pipelines = false;
};

// Why the outcome of a command may be unknown.
enum class JobExcuse {
  kNone,
  kOutage,    // its node has stopped, or reached no quorum for as long as it waits for one
  kOldLevel,  // the feature level does not keep every reply yet
};

// Threads: owned by the simulation's thread. Lifetime: must not outlive `ledger` and `queues`.
class JobStory {
 public:
  JobStory(JobLedger& ledger, JobQueues& queues, bool is_producer)
      : ledger_(ledger), queues_(queues), is_producer_(is_producer) {}

  // What the client sends next; nothing if all queues are full. Pre: !IsAwaitingReply().
  std::vector<CommandText> NextCommands(Random& random, const JobLoad& load);
  bool IsAwaitingReply() const { return !under_way_.empty(); }
  // Whether the next commands repeat a numbered write.
  bool MustRetry() const { return retry_.has_value(); }
  // The queues of the commands that are under way.
  std::vector<std::string> QueuesInUse() const;
  // Returns what is wrong with the reply, if anything is. Pre: IsAwaitingReply().
  std::optional<std::string> OnReply(const Reply& reply, JobExcuse excuse);
  // The connection has broken.
  void GiveUp();

 private:
  // Commands whose last reply tells the outcome.
  struct Request {
    enum class Kind { kPush, kTake, kPeek, kBeginNumbering };

    Kind kind = Kind::kTake;
    std::vector<CommandText> commands = {};
    std::vector<std::string> queues = {};
    std::vector<std::string> full_queues = {};  // those that got no more jobs when it was sent
    JobNumber job = 0;                          // of a push
    std::size_t count = 0;                      // the most jobs that it takes
    bool is_numbered = false;
    std::size_t replies = 0;  // so far
  };

  std::vector<Request> ChoosePushes(Random& random, const JobLoad& load);
  std::vector<Request> ChooseTakes(Random& random, const JobLoad& load);
  Request Take(const std::vector<std::size_t>& places, std::size_t count) const;
  Request Pop(Random& random) const;
  Request Peek(Random& random) const;
  Request BlockingPop(Random& random) const;
  Request PopsInTransaction(Random& random) const;
  Request PopsInScript(Random& random) const;
  Request Numbered(Request request);
  std::optional<std::string> Judge(Request request, const Reply& reply, JobExcuse excuse);
  std::optional<std::string> OnTaken(const Request& request, const Reply& reply);
  void OnUnanswered(Request request);

  JobLedger& ledger_;
  JobQueues& queues_;
  const bool is_producer_;
  std::deque<Request> under_way_;
  std::optional<Request> retry_;
  std::int64_t idempotency_id_ = 0;  // 0: it has none yet
  std::int64_t last_number_ = 0;
};

}  // namespace seshat
