#include "tcp_session.h"

#include <fmt/format.h>
#include <sys/ioctl.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <span>
#include <string_view>
#include <utility>

#include "seshat/ports/turn.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {
namespace {

constexpr Duration kHttpReportInterval = std::chrono::minutes(1);
constexpr Duration kAdmissionInterval = std::chrono::milliseconds(10);

// Requests handed over at a time: between two batches the handler is asked whether it wants more
// and the output is weighed, so that one read full of GETs of large values does not break the
// limit.
constexpr std::size_t kBatchRequestsMax = 128;
// Read in one turn from one client, so that a busy one leaves time for the others.
constexpr std::size_t kTurnBytesMax = 64 * 1024;
constexpr std::size_t kReadBytesMax = 1024 * 1024;
// Pieces of one gathering write.
constexpr std::size_t kWritePartsMax = 64;
// TLS must be offered the bytes of an unfinished record again.
constexpr std::size_t kOutputKeptBytesMin = 16 * 1024;
// A client that reads nothing until the node has read all its requests would wait forever.
constexpr Duration kDeadlockTimeout = std::chrono::seconds(5);
// Well below the time for which the requests of other clients wait for memory.
constexpr Duration kScarceMemoryTimeout = std::chrono::seconds(10);
// A connection that is to be closed lingers until its client has sent nothing for this long.
constexpr Duration kLingerSilence = std::chrono::seconds(1);
constexpr Duration kLingerMax = std::chrono::seconds(30);

}  // namespace

ClientMetrics::ClientMetrics(Metrics& metrics, const MetricLabels& labels)
    : connections(metrics.GetGauge("client_connections", "Client connections now open.", labels)),
      accepted(metrics.GetCounter("client_connections_accepted_total",
                                  "Client connections accepted.", labels)),
      rejected(metrics.GetCounter("client_connections_rejected_total",
                                  "Client connections refused at once.", labels)),
      output_limit_closed(
          metrics.GetCounter("client_output_limit_closed_total",
                             "Clients cut off because they did not take their replies.", labels)),
      protocol_errors(metrics.GetCounter("client_protocol_errors_total",
                                         "Clients cut off for malformed requests.", labels)),
      accept_errors(metrics.GetCounter("client_accept_errors_total",
                                       "Failures to accept a connection.", labels)),
      bytes_in(metrics.GetCounter("client_bytes_in_total", "Bytes read from clients.", labels)),
      bytes_out(metrics.GetCounter("client_bytes_out_total", "Bytes written to clients.", labels)) {
}

void TcpServerContext::NoteHttp(const std::string& client) {
  metrics.protocol_errors.Increment();
  const Duration::rep now = clock.Now().since_boot.count();
  Duration::rep last = http_reported_at.load();
  if (last != 0 && now - last < kHttpReportInterval.count()) return;
  const bool is_first = http_reported_at.compare_exchange_strong(last, now);
  if (is_first && options.on_http) options.on_http(client);
}

TcpWorker::TcpWorker(const std::string& thread_name, TcpServerContext& context)
    : context_(context), executor_(thread_name, context.clock) {
  executor_.SetTurnEnd([this] { EndTurn(); });
  executor_.Post([this] { ScheduleTick(); });
}

void TcpWorker::Adopt(Connection connection) {
  auto session = std::make_shared<TcpSession>(std::move(connection), *this);
  sessions_.insert(session);
  session->Start();
  if (is_stopping_) session->CloseWhenIdle();
}

void TcpWorker::EndTurn() {
  // By index: a session's end of turn may touch others, or itself again.
  for (std::size_t i = 0; i < touched_.size(); ++i) {
    const std::shared_ptr<TcpSession> session = std::move(touched_[i]);
    session->EndTurn();
  }
  touched_.clear();
}

void TcpWorker::EndTurnLater() {
  Turn::Defer(Turn::Step::kLast, this, [this] { EndTurn(); });
}

void TcpWorker::Throttle(std::weak_ptr<TcpSession> session) {
  throttled_.push_back(std::move(session));
  if (throttled_.size() > 1) return;
  executor_.PostAt(context_.clock.Now() + kAdmissionInterval, [this] {
    for (const auto& weak : std::exchange(throttled_, {})) {
      if (const auto alive = weak.lock()) alive->RetryAdmission();
    }
  });
}

