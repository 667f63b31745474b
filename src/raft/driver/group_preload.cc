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
constexpr std::size_t kViewBytes = 9;  // a zero byte, which no chunk begins with, and the index

// A chunk's checksum covers this, so the receiver notices a gap.
std::string PlaceOfChunk(std::uint64_t number, bool continues) {
  return (continues ? "+" : "") + std::to_string(number);
}

}  // namespace

bool IsPreloadRequest(std::string_view bytes) {
  return bytes.starts_with(kRequestMark);
}

std::string EncodePreloadRequest(const PreloadRequest& request) {
  std::string bytes(kRequestMark);
  AppendBigEndian64(bytes, request.id.group.value());
  AppendBigEndian64(bytes, request.id.attempt.value());
  if (request.view != LogIndex()) {
    bytes.push_back('\0');
    AppendBigEndian64(bytes, request.view.value());
  }
  bytes.append(request.chunk);
  return bytes;
}

Result<PreloadRequest> DecodePreloadRequest(std::string_view bytes) {
  if (!IsPreloadRequest(bytes) || bytes.size() < kRequestHeaderBytes) {
    return MalformedRecord("PreloadRequest");
  }
  bytes.remove_prefix(kRequestMark.size());
  const PreloadId id{GroupId(ReadBigEndian64(bytes)), LogIndex(ReadBigEndian64(bytes.substr(8)))};
  bytes.remove_prefix(16);
  if (!bytes.starts_with('\0')) return PreloadRequest{.id = id, .chunk = bytes};
  if (bytes.size() != kViewBytes) return MalformedRecord("PreloadRequest");
  return PreloadRequest{.id = id, .view = LogIndex(ReadBigEndian64(bytes.substr(1)))};
}

std::string EncodePreloadReply(const Result<std::string>& last_key) {
  return last_key ? "+" + *last_key : "-" + last_key.error().message();
}

Result<std::string> DecodePreloadReply(std::string_view bytes) {
  if (bytes.starts_with('+')) return std::string(bytes.substr(1));
  if (!bytes.starts_with('-')) return MalformedRecord("PreloadReply");
  return MakeError(ErrorCode::kUnavailable, std::string(bytes.substr(1)));
}

PreloadWriter::PreloadWriter(const PreloadId& id, std::size_t chunk_bytes, bool continues)
    : id_(id),
      request_bytes_max_(2 * chunk_bytes),
      continues_(continues),
      rows_(std::make_unique<ChunkWriter>()) {}

PreloadWriter::~PreloadWriter() = default;

void PreloadWriter::Add(std::string_view key, std::string_view value) {
  rows_->Add(key, value);
}

std::string PreloadWriter::TakeRequest(bool is_last) {
  const std::string place = PlaceOfChunk(requests_++, continues_);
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
                    DecodeChunk(bytes, PlaceOfChunk(chunks_, continues_), pieces_.size()));
  if (chunk.is_gone) return MalformedRecord("PreloadRequest");
  if (chunk.row_bytes > 0) {
    pieces_.reserve(chunk.row_bytes);
    pieces_.append(chunk.rows);
    chunk.rows = pieces_.size() < chunk.row_bytes ? std::string() : std::exchange(pieces_, {});
  }
  const Status added = chunk.ForEach([this](std::string_view key, std::string_view value) {
    if (key <= rows_->last_key) return Status();
    rows_->last_key = key;
    return rows_->state->Add(key, value);
  });
  if (!added) rows_->has_failed = true;
  SESHAT_TRY(added);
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
  SESHAT_TRY(rows_->state->Finish());
  SnapshotDescriptor snapshot{.index = id_.attempt, .term = kPreloadTerm, .configuration = {}};
  snapshot.configuration.voters = founders;
  LogWrite write;
  write.group = id_.group;
  write.install = std::move(rows_->state);
  write.start = LogStart{.first_index = id_.attempt.Next(),
                         .snapshot_row = EncodeSnapshotMetadata(snapshot, now)};
  return write;
}

}  // namespace seshat
