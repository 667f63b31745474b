#include "seshat/raft/group_preload.h"

#include "codec/record.h"
#include "codec/snapshot_chunk.h"
#include "codec/state_codec.h"
#include "driver/stored_log.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// No protobuf message begins with a zero byte.
constexpr std::string_view kRequestMark{"\0P", 2};
constexpr std::size_t kRequestHeaderBytes = kRequestMark.size() + 16;
constexpr std::string_view kAcceptedReply = "+";

}  // namespace

bool IsPreloadRequest(std::string_view bytes) {
  return bytes.starts_with(kRequestMark);
}

std::string EncodePreloadRequest(const PreloadRequest& request) {
  std::string bytes(kRequestMark);
  AppendBigEndian64(bytes, request.id.group.value());
  AppendBigEndian64(bytes, request.id.attempt.value());
  bytes.append(request.chunk);
  return bytes;
}

Result<PreloadRequest> DecodePreloadRequest(std::string_view bytes) {
  if (!IsPreloadRequest(bytes) || bytes.size() < kRequestHeaderBytes) {
    return MalformedRecord("PreloadRequest");
  }
  bytes.remove_prefix(kRequestMark.size());
  return PreloadRequest{
      .id = {GroupId(ReadBigEndian64(bytes)), LogIndex(ReadBigEndian64(bytes.substr(8)))},
      .chunk = bytes.substr(16)};
}

std::string EncodePreloadReply(const Status& status) {
  return status ? std::string(kAcceptedReply) : "-" + status.error().message();
}

Status DecodePreloadReply(std::string_view bytes) {
  if (bytes == kAcceptedReply) return {};
  if (!bytes.starts_with('-')) return MalformedRecord("PreloadReply");
  return MakeError(ErrorCode::kUnavailable, std::string(bytes.substr(1)));
}

PreloadWriter::PreloadWriter(const PreloadId& id, std::size_t chunk_bytes)
    : id_(id), request_bytes_max_(2 * chunk_bytes), rows_(std::make_unique<ChunkWriter>()) {}

PreloadWriter::~PreloadWriter() = default;

void PreloadWriter::Add(std::string_view key, std::string_view value) {
  rows_->Add(key, value);
}

std::string PreloadWriter::TakeRequest(bool is_last) {
  // The checksum covers the chunk's number, so the receiver notices a gap.
  const std::string place = std::to_string(requests_++);
  std::string chunk;
  if (rows_->rows_bytes() <= request_bytes_max_) {
    chunk = rows_->Finish(place, is_last);
    is_done_ = is_last;
  } else {
    chunk = rows_->Piece(place, sent_bytes_, request_bytes_max_);
  }
  sent_bytes_ += request_bytes_max_;
  if (sent_bytes_ >= rows_->rows_bytes()) {
    rows_ = std::make_unique<ChunkWriter>();
    sent_bytes_ = 0;
  }
  return EncodePreloadRequest({.id = id_, .chunk = chunk});
}

Result<bool> PreloadReader::Add(std::string_view bytes) {
  SESHAT_TRY_ASSIGN(SnapshotChunk chunk,
                    DecodeChunk(bytes, std::to_string(chunks_), pieces_.size()));
  if (chunk.is_gone) return MalformedRecord("PreloadRequest");
  if (chunk.row_bytes > 0) {
    pieces_.reserve(chunk.row_bytes);
    pieces_.append(chunk.rows);
    chunk.rows = pieces_.size() < chunk.row_bytes ? std::string() : std::exchange(pieces_, {});
  }
  SESHAT_TRY(chunk.ForEach(
      [this](std::string_view key, std::string_view value) { return state_->Add(key, value); }));
  ++chunks_;
  return chunk.is_last;
}

Result<LogWrite> PreloadReader::Finish(LogStore& log, const std::vector<NodeId>& founders,
                                       UnixMillis now) {
  // After a power failure, this node's shard map may be older than what the group has done here.
  SESHAT_TRY_ASSIGN(const LogContents stored, log.Load(id_.group));
  if (stored.state_row || stored.first_index > id_.attempt) {
    return MakeError(ErrorCode::kFailedPrecondition, "the shard has a later state on this node");
  }
  SESHAT_TRY(state_->Finish());
  SnapshotDescriptor snapshot{.index = id_.attempt, .term = kPreloadTerm, .configuration = {}};
  snapshot.configuration.voters = founders;
  LogWrite write;
  write.group = id_.group;
  write.install = std::move(state_);
  write.start = LogStart{.first_index = id_.attempt.Next(),
                         .snapshot_row = EncodeSnapshotMetadata(snapshot, now)};
  return write;
}

}  // namespace seshat
