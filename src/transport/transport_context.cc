#include "transport_context.h"

#include <fmt/format.h>
#include <pthread.h>

#include <algorithm>
#include <asio/post.hpp>
#include <utility>

#include "seshat/ports/turn.h"

namespace seshat {
namespace {

MetricLabels NodeLabels(const TransportOptions& options) {
  return {{"node_id", fmt::to_string(options.node_id.value())}};
}

MetricLabels StreamLabels(const TransportContext& context, NodeId peer, StreamKind kind) {
  MetricLabels labels = NodeLabels(context.options);
  labels.emplace_back("peer", fmt::to_string(peer.value()));
  labels.emplace_back("channel", ToString(kind));
  return labels;
}

}  // namespace

void LiveCount::Add() {
  MutexLock lock(mutex_);
  ++count_;
}

void LiveCount::Remove() {
  MutexLock lock(mutex_);
  // Notified under the lock: the waiter may destroy this as soon as it sees none.
  if (--count_ == 0) none_.NotifyAll();
}

void LiveCount::WaitForNone() {
  MutexLock lock(mutex_);
  while (count_ != 0) none_.Wait(mutex_);
}

IoThread::IoThread(const char* name, const Clock& clock)
    : clock_(clock), thread_([this] { RunInTurns(context_, clock_); }) {
  pthread_setname_np(thread_.native_handle(), name);
}

void IoThread::ReportProgress(std::atomic<MonotonicTime>& current_until, Duration interval) {
  asio::post(context_, [this, &current_until, interval] {
    AwaitProgress(current_until, interval, clock_.Now());
  });
}

// Asio runs the handler of a timer after those of the sockets that were ready when it expired.
void IoThread::AwaitProgress(std::atomic<MonotonicTime>& current_until, Duration interval,
                             MonotonicTime due) {
  if (is_stopping_) return;
  progress_timer_.expires_after(due - clock_.Now());
  progress_timer_.async_wait([this, &current_until, interval, due](const asio::error_code&) {
    current_until = due + interval;
    AwaitProgress(current_until, interval, std::max(due + interval, clock_.Now()));
  });
}

void IoThread::Stop() {
  if (!thread_.joinable()) return;
  asio::post(context_, [this] {
    is_stopping_ = true;
    progress_timer_.cancel();
  });
  work_.reset();
  thread_.join();
}

TransportContext::TransportContext(TransportOptions options_in, PeerIdentity identity,
                                   PeerHandler& handler_in, HandshakePolicy& policy_in,
                                   Clock& clock_in, Rng& rng_in, Metrics& metrics_in)
    : options(std::move(options_in)),
      handler(handler_in),
      policy(policy_in),
      clock(clock_in),
      rng(rng_in),
      metrics(metrics_in),
      protocol_errors(metrics.GetCounter(
          "transport_protocol_errors_total",
          "Streams closed because of bytes that no honest peer sends", NodeLabels(options))),
      handshakes_refused(metrics.GetCounter("transport_handshakes_refused_total",
                                            "Streams from peers that were refused",
                                            NodeLabels(options))),
      relayed_streams(metrics.GetGauge("transport_relayed_streams",
                                       "Streams that this node relays between other nodes",
                                       NodeLabels(options))),
      timers(clock),
      io("transport", clock),
      tls_io("transport-tls", clock),
      names(io.context(), options.look_up),
      identity_(std::move(identity)) {
  if (options.input_current_until == nullptr) return;
  io.ReportProgress(*options.input_current_until, options.input_check_interval);
}

LocalEnd TransportContext::Local() const {
  MutexLock lock(mutex_);
  return {
      .node_id = options.node_id, .identity = identity_, .secrets = options.cluster_secret.Get()};
}

void TransportContext::SetIdentity(PeerIdentity identity) {
  MutexLock lock(mutex_);
  identity_ = std::move(identity);
}

std::shared_ptr<const Neighbors> TransportContext::neighbors() const {
  MutexLock lock(mutex_);
  return neighbors_;
}

std::string TransportContext::AddressOf(NodeId peer) const {
  MutexLock lock(mutex_);
  return addresses_.contains(peer) ? addresses_.at(peer) : "";
}

void TransportContext::SetAddress(NodeId peer, std::string address) {
  MutexLock lock(mutex_);
  addresses_[peer] = std::move(address);
}

void TransportContext::SetNeighbors(std::shared_ptr<const Neighbors> neighbors) {
  MutexLock lock(mutex_);
  neighbors_ = std::move(neighbors);
}

void TransportContext::Report(LinkEvent::Kind kind, NodeId peer, std::string detail) const {
  if (!options.on_link_event) return;
  options.on_link_event({.kind = kind, .peer = peer, .detail = std::move(detail)});
}

StreamMetrics::StreamMetrics(TransportContext& context, NodeId peer, StreamKind kind)
    : messages_dropped(context.metrics.GetCounter(
          "transport_messages_dropped_total",
          "Messages not sent: no connection, or the queue for the peer was full",
          StreamLabels(context, peer, kind))),
      bytes_dropped(context.metrics.GetCounter("transport_bytes_dropped_total",
                                               "Bytes of messages not sent",
                                               StreamLabels(context, peer, kind))),
      bytes_sent(context.metrics.GetCounter("transport_bytes_sent_total",
                                            "Payload bytes handed to the connection",
                                            StreamLabels(context, peer, kind))),
      queue_bytes(context.metrics.GetGauge("transport_queue_bytes",
                                           "Bytes waiting for the connection to take them",
                                           StreamLabels(context, peer, kind))) {}

}  // namespace seshat
