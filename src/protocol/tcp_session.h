// Clients' connections and the I/O threads that they live on: bytes in, requests to a handler,
// replies out. Private to the TCP server.
//
// Reads and writes are tried at once and only then waited for, so an ordinary request costs one
// read, one write and one wait. Nothing closes while a handler is being called: whatever happens
// during a turn of the I/O thread is only noted, and acted upon in EndTurn().
//
// A client's commands wait while it has too much output. Many libraries write a whole pipeline
// before they read, so the session meanwhile reads ahead, within the clients' share of memory.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <unordered_set>
#include <vector>

#include "connection_buffers.h"
#include "io_executor.h"
#include "seshat/base/time.h"
#include "seshat/net/socket.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/metrics.h"
#include "seshat/protocol/tcp_server.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/memory_account.h"
#include "seshat/resp/request_parser.h"

namespace seshat {

class TcpSession;

// What the server counts.
// Threads: thread-safe.
struct ClientMetrics {
  ClientMetrics(Metrics& metrics, const MetricLabels& labels);

  Gauge& connections;
  Counter& accepted;
  Counter& rejected;
  Counter& output_limit_closed;
  Counter& protocol_errors;
  Counter& accept_errors;
  Counter& bytes_in;
  Counter& bytes_out;
};

// What all threads of one server share.
// Threads: thread-safe; immutable but for what is atomic.
struct TcpServerContext {
  TcpServerContext(TcpServerOptions with_options, RequestHandlerFactory& with_factory,
                   const Clock& with_clock, Metrics& with_metrics)
      : options(std::move(with_options)),
        factory(with_factory),
        clock(with_clock),
        metrics(with_metrics, {{"node_id", std::to_string(options.node_id.value())}}) {}

  // `client` was cut off for an HTTP request.
  void NoteHttp(const std::string& client);

  const TcpServerOptions options;
  RequestHandlerFactory& factory;
  const Clock& clock;
  ClientMetrics metrics;
  // Sockets accepted and not yet closed, those on their way to a thread included.
  std::atomic<std::size_t> connections{0};
  std::atomic<std::size_t> next_worker{0};
  std::atomic<Duration::rep> http_reported_at{0};  // 0: never
  // When a client that has more replies of writes to read last took some output.
  std::atomic<MonotonicTime> write_replies_read_at{};
};

// One I/O thread and its sessions.
// Threads: owned by its executor, but for the constructor, executor() and Stop().
class TcpWorker {
 public:
  TcpWorker(const std::string& thread_name, TcpServerContext& context);

  IoExecutor& executor() { return executor_; }
  TcpServerContext& context() { return context_; }
  RequestBatch& batch() { return batch_; }

  // Takes over a socket that was counted in TcpServerContext::connections.
  void Adopt(Connection connection);

  // `session` has something to do at the end of this turn.
  void Touch(std::shared_ptr<TcpSession> session) { touched_.push_back(std::move(session)); }
  // Lets every touched session write, read on or close. Each entry from the event loop ends so.
  void EndTurn();
  // The same, once all sockets that are ready have been read. A client with many connections is
  // then woken once for their replies.
  void EndTurnLater();
  // Has TcpSession::RetryAdmission() called in a moment.
  void Throttle(std::weak_ptr<TcpSession> session);
  // Called by a session that has closed.
  void Remove(const std::shared_ptr<TcpSession>& session);

  // Sessions finish the pipelines that they have begun, and close.
  void CloseWhenIdle();
  // Takes no more requests; sessions close once they owe nothing.
  void Drain();
  // Lets draining sessions look again whether they still owe something.
  void Look();
  void CloseAll();
  // Joins the thread. Sessions must have been closed.
  void Stop() { executor_.Stop(); }

 private:
  void ScheduleTick();
  void Tick();

  TcpServerContext& context_;
  bool is_stopping_ = false;
  RequestBatch batch_;  // one for all sessions: they parse one after another
  std::unordered_set<std::shared_ptr<TcpSession>> sessions_;
  std::vector<std::shared_ptr<TcpSession>> touched_;
  std::vector<std::weak_ptr<TcpSession>> throttled_;
  IoExecutor executor_;  // last: its thread uses the members above
};

// Threads: owned by its worker's executor.
class TcpSession final : public ReplySink, public std::enable_shared_from_this<TcpSession> {
 public:
  TcpSession(Connection connection, TcpWorker& worker);

  // Asks the factory for a handler and begins to read, or refuses the client.
  void Start();

  void Send(std::string bytes) override;
  void NoteRepliesOfWrites() override;
  void SendMessage(std::string bytes) override;
  bool IsBackedUp() override;
  void CutOff(std::string_view reason) override;
  void SendRaw(std::string bytes, UniqueFunction<void()> sent) override;
  void CloseAfterFlush() override;
  void ResumeReading() override;
  void OnNothingOwed() override { Touch(); }
  MonotonicTime LastRead() const override { return last_read_; }

