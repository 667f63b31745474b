// SimClients: clients of Redis that send commands to any node and keep the history of what they
// saw.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "append_history.h"
#include "append_workload.h"
#include "contention_story.h"
#include "database_story.h"
#include "expiry_story.h"
#include "function_story.h"
#include "linearizability.h"
#include "mixed_story.h"
#include "node.h"
#include "order_story.h"
#include "page_story.h"
#include "pair_story.h"
#include "probe.h"
#include "relay_story.h"
#include "retry_story.h"
#include "token_story.h"
#include "workload.h"

namespace seshat {

struct SimClientOptions {
  std::size_t clients = 8;
  std::size_t ttl_clients = 0;           // further clients, which only run ExpiryStory
  std::uint64_t writes_permille = 1000;  // of the writes that the workload draws
  bool lulls = false;                    // now and then nobody writes for a while
  Duration pause_max = std::chrono::milliseconds(20);  // between pipelines of a client
  Duration patience = std::chrono::seconds(1);         // then it hangs up
  bool spreads_keys = false;     // commands use keys of different slots together
  bool replaces_pages = false;   // PageStory
  bool calls_functions = false;  // FunctionStory
  bool contends = false;  // ContentionStory and PairStory, mostly in short rushes of all clients
};

// Each client has one connection and one pipeline of a few commands under way at a time. When its
// patience ends or the connection breaks, what was not answered has an unknown outcome, and it goes
// on with another connection.
// Threads: owned by the simulation's thread. Lifetime: processes on the nodes must be down before
// it.
class SimClients {
 public:
  SimClients(SimScheduler& scheduler, std::vector<SimNode*> nodes, ClockBounds& clocks,
             SimClientOptions options, std::function<void(std::string)> fail);

  // Called for each command that is sent, before it is.
  void OnSend(std::function<void(const CommandText&)> observer) { on_send_ = std::move(observer); }
  void Start();
  // From now on only these nodes are asked, and by as many writes as usual.
  void UseOnly(const std::vector<SimNode*>& nodes);
  // No more FLUSHDB and SWAPDB: each makes the moves of slots begin again.
  void SpareDatabases();
  // Most commands are those of TokenStory, so that several fall within one slow read.
  void FavorTokens() { favors_tokens_ = true; }
  // Goes on after Stop. Every command must now be answered in time, and none be refused.
  // Pre: !IsAwaitingReplies().
  void DemandReplies();
  bool IsAwaitingReplies() const;
  // Draws whether a write may be sent now. Some runs have few writes, or lulls without any.
  bool AllowsWrite();
  // Commands under way go on; no new ones begin.
  void Stop() { is_stopped_ = true; }

  // Whether an order of events explains what clients saw.
  LinearizabilityReport CheckHistory() const;
  // What no order of the transactions on lists explains.
  std::optional<std::string> FindAppendAnomaly() const;
  std::uint64_t CountContendedTransactions() const { return contention_.history.size(); }
  const ExpiryHistories& expiry_histories() const { return expiry_histories_; }
  std::uint64_t writes_acknowledged() const { return writes_acknowledged_; }
  std::uint64_t reads_answered() const { return reads_answered_; }
  std::uint64_t outcomes_unknown() const { return outcomes_unknown_; }
  std::uint64_t not_applied() const { return not_applied_; }

 private:
  struct Request {
    ClientOperation operation;
    std::optional<AppendRequest> appends = {};  // in place of the operation
    bool is_transaction = false;
    std::size_t replies_awaited = 1;
    std::vector<Reply> replies = {};

    bool IsRead() const {
      return appends ? appends->transaction.IsRead() : operation.command.IsRead();
    }
  };
  struct Client {
    std::size_t number = 0;
    SimNode* node = nullptr;  // that it is connected to, or will be
    std::shared_ptr<SimConnection> connection = {};
    std::deque<Request> under_way = {};  // in the order of their replies
    std::uint64_t pipeline = 0;          // counts them
    Probe probe;
    RetryStory retries = {};
    OrderStory order;
    RelayStory relay;
    TokenStory token;
    FunctionStory functions;
    ExpiryStory expiry;
    ContentionStory contention;
    PairStory pairs = {};
    DatabaseStory database = {};
    PageStory pages = {};
    MixedStory mixed = {};
    Story* story = nullptr;     // that awaits replies
    std::string demanded = {};  // the pipeline under way, if it must be answered
  };

  bool UsesTtls(const Client& client) const { return client.number > options_.clients; }
  void EndOrBeginLull();
  Duration DrawPause(const Client& client);
  void Next(Client& client);
  void BeginPipeline(Client& client);
  bool Connect(Client& client);
  std::vector<CommandText> ChooseCommands(Client& client);
  bool MayWrite(const Client& client);
  // Null: none now.
  Story* ChooseStory(Client& client);
  Story* ChooseStoryOfSlots(Client& client);
  KeyCommand ChooseCommand(const Client& client);
  void OnReply(Client& client, Reply reply);
  void Finish(Request request);
  void OnBroken(Client& client);
  void GiveUp(Client& client);
  void CountUnknown(Request request);
  void Keep(Request request);

  SimScheduler& scheduler_;
  std::vector<SimNode*> nodes_;
  SimClientOptions options_;
  const std::function<void(std::string)> fail_;
  std::function<void(const CommandText&)> on_send_;
  bool is_stopped_ = false;
  bool is_lull_ = false;
  bool spares_databases_ = false;
  bool favors_tokens_ = false;
  bool demands_replies_ = false;
  Workload workload_;
  AppendWorkload append_workload_;
  SharedOrder order_;
  Relays relays_;
  SharedTokens tokens_;
  SharedFunctions functions_;
  SharedContention contention_;
  ExpiryHistories expiry_histories_;
  std::vector<Client> clients_;
  std::vector<ClientOperation> history_;
  std::vector<AppendTransaction> append_history_;
  std::uint64_t writes_acknowledged_ = 0;
  std::uint64_t reads_answered_ = 0;
  std::uint64_t outcomes_unknown_ = 0;
  std::uint64_t not_applied_ = 0;
};

}  // namespace seshat
