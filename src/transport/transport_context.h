// What the streams, dialers and the acceptor of one transport share: its options, its ports and
// what it says of itself.
#pragma once

#include <asio/executor_work_guard.hpp>
#include <asio/io_context.hpp>
#include <asio/steady_timer.hpp>
#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <thread>
#include <vector>

#include "framing.h"
#include "handshake.h"
#include "name_resolver.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"
#include "seshat/ports/rng.h"
#include "seshat/ports/transport.h"
#include "seshat/transport/handshake_policy.h"
#include "seshat/transport/transport_options.h"
#include "timer_queue.h"

namespace seshat {

// A peer whose beacons arrive on a direct link. This node can relay to it, and through it.
struct Neighbor {
  std::string address = {};
  std::vector<NodeId> heard_nodes = {};  // its own neighbors
};
using Neighbors = std::map<NodeId, Neighbor>;

// Counts what still has callbacks to come, so that Stop can wait for the last.
// Threads: thread-safe.
class LiveCount {
 public:
  void Add();
  void Remove();
  void WaitForNone();

 private:
  Mutex mutex_;
  CondVar none_;
  std::size_t count_ SESHAT_GUARDED_BY(mutex_) = 0;
};

// An event loop on a thread of its own. Runs from construction on.
// Threads: context() is immutable; Stop is not called from the loop.
class IoThread {
 public:
  IoThread(const char* name, const Clock& clock);
  ~IoThread() { Stop(); }
  IoThread(const IoThread&) = delete;
  IoThread& operator=(const IoThread&) = delete;

  asio::io_context& context() { return context_; }
  // Keeps `current_until` as TransportOptions::input_current_until describes, until Stop.
  void ReportProgress(std::atomic<MonotonicTime>& current_until, Duration interval);
  // Waits until every operation that is under way has ended. Idempotent.
  void Stop();

 private:
  void AwaitProgress(std::atomic<MonotonicTime>& current_until, Duration interval,
                     MonotonicTime due);

  const Clock& clock_;
  bool is_stopping_ = false;  // owned by the loop
  asio::io_context context_{1};
  asio::executor_work_guard<asio::io_context::executor_type> work_{context_.get_executor()};
  // Made even if it is not used: Asio opens the loop's descriptors for its first I/O object, and
  // throws if none are left.
  asio::steady_timer progress_timer_{context_};
  std::thread thread_;
};

// Threads: thread-safe; what is public and not a method is immutable.
class TransportContext {
 public:
  TransportContext(TransportOptions options_in, PeerIdentity identity, PeerHandler& handler_in,
                   HandshakePolicy& policy_in, Clock& clock_in, Rng& rng_in, Metrics& metrics_in);

  LocalEnd Local() const;
  void SetIdentity(PeerIdentity identity);
  // As of the last check of the links.
  std::shared_ptr<const Neighbors> neighbors() const;
  void SetNeighbors(std::shared_ptr<const Neighbors> neighbors);
  // As given to SetPeer, whether or not there is a link. Empty: unknown.
  std::string AddressOf(NodeId peer) const;
  void SetAddress(NodeId peer, std::string address);
  void Report(LinkEvent::Kind kind, NodeId peer, std::string detail) const;

  const TransportOptions options;
  PeerHandler& handler;
  HandshakePolicy& policy;
  Clock& clock;
  Rng& rng;
  Metrics& metrics;
  Counter& protocol_errors;
  Counter& handshakes_refused;
  Gauge& relayed_streams;
  TimerQueue timers;
  IoThread io;  // runs every callback of a connection
  // Runs the TLS handshakes of dialed connections. On `io` they would delay the beacons of the
  // links that work, and peers answer a silent link with more handshakes.
  IoThread tls_io;
  NameResolver names;
  LiveCount dialed_streams;

 private:
  mutable Mutex mutex_;
  PeerIdentity identity_ SESHAT_GUARDED_BY(mutex_);
  std::shared_ptr<const Neighbors> neighbors_ SESHAT_GUARDED_BY(mutex_) =
      std::make_shared<Neighbors>();
  std::map<NodeId, std::string> addresses_ SESHAT_GUARDED_BY(mutex_);
};

// Threads: immutable; what it refers to is thread-safe.
struct StreamMetrics {
  Counter& messages_dropped;
  Counter& bytes_dropped;
  Counter& bytes_sent;
  Gauge& queue_bytes;

  StreamMetrics(TransportContext& context, NodeId peer, StreamKind kind);
};

}  // namespace seshat