void TcpWorker::Remove(const std::shared_ptr<TcpSession>& session) {
  sessions_.erase(session);
  context_.connections.fetch_sub(1);
  context_.metrics.connections.Add(-1);
}

void TcpWorker::CloseWhenIdle() {
  is_stopping_ = true;
  for (const auto& session : sessions_) session->CloseWhenIdle();
}

void TcpWorker::Drain() {
  for (const auto& session : sessions_) session->Drain();
}

void TcpWorker::Look() {
  for (const auto& session : sessions_) session->Touch();
}

void TcpWorker::CloseAll() {
  for (const auto& session : sessions_) session->AbortForStop();
}

void TcpWorker::ScheduleTick() {
  using std::chrono::milliseconds;
  const TcpServerOptions& options = context_.options;
  Duration period = std::min<Duration>(options.output_soft_duration / 4, milliseconds(1000));
  period = std::max<Duration>(period, milliseconds(10));
  executor_.PostAt(context_.clock.Now() + period, [this] { Tick(); });
}

void TcpWorker::Tick() {
  const MonotonicTime now = context_.clock.Now();
  for (const auto& session : sessions_) session->Tick(now);
  ScheduleTick();
}

TcpSession::TcpSession(Connection connection, TcpWorker& worker)
    : worker_(worker),
      context_(worker.context()),
      socket_(worker.executor().context(), std::move(connection)),
      last_read_(context_.clock.Now()) {}

void TcpSession::Start() {
  Touch();
  const ConnectionAddresses& addresses = socket_.connection().addresses();
  const PeerAddress peer{addresses.remote, addresses.local, addresses.is_loopback};
  std::string refusal;
  handler_ = context_.factory.Accept(peer, *this, worker_.executor(), refusal);
  if (handler_) {
    memory_ = handler_->memory();
    input_charge_.emplace(memory_, MemoryUse::kRequests);
    output_charge_.emplace(memory_, MemoryUse::kOutput);
    return WaitReadable();
  }
  context_.metrics.rejected.Increment();
  std::string line;
  EncodeError(refusal, line);
  Send(std::move(line));
  CloseAfterFlush();
}

void TcpSession::Send(std::string bytes) {
  if (closed_ || aborted_ || close_after_flush_) return;
  output_.Push(std::move(bytes));
  if (output_.bytes() > kSmallClientBytes) ChargeBuffers();
  Touch();
}

void TcpSession::NoteRepliesOfWrites() {
  write_reply_bytes_ = output_.bytes();
  if (memory_ != nullptr) memory_->SetHoldsRepliesOfWrites(true);
}

void TcpSession::SendMessage(std::string bytes) {
  if (closed_ || aborted_ || close_after_flush_) return;
  message_bytes_ += bytes.size();
  // Before it is queued: one turn may send a large message to thousands of clients.
  if (const std::size_t bytes_max = LimitsOfOutput().hard_bytes; message_bytes_ > bytes_max) {
    context_.metrics.output_limit_closed.Increment();
    return CutOff(
        fmt::format("its unread messages exceed {} bytes "
                    "(limits.client_output_hard_bytes_max, client-output-buffer-limit)",
                    bytes_max));
  }
  Send(std::move(bytes));
  if (memory_ != nullptr && message_bytes_ > kSmallClientBytes &&
      memory_->EvictIfOutputOverflows()) {
    CutOff("it has too many unread messages while memory is short (mem_clients_limit)");
  }
}

bool TcpSession::IsBackedUp() {
  const bool is_over = IsOverSoftLimit();
  is_backed_up_ = is_backed_up_ || is_over;
  return is_over;
}

void TcpSession::CutOff(std::string_view reason) {
  if (closed_ || aborted_ || is_cut_off_) return;
  const bool is_short = memory_ != nullptr && memory_->account().IsFull();
  output_.Truncate(std::max(kOutputKeptBytesMin, is_short ? 0 : write_reply_bytes_));
  CutOffAfterOutput(reason);
}

void TcpSession::ReportCutOff(std::string_view reason) {
  if (const auto& report = context_.options.on_cut_off) {
    report(socket_.connection().addresses().remote, reason);
  }
}

