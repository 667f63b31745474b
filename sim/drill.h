// Drill: the clients of one scripted race, and the traps that stop its messages between nodes.
#pragma once

#include <chrono>
#include <cstddef>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "network.h"
#include "node.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

// The step of a shard that a command of the log is, if it is one.
std::optional<v1::ShardStep> StepIn(const std::string& command);

// Threads: owned by the simulation's thread.
class Drill {
 public:
  // What a trap can tell of a message.
  struct Message {
    std::string_view payload = {};  // empty for a call
    bool is_question = false;       // whether a transaction or bundle is still open
    GroupId shard = {};             // that `step` goes to
    v1::ShardStep step = {};
  };
  enum class Action {
    kHold,    // until it is released
    kRefuse,  // a call fails as if there were no connection
    kCount,
  };
  struct Trap {
    Action action = Action::kHold;
    std::function<bool(const Message&)> catches = {};  // null: it has been lifted
    std::size_t caught = 0;
    std::deque<SimNetwork::Outgoing> held = {};
  };
  struct Client {
    std::shared_ptr<SimConnection> connection = {};
    std::vector<CommandText> commands = {};
    std::vector<Reply> replies = {};

    bool is_answered() const { return replies.size() == commands.size(); }
  };

  // Clients use `database`. Only one drill may exist at a time.
  Drill(SimScheduler& scheduler, SimNetwork& network, int database);
  ~Drill();

  // Sends a pipeline on a new connection.
  const Client& Send(SimNode& node, std::vector<CommandText> commands);
  // The reply to its last command. If that takes long, all traps are released. The drill fails if
  // no reply comes even then, or if the cluster refuses a command.
  Reply Await(const Client& client);
  Reply Ask(SimNode& node, std::vector<CommandText> commands) {
    return Await(Send(node, std::move(commands)));
  }

  // A message goes to the oldest trap that catches it.
  Trap& Set(Action action, std::function<bool(const Message&)> catches);
  // Lifts the trap, and sends what it holds.
  void Release(Trap& trap);
  void ReleaseOldest(Trap& trap);
  // Lifts the trap, and breaks the connections of the calls that it holds. They stay held, so their
  // nodes send them again before they arrive.
  void BreakCalls(Trap& trap);

  // The default is long enough for a few commits.
  void Wait(Duration span = std::chrono::milliseconds(30));
  // These two give up well before a node takes a shard for silent.
  void WaitFor(const std::function<bool()>& is_done);
  void WaitFor(const Trap& trap);

  // The drill fails unless `holds`.
  void Expect(bool holds, std::string_view otherwise);
  const std::optional<std::string>& failure() const { return failure_; }
  bool has_caught() const;

 private:
  bool Intercept(SimNetwork::Outgoing& outgoing);

  SimScheduler& scheduler_;
  SimNetwork& network_;
  const int database_;
  std::deque<Client> clients_;
  std::deque<Trap> traps_;
  std::optional<std::string> failure_;
  bool is_void_ = false;  // a command was refused because the clocks of the shards disagree
};

}  // namespace seshat