  // Has EndTurn() called at the end of this turn.
  void Touch();
  // Writes what was sent in this turn, parses on if it may, closes if it is time to.
  void EndTurn();
  // Closes as soon as all that has arrived is answered. Some clients, such as redis-py, discard the
  // replies of a pipeline that is answered only in part.
  void CloseWhenIdle();
  // Takes no more requests and closes once everything taken has been answered.
  void Drain();
  // Closes at the end of this turn, whatever waits.
  void Abort();
  // The same, and reports it if the client is still owed replies.
  void AbortForStop();
  // Enforces the limits that depend on time.
  void Tick(MonotonicTime now);
  // Resumes reading if the memory account allows it by now.
  void RetryAdmission();

 private:
  void WaitReadable();
  void OnReadable(const IoResult& read);
  // Reserves memory for the request that is arriving, or throttles the client.
  void AdmitInput();
  void Read();
  // The bytes of `read` have been put into the space of input_.
  void Received(const IoResult& read);
  void CountInput(const IoResult& read);
  void HandleInput();
  bool IsOpen() const;
  bool MayTakeRequests() const;
  RequestLimits Limits() const;

  bool MayReadAhead();
  bool IsReadAheadFull() const;
  // It takes no more requests. Its client may have to finish writing before it reads its replies.
  bool DropsInput() const { return is_cut_off_ || malformed_ || draining_; }
  // Reads on after `first`, whose bytes are in first_bytes_, and keeps or drops the input.
  void ReadAhead(const IoResult& first);
  // Moves the next piece of what was read ahead into input_.
  void TakeReadAhead();

  void Write();
  void OnWritable();
  // The reason to cut the client off for output that it does not take; empty if there is none.
  std::string WhyTooSlow(MonotonicTime now);
  void ReportCutOff(std::string_view reason);
  // Runs no further command, and sends the reason after the output that is left.
  void CutOffAfterOutput(std::string_view reason);
  OutputLimits LimitsOfOutput() const;
  bool IsOverSoftLimit() const;

  void ChargeBuffers();

  bool IsDone() const;
  bool IsIdle();
  // Ends the output. False: the client is not writing, so the socket may be closed. Pre: IsDone.
  bool Linger();
  void ReleaseHandler();
  void Close();

  TcpWorker& worker_;
  TcpServerContext& context_;
  Socket socket_;
  std::unique_ptr<RequestHandler> handler_;  // null: the client was refused, or is gone
  ClientMemory* memory_ = nullptr;  // the handler's; the charges exist while it is not null
  std::unique_ptr<ClientMemory> last_memory_;  // in its place, for a client that is cut off
  std::optional<MemoryCharge> input_charge_;
  std::optional<MemoryCharge> output_charge_;
  std::size_t admitted_bytes_ = 0;  // of the large request that is arriving

  std::array<char, 1024> first_bytes_;  // of what comes next: an idle connection has no buffer
  ReadBuffer input_;
  RequestParser parser_;
  std::size_t missing_ = 0;  // see ParseProgress::missing
  OutputQueue read_ahead_;   // comes after input_
  OutputQueue output_;
  // Upper bounds: the messages in output_, and its first bytes that have replies of writes.
  std::size_t message_bytes_ = 0;
  std::size_t write_reply_bytes_ = 0;
  std::size_t unsent_bytes_ = 0;               // in the socket, at the last tick
  UniqueFunction<void()> on_sent_;             // of SendRaw
  std::optional<MonotonicTime> behind_since_;  // with its messages
  std::optional<MonotonicTime> stalled_since_;
  std::optional<MonotonicTime> lingers_until_;
  MonotonicTime last_read_;
  MonotonicTime last_served_;  // the last tick that found output written, or a request waiting

  bool has_read_ = false;
  bool has_written_ = false;  // since the last tick
  bool touched_ = false;
  bool throttled_ = false;  // the memory account has no room for its input
  bool waits_readable_ = false;
  bool waits_writable_ = false;
  bool has_unparsed_ = false;      // input_ may hold complete requests that were not taken
  bool input_ended_ = false;       // the client has shut down its side
  bool malformed_ = false;         // a protocol error: the handler answers it, then closes
  bool is_backed_up_ = false;      // the handler has been told so
  bool takes_read_ahead_ = false;  // TakeReadAhead is posted
  bool is_cut_off_ = false;
  bool closes_when_idle_ = false;
  bool draining_ = false;
  bool close_after_flush_ = false;
  bool aborted_ = false;
  bool closed_ = false;
};

}  // namespace seshat