void TcpSession::CutOffAfterOutput(std::string_view reason) {
  ReportCutOff(reason);
  std::string line;
  EncodeError(CutOffError(reason), line);
  output_.Push(std::move(line));
  read_ahead_ = {};
  is_cut_off_ = true;
  stalled_since_.reset();
  CloseAfterFlush();
  if (memory_ != nullptr && memory_->account().IsFull() &&
      output_.memory_bytes() > kSmallClientBytes) {
    output_ = {};
    aborted_ = true;
  }
  ChargeBuffers();
}

void TcpSession::SendRaw(std::string bytes, UniqueFunction<void()> sent) {
  if (closed_ || aborted_ || close_after_flush_) return;
  on_sent_ = std::move(sent);
  Send(std::move(bytes));
}

void TcpSession::CloseAfterFlush() {
  close_after_flush_ = true;
  Touch();
}

void TcpSession::ResumeReading() {
  Touch();
}

void TcpSession::CloseWhenIdle() {
  closes_when_idle_ = true;
  Touch();
}

void TcpSession::AbortForStop() {
  const bool owes_replies = write_reply_bytes_ > 0 || (handler_ && handler_->InFlight() > 0);
  if (owes_replies) ReportCutOff("the node stops, and could not deliver its replies in time");
  Abort();
}

void TcpSession::Drain() {
  draining_ = true;
  Touch();
}

void TcpSession::Abort() {
  aborted_ = true;
  Touch();
}

void TcpSession::Touch() {
  if (closed_ || std::exchange(touched_, true)) return;
  worker_.Touch(shared_from_this());
}

void TcpSession::EndTurn() {
  touched_ = false;
  if (closed_) return;
  if (has_unparsed_ && MayTakeRequests()) HandleInput();
  if (!aborted_ && !waits_writable_ && !output_.empty()) Write();
  if (aborted_ || (closes_when_idle_ && IsIdle()) || (IsDone() && !Linger())) return Close();
  if (is_cut_off_ || lingers_until_) {
    if (handler_) ReleaseHandler();
    ChargeBuffers();
    return WaitReadable();
  }
  if (on_sent_ && output_.empty()) std::exchange(on_sent_, nullptr)();
  if (is_backed_up_ && !IsOverSoftLimit()) {
    is_backed_up_ = false;
    handler_->OnOutputTaken();
  }
  // Parsing may have stopped for output that has now been written.
  if (has_unparsed_ && MayTakeRequests()) return Touch();
  input_.Trim();
  ChargeBuffers();
  if (!MayTakeRequests()) {
    if (DropsInput() || MayReadAhead()) WaitReadable();
  } else if (read_ahead_.empty()) {
    WaitReadable();
  } else if (!std::exchange(takes_read_ahead_, true)) {
    worker_.executor().Post([self = shared_from_this()] { self->TakeReadAhead(); });
  }
}

std::string TcpSession::WhyTooSlow(MonotonicTime now) {
  const OutputLimits limits = LimitsOfOutput();
  const auto has_lasted = [now](bool holds, std::optional<MonotonicTime>& since, Duration span) {
    since = holds ? std::optional(since.value_or(now)) : std::nullopt;
    return holds && now - *since >= span;
  };
  if (has_lasted(message_bytes_ > limits.soft_bytes && !is_cut_off_, behind_since_,
                 limits.soft_duration)) {
    return fmt::format(
        "its unread messages have exceeded {} bytes for too long "
        "(limits.client_output_soft_seconds, client-output-buffer-limit)",
        limits.soft_bytes);
  }
  // The socket becomes writable only when much of its buffer is free, so ask it for progress.
  const std::size_t unsent = waits_writable_ ? socket_.connection().UnsentBytes() : 0;
  const bool has_progress = std::exchange(unsent_bytes_, unsent) > unsent || has_written_;
  if (has_progress && memory_ != nullptr) memory_->NoteProgress();
  if (has_progress && write_reply_bytes_ > 0) context_.write_replies_read_at = now;
  const bool holds_scarce_memory =
      memory_ != nullptr && memory_->account().IsFull() && output_.bytes() > kSmallClientBytes;
  const bool is_stalled = waits_writable_ && !has_progress &&
                          (IsOverSoftLimit() || close_after_flush_ || holds_scarce_memory);
  const bool is_deadlocked = IsReadAheadFull();
  Duration timeout = limits.soft_duration;
  if (holds_scarce_memory) {
    timeout = std::min(timeout, is_cut_off_ ? Duration(0) : kScarceMemoryTimeout);
  }
  if (is_deadlocked) timeout = std::min(timeout, kDeadlockTimeout);
  if (!has_lasted(is_stalled, stalled_since_, timeout)) return "";
  if (is_deadlocked) {
    return "it does not read its replies, and its pipeline is too long to be held in memory "
           "(mem_clients_limit)";
  }
  return holds_scarce_memory && timeout < limits.soft_duration
             ? "it does not read its replies, and others need their memory (mem_clients_limit)"
             : "it does not read its replies (limits.client_output_soft_seconds)";
}

