// ContentionStory: all clients append to a few keys in several shards and read them, in every way
// that takes a path of its own through the cluster. FindAnomaly checks the history.
//
// A pipeline has single commands, MGET, MSET, EXEC with or without WATCH, scripts and blocking
// commands. Each is one transaction of the history, in which every key counts as a list:
//   - A string is a list of values of equal width.
//   - MSET overwrites two "stamps". One MSET is in flight at a time, so a stamp's value stands for
//     the list of all values up to it.
//   - A blocked client waits on a "feed" of its own, to which another client pushes one agreed
//     value. BLMOVE moves it to one of the lists. A feed that is empty after its push shows that
//     the move has happened, which the history records as a read of the list "taken".
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <string>
#include <vector>

#include "append_history.h"
#include "scheduler.h"
#include "story.h"

namespace seshat {

// What all clients know of the keys.
struct SharedContention {
  struct Feed {
    std::uint64_t value = 0;
    std::string key = {};
    bool is_moved = false;  // by BLMOVE
  };

  std::vector<AppendTransaction> history = {};
  std::uint64_t last_value = 0;
  std::uint64_t last_pipeline = 0;
  // The values sent to each pair of stamps. An unknown outcome ends a pair.
  std::vector<std::vector<std::uint64_t>> stamps = {{}};
  bool is_stamping = false;
  std::deque<Feed> empty_feeds = {};  // on which clients wait
};

// Threads: owned by the simulation's thread. Lifetime: must not outlive the arguments.
class ContentionStory final : public Story {
 public:
  ContentionStory(const SimScheduler& scheduler, SharedContention& shared)
      : scheduler_(scheduler), shared_(shared) {}

  void AllowWrites(bool may_write) { may_write_ = may_write; }

  std::vector<CommandText> NextCommands(Random& random, std::size_t client) override;
  bool IsAwaitingReply() const override { return !requests_.empty(); }
  std::optional<std::string> OnReply(const Reply& reply) override;
  void GiveUp() override;

 private:
  enum class Form {
    kCommand,
    kMGet,
    kMSet,
    kExec,
    kWatchedExec,
    kScript,
    kBlocking,
    kFeedLength,
    kUnchecked
  };
  struct Request {
    Form form = Form::kCommand;
    std::vector<AppendOperation> operations = {};
    std::vector<CommandText> commands = {};
    std::size_t place = 0;  // in the history
    std::vector<Reply> replies = {};
    bool is_over_budget = false;  // the second command of its EXEC
  };

  std::string DrawKey(Random& random, bool is_string) const;
  std::string StampKey(std::size_t which) const;
  AppendOperation DrawOperation(Random& random, bool appends);
  Request DrawTransaction(Random& random, Form form);
  void AddAny(Random& random, bool is_plain);
  void AddCommand(AppendOperation operation);
  void AddMGet(Random& random);
  void AddMSet();
  void AddOverBudget(Random& random, std::size_t client);
  void AddBlocking(Random& random);
  void AddFeeding();

  // Returns false if the replies do not fit the commands.
  bool Finish(Request& request, AppendTransaction& transaction);
  bool TakeResult(const Reply& result, AppendOperation& operation) const;
  void OnEnded(const Request& request);

  const SimScheduler& scheduler_;
  SharedContention& shared_;
  bool may_write_ = true;
  std::deque<Request> requests_;  // in the order of their replies
};

}  // namespace seshat
