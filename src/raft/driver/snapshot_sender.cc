#include "seshat/raft/snapshot_sender.h"

#include <algorithm>
#include <utility>

#include "codec/snapshot_chunk.h"
#include "codec/state_codec.h"
#include "seshat/base/try.h"
#include "seshat/ports/periodic_task.h"

namespace seshat {
namespace {

// Beyond every row: keys begin with two bytes that say what they are.
constexpr std::string_view kRowsEnd("\xff\xff\xff", 3);

// A row is cut into pieces of a chunk's size, but into none smaller than this.
constexpr std::size_t kPieceBytesMin = std::size_t{256} << 10;

std::size_t PieceBytes(const SnapshotSenderOptions& options) {
  return std::max(options.chunk_bytes, kPieceBytesMin);
}

// A chunk takes a quarter of a second at most, so that several nodes may take turns.
SnapshotSenderOptions FitToBound(SnapshotSenderOptions options) {
  if (options.bytes_per_second_max == 0) return options;
  options.chunk_bytes =
      std::min<std::uint64_t>(options.chunk_bytes, options.bytes_per_second_max / 4 + 1);
  return options;
}

std::shared_ptr<const Snapshot> FindSnapshot(const SnapshotStore& store, GroupId group,
                                             LogIndex index, Term term) {
  for (const std::shared_ptr<const Snapshot>& snapshot : store.Kept()) {
    for (const GroupSnapshot& held : snapshot->groups()) {
      if (held.group != group) continue;
      const Result<SnapshotDescriptor> of = DecodeSnapshotMetadata(held.metadata);
      if (of && of->index == index && of->term == term) return snapshot;
    }
  }
  return nullptr;
}

}  // namespace

SnapshotSender::SnapshotSender(const SnapshotSenderOptions& options,
                               const SnapshotSenderPorts& ports)
    : options_(FitToBound(options)), ports_(ports) {
  if (ports_.metrics == nullptr) return;
  const MetricLabels labels = {{"node_id", std::to_string(options_.node.value())}};
  bytes_sent_ = &ports_.metrics->GetCounter("raft_snapshot_sent_bytes_total",
                                            "Bytes of snapshots sent to other nodes.", labels);
  held_open_ = &ports_.metrics->GetGauge("raft_snapshots_sending",
                                         "Snapshots that other nodes are half-way through, and "
                                         "that are kept for them.",
                                         labels);
}

SnapshotSender::~SnapshotSender() = default;

void SnapshotSender::OnCall(NodeId from, std::string request,
                            UniqueFunction<void(std::string)> reply) {
  ports_.worker->Post(
      [this, from, request = std::move(request), reply = std::move(reply)]() mutable {
        Answer(from, request, std::move(reply));
      });
}

void SnapshotSender::Answer(NodeId from, const std::string& request,
                            UniqueFunction<void(std::string)> reply) {
  const Result<SnapshotChunkRequest> decoded = DecodeChunkRequest(request);
  if (!decoded) return;
  Result<std::string> chunk = ReadChunk(from, *decoded);
  if (!chunk) {
    // The node that asks gives up after a while, and is offered another.
    if (ports_.on_unreadable) ports_.on_unreadable(from, decoded->group, chunk.error());
    return;
  }
  ReplyInTime(*std::move(chunk), std::move(reply));
}

Result<std::string> SnapshotSender::ReadChunk(NodeId from, const SnapshotChunkRequest& request) {
  SESHAT_TRY_ASSIGN(Sending* const sending, Open(from, request));
  if (sending == nullptr) return EncodeChunkGone();
  if (sending->large_row && request.accepts_pieces &&
      sending->large_row_after == request.after_key) {
    return NextPiece(*sending, request);
  }
  sending->large_row.reset();
  // The first key after it.
  const std::string first =
      request.after_key.empty() ? std::string() : request.after_key + std::string(1, '\0');
  ChunkWriter chunk;
  bool is_last = true;
  const auto add = [&](std::string_view key, std::string_view value) {
    const bool is_large = key.size() + value.size() > PieceBytes(options_);
    if (chunk.rows_bytes() >= options_.chunk_bytes || (is_large && chunk.rows_bytes() > 0)) {
      is_last = false;
      return false;
    }
    chunk.Add(key, value);
    if (!is_large || !request.accepts_pieces) return true;
    sending->large_row = std::make_unique<ChunkWriter>(std::exchange(chunk, {}));
    sending->large_row_after = request.after_key;
    return false;
  };
  SESHAT_TRY(sending->view->Scan(first, kRowsEnd, add));
  if (sending->large_row) return NextPiece(*sending, request);
  if (is_last) sendings_.erase({from, request.group});
  return chunk.Finish(request.after_key, is_last);
}

Result<std::string> SnapshotSender::NextPiece(const Sending& sending,
                                              const SnapshotChunkRequest& request) const {
  if (request.piece_offset >= sending.large_row->rows_bytes()) {
    return MakeError(ErrorCode::kInvalidArgument, "asked for a piece beyond the end of a row");
  }
  return sending.large_row->Piece(request.after_key, request.piece_offset, PieceBytes(options_));
}

Result<SnapshotSender::Sending*> SnapshotSender::Open(NodeId from,
                                                      const SnapshotChunkRequest& request) {
  const MonotonicTime now = ports_.clock->Now();
  const auto known = sendings_.find({from, request.group});
  if (known != sendings_.end() && known->second.index == request.index &&
      known->second.term == request.term) {
    known->second.used_at = now;
    return &known->second;
  }
  const std::shared_ptr<const Snapshot> snapshot =
      FindSnapshot(*ports_.store, request.group, request.index, request.term);
  if (snapshot == nullptr) return nullptr;
  SESHAT_TRY_ASSIGN(std::unique_ptr<StateView> view, snapshot->View(request.group));
  Sending& sending = sendings_[{from, request.group}];
  sending = {.index = request.index,
             .term = request.term,
             .view = std::move(view),
             .used_at = now,
             .large_row = nullptr,
             .large_row_after = {}};
  CloseIdle();
  if (std::exchange(is_close_armed_, true)) return &sending;
  RunPeriodically(*ports_.worker, *ports_.clock, options_.held_open, [this] {
    CloseIdle();
    is_close_armed_ = !sendings_.empty();
    return is_close_armed_;
  });
  return &sending;
}

// The bound holds on average: a chunk goes out once those before it are paid for.
void SnapshotSender::ReplyInTime(std::string chunk, UniqueFunction<void(std::string)> reply) {
  const MonotonicTime now = ports_.clock->Now();
  if (bytes_sent_ != nullptr) bytes_sent_->Increment(static_cast<double>(chunk.size()));
  const MonotonicTime due = std::clamp(free_at_, now, now + options_.wait_max);
  if (options_.bytes_per_second_max > 0) {
    const double seconds =
        static_cast<double>(chunk.size()) / static_cast<double>(options_.bytes_per_second_max);
    free_at_ = due + std::chrono::duration_cast<Duration>(std::chrono::duration<double>(seconds));
  }
  if (due <= now) return reply(std::move(chunk));
  ports_.worker->PostAt(due, [chunk = std::move(chunk), reply = std::move(reply)]() mutable {
    reply(std::move(chunk));
  });
}

void SnapshotSender::CloseIdle() {
  const MonotonicTime now = ports_.clock->Now();
  std::erase_if(sendings_,
                [&](const auto& each) { return now >= each.second.used_at + options_.held_open; });
  if (held_open_ != nullptr) held_open_->Set(static_cast<double>(sendings_.size()));
}

}  // namespace seshat