void TcpSession::Tick(MonotonicTime now) {
  if (const std::string reason = WhyTooSlow(now); !reason.empty()) {
    if (is_cut_off_) return Abort();
    context_.metrics.output_limit_closed.Increment();
    return stalled_since_ && message_bytes_ == 0 ? CutOffAfterOutput(reason) : CutOff(reason);
  }
  // A reply from this turn, as to a client that was blocked for long, is not written yet.
  const bool has_new_output = !output_.empty() && !waits_writable_;
  if (std::exchange(has_written_, false) || has_new_output || throttled_ ||
      (handler_ && handler_->InFlight() > 0)) {
    last_served_ = now;
  }
  const Duration timeout = handler_ ? handler_->IdleTimeout() : Duration(0);
  if (timeout > Duration(0) && now - std::max(last_read_, last_served_) > timeout) return Abort();
  // A request may end without a reply, so what the client is still owed is looked at anew.
  // The limits on its output may have changed, too.
  if (input_ended_ || DropsInput() || is_backed_up_) Touch();
}

void TcpSession::WaitReadable() {
  if (waits_readable_ || input_ended_) return;
  waits_readable_ = true;
  socket_.Read(first_bytes_,
               [self = shared_from_this()](const IoResult& read) { self->OnReadable(read); });
}

void TcpSession::OnReadable(const IoResult& read) {
  waits_readable_ = false;
  if (closed_) return;
  Touch();
  const std::size_t got = read.bytes;
  if (!std::exchange(has_read_, true) && IsTlsHandshake({first_bytes_.data(), got})) {
    // As an inline command it could lack a line break, and the client would wait forever.
    context_.metrics.protocol_errors.Increment();
    Send("-ERR this port does not use TLS\r\n");
    CloseAfterFlush();
    return worker_.EndTurn();
  }
  if (DropsInput() || !read_ahead_.empty() || IsOverSoftLimit()) {
    ReadAhead(read);
    return worker_.EndTurnLater();
  }
  if (got > 0) {
    std::copy_n(first_bytes_.data(), got, input_.Space(std::max(missing_, got)).data());
    has_unparsed_ = true;
  }
  Received(read);
  if (got > 0) AdmitInput();
  if (MayTakeRequests()) {
    // When memory is short, a new request shows its size before more of it is read.
    const bool parses_first =
        memory_ != nullptr && memory_->account().IsFull() && input_.unread().size() == got;
    if (got == first_bytes_.size() && !parses_first) Read();
    if (!aborted_) HandleInput();
  }
  output_.bytes() > kTurnBytesMax ? worker_.EndTurn() : worker_.EndTurnLater();
}

bool TcpSession::IsReadAheadFull() const {
  if (read_ahead_.empty()) return false;
  const std::size_t share = memory_ != nullptr ? memory_->account().client_bytes_max() : 0;
  return read_ahead_.bytes() >= std::max(share, context_.options.request_bytes_max);
}

bool TcpSession::MayReadAhead() {
  if (waits_readable_ || input_ended_ || !IsOverSoftLimit() || !IsOpen()) return false;
  if (handler_->NeedsAuthentication() || IsReadAheadFull()) return false;
  if (memory_ == nullptr || memory_->Admit(kTurnBytesMax)) return true;
  if (!throttled_) worker_.Throttle(weak_from_this());
  return false;
}

void TcpSession::ReadAhead(const IoResult& first) {
  CountInput(first);
  if (first.bytes == 0) return;
  std::string bytes(first_bytes_.data(), first.bytes);
  if (first.bytes == first_bytes_.size()) {
    bytes.resize(kTurnBytesMax);
    const IoResult rest = socket_.connection().Read(std::span(bytes).subspan(first.bytes));
    CountInput(rest);
    bytes.resize(first.bytes + rest.bytes);
    bytes.shrink_to_fit();
  }
  if (!DropsInput()) read_ahead_.Push(std::move(bytes));
}

