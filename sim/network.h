// SimNetwork: the wires between machines.
//
// Payloads may be lost, delayed, duplicated and reordered, and links cut in one direction or both.
// What it never does: change a payload, or deliver it to another node or from another sender.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "scheduler.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/transport.h"

namespace seshat {

inline constexpr Duration kBeaconInterval = std::chrono::milliseconds(200);

struct LinkQuality {
  Duration delay_low = std::chrono::microseconds(50);
  Duration delay_high = std::chrono::microseconds(500);
  std::uint64_t loss_percent = 0;
  std::uint64_t duplicate_percent = 0;
  // A payload may overtake others of its channel.
  bool reorders = false;
  // Cutting a link loses what is on its way.
  bool cut_loses_payloads = true;
  // Some take longer than all others: they arrive when the world has changed.
  std::uint64_t straggler_permille = 0;
  Duration straggler_delay_max{0};
};

// Threads: owned by the simulation's thread.
class SimNetwork {
 public:
  // Answers a call once, or is dropped: then the caller is told that there will be no answer.
  using Replier = UniqueFunction<void(std::string reply)>;
  // What a node's process takes from the wires.
  struct Receiver {
    std::function<void(NodeId from, const std::string& payload)> on_message;
    std::function<void(NodeId from, CallKind kind, std::string request, Replier reply)> on_call;
  };
  using CallDone = UniqueFunction<void(Result<std::string>)>;

  // A payload or a call that has not left its node yet.
  struct Outgoing {
    NodeId from;
    NodeId to;
    Channel channel = {};  // of a payload
    CallKind kind = {};    // of a call
    std::string bytes = {};
    CallDone done = nullptr;  // null for a payload
  };

  explicit SimNetwork(SimScheduler& scheduler) : scheduler_(scheduler) {}

  // What is under way to a node whose receiver is removed is lost.
  void Attach(NodeId node, Receiver receiver);
  void Detach(NodeId node);

  // The process has died on a machine that still runs, so its peers soon see its links close.
  void CloseLinks(NodeId node);
  // Tells all peers that the process lives. Each does so every kBeaconInterval.
  void SendBeacon(NodeId from);
  // As Transport::Hears, on the node `listener`.
  bool Hears(NodeId listener, NodeId node) const;

  void Send(NodeId from, NodeId to, Channel channel, std::string payload);
  // Called for each payload that is sent, whatever becomes of it.
  void OnSend(std::function<void(NodeId from, const std::string& payload)> observer) {
    observer_ = std::move(observer);
  }

  // `done` may never be called: request and reply may be lost. Calls are neither doubled nor
  // reordered, as those of one kind travel on one connection.
  // Errors: as Transport::Call.
  void Call(NodeId from, NodeId to, CallKind kind, std::string request, CallDone done);

  // From now on a call that is lost ends within `silence_max`, as when a keepalive fails.
  void BreakLostCalls(Duration silence_max) { silence_max_ = silence_max; }

  // Runs `observer` once, when the next call reaches `to`.
  void OnNextCall(NodeId to, UniqueFunction<void()> observer) {
    call_observers_[to] = std::move(observer);
  }

  // From now on `takes` sees everything that is sent. If it returns true, nothing travels unless it
  // is passed to Resume. Null ends this.
  void Intercept(std::function<bool(Outgoing&)> takes) { takes_ = std::move(takes); }
  void Resume(Outgoing outgoing);

  void SetQuality(LinkQuality quality) { quality_ = quality; }
  // Nothing from `from` reaches `to`; the other direction is another link.
  void Cut(NodeId from, NodeId to) { cuts_[{from, to}] = true; }
  void Heal();
  // A cut in both directions that Heal leaves. It replaces the one before.
  void SetLastingCut(NodeId one, NodeId other) { lasting_cut_ = {one, other}; }
  void EndLastingCut() { lasting_cut_.reset(); }
  // Neither direction is cut, and no caller still waits for a call that was lost between the two.
  bool IsSound(NodeId one, NodeId other) const;
  // The longest that a call or its reply takes now.
  Duration delay_max() const { return quality_.delay_high; }
  // By then, all payloads that were sent so far have arrived or are lost.
  SimTime drained_at() const { return drained_at_; }

 private:
  using Link = std::pair<NodeId, NodeId>;
  class CallInFlight;
  // What the second node of a link knows of the first.
  struct Hearing {
    SimTime heard_at{0};
    SimTime closed_at = SimTime::max();
    SimTime trusted_at{0};  // a link that has opened again counts only after a while
  };

  void Begin(Outgoing outgoing);
  void SendPayload(const Link& link, Channel channel, std::string payload);
  void SendCall(const Link& link, CallKind kind, std::string request, CallDone done);
  void Deliver(const Link& link, std::string payload, SimTime when);
  bool IsCut(const Link& link) const;
  bool IsLost(const Link& link);
  void Lose(const Link& link, CallDone done);
  CallDone EndWithProcess(NodeId node, CallDone done);
  void NoteHeard(const Link& link);
  SimTime NextArrival(const Link& link, CallKind kind);

  SimScheduler& scheduler_;
  LinkQuality quality_;
  SimTime drained_at_ = {};
  std::optional<Duration> silence_max_;
  std::function<void(NodeId, const std::string&)> observer_;
  std::function<bool(Outgoing&)> takes_;
  std::map<NodeId, UniqueFunction<void()>> call_observers_;
  std::map<NodeId, Receiver> receivers_;
  std::map<NodeId, std::uint64_t> lives_;  // of the node's processes; odd while one is attached
  std::map<NodeId, std::vector<std::weak_ptr<CallDone>>> accepted_calls_;
  std::map<Link, Hearing> hearings_;
  std::map<Link, SimTime> broken_until_;  // when the last lost call ends; the lower id is first
  std::map<Link, bool> cuts_;
  std::optional<Link> lasting_cut_;
  std::map<std::pair<Link, Channel>, SimTime> last_delivery_;
  // Of requests, and of replies, to the second from the first: each kind has a connection.
  std::map<std::pair<Link, CallKind>, SimTime> last_call_;
};

// The Transport of one node's process. Calls end with it.
// Threads: owned by the simulation's thread.
class SimTransport : public Transport {
 public:
  // `executor` runs what calls have come to. Lifetime: it outlives this.
  SimTransport(SimNetwork& network, NodeId node, Executor& executor);

  void Send(NodeId to, Channel channel, std::string payload) override;
  void Call(NodeId to, CallKind kind, std::string request, MonotonicTime deadline,
            UniqueFunction<void(Result<std::string>)> done) override;
  bool Hears(NodeId node) const override { return network_.Hears(node_, node); }

 private:
  struct Calls;
  SimNetwork& network_;
  const NodeId node_;
  Executor& executor_;
  const std::shared_ptr<Calls> calls_;  // what is under way holds it weakly
};

}  // namespace seshat
