#include "codec/snapshot_chunk.h"

#include <lz4.h>
#include <xxhash.h>

#include <algorithm>
#include <utility>

#include "codec/record.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/try.h"
#include "seshat/v1/snapshot.pb.h"

namespace seshat {
namespace {

constexpr std::string_view kRequestRecord = "SnapshotChunkRequest";
constexpr std::string_view kChunkRecord = "SnapshotChunk";

static_assert(kMessageBytesMax <= LZ4_MAX_INPUT_SIZE);
// An LZ4 block expands by less than this, so a short message cannot claim much memory.
constexpr std::size_t kExpansionMax = 256;

// Bound to the place in the snapshot, so that no other chunk of it can pass for this one.
std::uint64_t ChecksumOf(std::string_view after_key, std::uint64_t piece_offset,
                         std::uint64_t row_bytes, std::string_view rows) {
  const std::uint64_t place =
      XXH3_64bits_withSeed(after_key.data(), after_key.size(), piece_offset + (row_bytes << 32));
  return XXH3_64bits_withSeed(rows.data(), rows.size(), place);
}

std::string Compress(std::string_view rows) {
  std::string block(static_cast<std::size_t>(LZ4_compressBound(static_cast<int>(rows.size()))),
                    '\0');
  const int size = LZ4_compress_default(rows.data(), block.data(), static_cast<int>(rows.size()),
                                        static_cast<int>(block.size()));
  block.resize(static_cast<std::size_t>(size));
  return block;
}

v1::SnapshotChunk ChunkMessage(v1::SnapshotChunkStatus status, std::string_view rows) {
  v1::SnapshotChunk message;
  message.set_version(kRecordVersion);
  message.set_status(status);
  message.set_rows(Compress(rows));
  message.set_rows_bytes(static_cast<std::uint32_t>(rows.size()));
  return message;
}

bool TakeRow(std::string_view& rest, std::string_view& key, std::string_view& value) {
  return TakeWithLength(rest, key, VarintOverflow::kTruncate) &&
         TakeWithLength(rest, value, VarintOverflow::kTruncate);
}

}  // namespace

std::string EncodeChunkRequest(const SnapshotChunkRequest& request) {
  v1::SnapshotChunkRequest message;
  message.set_version(kRecordVersion);
  message.set_group_id(request.group.value());
  message.set_index(request.index.value());
  message.set_term(request.term.value());
  message.set_after_key(request.after_key);
  message.set_accepts_pieces(request.accepts_pieces);
  message.set_piece_offset(request.piece_offset);
  return message.SerializeAsString();
}

Result<SnapshotChunkRequest> DecodeChunkRequest(std::string_view bytes) {
  v1::SnapshotChunkRequest message;
  SESHAT_TRY(ParseRecord(kRequestRecord, bytes, message));
  return SnapshotChunkRequest{.group = GroupId(message.group_id()),
                              .index = LogIndex(message.index()),
                              .term = Term(message.term()),
                              .after_key = std::move(*message.mutable_after_key()),
                              .accepts_pieces = message.accepts_pieces(),
                              .piece_offset = message.piece_offset()};
}

void ChunkWriter::Add(std::string_view key, std::string_view value) {
  AppendWithLength(rows_, key);
  AppendWithLength(rows_, value);
}

std::string ChunkWriter::Finish(std::string_view after_key, bool is_last) const {
  v1::SnapshotChunk message = ChunkMessage(v1::SNAPSHOT_CHUNK_STATUS_ROWS, rows_);
  message.set_checksum(ChecksumOf(after_key, 0, 0, rows_));
  message.set_is_last(is_last);
  return message.SerializeAsString();
}

std::string ChunkWriter::Piece(std::string_view after_key, std::size_t offset,
                               std::size_t bytes_max) const {
  const std::string_view piece = std::string_view(rows_).substr(offset, bytes_max);
  v1::SnapshotChunk message = ChunkMessage(v1::SNAPSHOT_CHUNK_STATUS_PIECE, piece);
  message.set_checksum(ChecksumOf(after_key, offset, rows_.size(), piece));
  message.set_row_bytes(rows_.size());
  return message.SerializeAsString();
}

std::string EncodeChunkGone() {
  v1::SnapshotChunk message;
  message.set_version(kRecordVersion);
  message.set_status(v1::SNAPSHOT_CHUNK_STATUS_GONE);
  return message.SerializeAsString();
}

Status SnapshotChunk::ForEach(
    UniqueFunction<Status(std::string_view key, std::string_view value)> visit) const {
  std::string_view key;
  std::string_view value;
  for (std::string_view rest = rows; !rest.empty();) {
    if (!TakeRow(rest, key, value)) return MalformedRecord(kChunkRecord);
    SESHAT_TRY(visit(key, value));
  }
  return {};
}

std::string SnapshotChunk::LastKey() const {
  std::string_view key;
  std::string_view value;
  for (std::string_view rest = rows; !rest.empty();) {
    if (!TakeRow(rest, key, value)) break;
  }
  return std::string(key);
}

Result<SnapshotChunk> DecodeChunk(std::string_view bytes, std::string_view after_key,
                                  std::size_t piece_offset) {
  v1::SnapshotChunk message;
  SESHAT_TRY(ParseRecord(kChunkRecord, bytes, message));
  SnapshotChunk chunk;
  if (message.status() == v1::SNAPSHOT_CHUNK_STATUS_GONE) {
    chunk.is_gone = true;
    return chunk;
  }
  if (message.rows_bytes() > std::min(kMessageBytesMax, kExpansionMax * message.rows().size())) {
    return MalformedRecord(kChunkRecord);
  }
  if (message.status() == v1::SNAPSHOT_CHUNK_STATUS_ROWS) {
    chunk.is_last = message.is_last();
    piece_offset = 0;
  } else if (message.status() == v1::SNAPSHOT_CHUNK_STATUS_PIECE && message.rows_bytes() > 0 &&
             message.row_bytes() <= kMessageBytesMax &&
             piece_offset + message.rows_bytes() <= message.row_bytes()) {
    chunk.row_bytes = message.row_bytes();
  } else {
    return MalformedRecord(kChunkRecord);
  }
  chunk.rows.resize(message.rows_bytes());
  const int size = LZ4_decompress_safe(message.rows().data(), chunk.rows.data(),
                                       static_cast<int>(message.rows().size()),
                                       static_cast<int>(chunk.rows.size()));
  if (size < 0 || static_cast<std::size_t>(size) != chunk.rows.size() ||
      ChecksumOf(after_key, piece_offset, chunk.row_bytes, chunk.rows) != message.checksum()) {
    return MakeError(ErrorCode::kCorruption, "a chunk of a snapshot does not match its checksum");
  }
  return chunk;
}

}  // namespace seshat