void TcpSession::TakeReadAhead() {
  takes_read_ahead_ = false;
  std::array<std::string_view, 1> next;
  if (closed_ || read_ahead_.Gather(next) == 0) return;
  const std::span<char> space = input_.Space(missing_);
  const std::size_t bytes = next.front().copy(space.data(), space.size());
  read_ahead_.Consume(bytes);
  input_.Commit(bytes);
  missing_ -= std::min(missing_, bytes);
  has_unparsed_ = true;
  AdmitInput();
  Touch();
}

void TcpSession::AdmitInput() {
  const std::size_t needed = input_.unread().size() + missing_;
  // The last read of an admitted request may bring the first bytes of the next one.
  const bool is_admitted = admitted_bytes_ > 0 && needed <= admitted_bytes_ + first_bytes_.size();
  if (memory_ == nullptr || is_admitted || is_cut_off_) return;
  throttled_ = !memory_->Admit(needed - admitted_bytes_);
  if (throttled_) return worker_.Throttle(weak_from_this());
  if (needed <= kSmallClientBytes) return;
  admitted_bytes_ = needed;
  ChargeBuffers();
}

void TcpSession::RetryAdmission() {
  AdmitInput();
  if (!throttled_) Touch();
}

void TcpSession::ChargeBuffers() {
  if (memory_ == nullptr) return;
  output_charge_->Set(output_.memory_bytes());
  input_charge_->Set(std::max(input_.capacity(), kRequestCopies * admitted_bytes_) +
                     read_ahead_.memory_bytes());
}

void TcpSession::Read() {
  for (std::size_t total = 0; total < kTurnBytesMax;) {
    std::span<char> space = input_.Space(missing_);
    space = space.first(std::min(space.size(), kReadBytesMax));
    const IoResult read = socket_.connection().Read(space);
    Received(read);
    total += read.bytes;
    if (read.bytes < space.size()) return;
  }
}

void TcpSession::Received(const IoResult& read) {
  input_.Commit(read.bytes);
  missing_ -= std::min(missing_, read.bytes);
  CountInput(read);
}

void TcpSession::CountInput(const IoResult& read) {
  const std::size_t bytes = read.bytes;
  if (read.IsEnd()) {
    input_ended_ = true;
  } else if (read.error) {
    aborted_ = true;
  }
  if (bytes == 0) return;
  if (memory_ != nullptr) memory_->NoteProgress();
  context_.metrics.bytes_in.Increment(static_cast<double>(bytes));
  context_.factory.CountTraffic(bytes, 0);
  last_read_ = context_.clock.Now();
}

// Hands over every complete request, for as long as the handler takes them.
void TcpSession::HandleInput() {
  RequestBatch& batch = worker_.batch();
  has_unparsed_ = true;
  while (MayTakeRequests()) {
    const RequestLimits limits = Limits();
    const std::size_t requests_max = limits.unauthenticated ? 1 : kBatchRequestsMax;
    batch.Clear();
    const ParseProgress progress = parser_.Parse(input_.unread(), limits, requests_max, batch);
    missing_ = progress.missing;
    const bool more = batch.size() == requests_max;
    if (batch.size() > 0) handler_->OnRequests(batch.requests());
    batch.Clear();
    input_.Consume(progress.consumed);
    if (progress.consumed > 0) admitted_bytes_ = 0;
    if (!progress.error.empty()) {
      context_.metrics.protocol_errors.Increment();
      malformed_ = true;
      has_unparsed_ = false;
      if (progress.is_too_large) ReportCutOff(progress.error);
      handler_->OnProtocolError(progress.error);
      return;
    }
    if (progress.is_http) {
      context_.NoteHttp(socket_.connection().addresses().remote);
      has_unparsed_ = false;
      return Drain();
    }
    if (!more) {
      has_unparsed_ = false;
      return;
    }
  }
}

bool TcpSession::IsOpen() const {
  return handler_ && !aborted_ && !close_after_flush_ && !malformed_ && !draining_;
}

bool TcpSession::MayTakeRequests() const {
  return IsOpen() && !throttled_ && !IsOverSoftLimit() && handler_->WantsMore();
}

RequestLimits TcpSession::Limits() const {
  RequestLimits limits;
  limits.request_bytes_max =
      std::min(context_.options.request_bytes_max, handler_->RequestBytesMax());
  limits.unauthenticated = handler_->NeedsAuthentication();
  return limits;
}

// Writes once; what does not fit into the socket waits until the client has taken some of it.
void TcpSession::Write() {
  std::array<std::string_view, kWritePartsMax> parts;
  const std::size_t count = output_.Gather(parts);
  const auto [written, error] = socket_.connection().Write(std::span(parts).first(count));
  if (error) {
    aborted_ = true;
    return;
  }
  output_.Consume(written);
  has_written_ = has_written_ || written > 0;
  if (memory_ != nullptr && written > 0) memory_->NoteProgress();
  context_.metrics.bytes_out.Increment(static_cast<double>(written));
  context_.factory.CountTraffic(0, written);
  message_bytes_ = std::min(message_bytes_, output_.bytes());
  write_reply_bytes_ -= std::min(write_reply_bytes_, written);
  if (memory_ != nullptr) memory_->SetHoldsRepliesOfWrites(write_reply_bytes_ > 0);
  if (output_.empty()) return;
  waits_writable_ = true;
  socket_.AwaitWritable(
      [self = shared_from_this()](const asio::error_code&) { self->OnWritable(); });
}

void TcpSession::OnWritable() {
  waits_writable_ = false;
  if (closed_) return;
  Touch();
  worker_.EndTurn();
}

OutputLimits TcpSession::LimitsOfOutput() const {
  const TcpServerOptions& options = context_.options;
  OutputLimits limits = handler_ ? handler_->LimitsOfOutput() : OutputLimits();
  if (limits.hard_bytes == 0) limits.hard_bytes = options.output_hard_bytes;
  if (limits.soft_bytes == 0) {
    limits.soft_bytes = options.output_soft_bytes;
    limits.soft_duration = options.output_soft_duration;
  }
  return limits;
}

bool TcpSession::IsOverSoftLimit() const {
  return !output_.empty() && output_.bytes() > LimitsOfOutput().soft_bytes;
}

// Nothing is owed to the client and nothing more will be taken from it.
bool TcpSession::IsDone() const {
  if (!output_.empty()) return false;
  if (close_after_flush_ || !handler_) return true;
  const bool takes_no_more = draining_ || (input_ended_ && !has_unparsed_ && read_ahead_.empty());
  return takes_no_more && handler_->InFlight() == 0;
}

bool TcpSession::IsIdle() {
  if (DropsInput() || has_unparsed_ || !input_.unread().empty() || !read_ahead_.empty() ||
      !output_.empty() || (handler_ && handler_->InFlight() > 0)) {
    return false;
  }
  int arrived = 0;
  ::ioctl(socket_.connection().descriptor(), FIONREAD, &arrived);
  return arrived == 0;
}

// Input that meets a closed socket resets the connection, and the client loses its unread replies.
bool TcpSession::Linger() {
  if (!DropsInput() || input_ended_) return false;
  const MonotonicTime now = context_.clock.Now();
  if (now - last_read_ >= kLingerSilence) return false;
  if (!lingers_until_) {
    lingers_until_ = now + kLingerMax;
    socket_.connection().EndWriting();
  }
  return now < *lingers_until_;
}

// The output that is left stays charged.
void TcpSession::ReleaseHandler() {
  if (memory_ != nullptr) {
    last_memory_ = std::make_unique<ClientMemory>(memory_->shared_account());
    memory_ = last_memory_.get();
    input_charge_.emplace(memory_, MemoryUse::kRequests);
    output_charge_.emplace(memory_, MemoryUse::kOutput);
  }
  input_ = {};
  admitted_bytes_ = 0;
  on_sent_ = nullptr;
  handler_->OnClosed();
  handler_.reset();
}

void TcpSession::Close() {
  const std::shared_ptr<TcpSession> self = shared_from_this();
  closed_ = true;
  on_sent_ = nullptr;
  if (output_.empty()) {
    socket_.CloseGracefully();
  } else {
    socket_.Close();
  }
  memory_ = nullptr;
  input_charge_.reset();
  output_charge_.reset();
  if (handler_) handler_->OnClosed();
  handler_.reset();
  worker_.Remove(self);
}

}  // namespace seshat
