#include "codec/message_codec.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <utility>

#include "codec/entry_codec.h"
#include "codec/record.h"
#include "codec/state_codec.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::string_view kMessageRecord = "RaftMessage";
constexpr std::string_view kMessagesRecord = "RaftMessageBatch";

enum MessageField : std::uint32_t {
  kVersion = 1,
  kGroupId = 2,
  kType = 3,
  kTerm = 4,
  kFrom = 5,
  kTo = 6,
  kLogIndex = 7,
  kLogTerm = 8,
  kCommit = 9,
  kEntries = 10,
  kReject = 11,
  kHintIndex = 12,
  kHintTerm = 13,
  kReadContext = 14,
  kSentAt = 15,
  kPromise = 16,
  kTransfer = 17,
  kLeaderTime = 18,
  kSnapshot = 19,
  kLogSync = 20,
  kByQuorum = 21,
  kTraceParent = 22,
  kQuiet = 23,
};

enum MessagesField : std::uint32_t { kMessagesVersion = 1, kBatchMessages = 2 };

// More than any real promise; keeps the arithmetic on it from overflowing.
constexpr std::uint64_t kPromiseMsMax = std::uint64_t{1000} * 60 * 60 * 24;

// A disk may be stuck for longer; keeps the arithmetic on it from overflowing.
constexpr std::uint64_t kLogSyncUsMax = kPromiseMsMax * 1000;

// The varint fields by their numbers; 0: absent, or no varint.
using VarintFields = std::array<std::uint64_t, kQuiet + 1>;

VarintFields FieldsOf(GroupId group, const Message& m) {
  const auto promise = std::chrono::floor<std::chrono::milliseconds>(m.promise).count();
  const auto log_sync = std::chrono::ceil<std::chrono::microseconds>(m.log_sync).count();
  VarintFields fields{};
  fields[kVersion] = kRecordVersion;
  fields[kGroupId] = group.value();
  fields[kType] = static_cast<std::uint64_t>(m.type);
  fields[kTerm] = m.term.value();
  fields[kFrom] = m.from.value();
  fields[kTo] = m.to.value();
  fields[kLogIndex] = m.log_index.value();
  fields[kLogTerm] = m.log_term.value();
  fields[kCommit] = m.commit.value();
  fields[kReject] = m.reject;
  fields[kHintIndex] = m.hint_index.value();
  fields[kHintTerm] = m.hint_term.value();
  fields[kReadContext] = m.read_context;
  fields[kSentAt] = static_cast<std::uint64_t>(m.sent_at.since_boot.count());
  fields[kPromise] = static_cast<std::uint64_t>(promise);
  fields[kTransfer] = m.transfer;
  fields[kLeaderTime] = static_cast<std::uint64_t>(m.leader_time.value);
  fields[kLogSync] = static_cast<std::uint64_t>(log_sync);
  fields[kByQuorum] = m.by_quorum;
  fields[kQuiet] =
      static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(m.quiet).count());
  return fields;
}

Status ReadBytesField(const WireField& field, Message& message) {
  if (field.number == kEntries) {
    Result<Entry> entry = DecodeEntry(field.bytes);
    if (!entry) return std::unexpected(std::move(entry).error().WithContext(kMessageRecord));
    message.entries.push_back(*std::move(entry));
  } else if (field.number == kTraceParent) {
    message.trace = ParseTraceParent(field.bytes).value_or(TraceContext());
  } else {
    Result<SnapshotDescriptor> snapshot = DecodeSnapshotMetadata(field.bytes);
    if (!snapshot) return std::unexpected(std::move(snapshot).error().WithContext(kMessageRecord));
    message.snapshot = *std::move(snapshot);
  }
  return {};
}

Result<GroupMessage> DecodeMessage(std::string_view bytes) {
  GroupMessage out;
  Message& m = out.message;
  const auto take = [&](const WireField& field) { return ReadBytesField(field, m); };
  SESHAT_TRY_ASSIGN(
      const VarintFields fields,
      ReadRecord<kQuiet, kEntries, kSnapshot, kTraceParent>(kMessageRecord, bytes, take));
  if (fields[kType] < static_cast<std::uint64_t>(MessageType::kPreVoteRequest) ||
      fields[kType] > static_cast<std::uint64_t>(MessageType::kTimeoutNow) ||
      fields[kPromise] > kPromiseMsMax) {
    return MalformedRecord(kMessageRecord);
  }
  out.group = GroupId(fields[kGroupId]);
  m.type = static_cast<MessageType>(fields[kType]);
  m.term = Term(fields[kTerm]);
  m.from = NodeId(fields[kFrom]);
  m.to = NodeId(fields[kTo]);
  m.log_index = LogIndex(fields[kLogIndex]);
  m.log_term = Term(fields[kLogTerm]);
  m.commit = LogIndex(fields[kCommit]);
  m.reject = fields[kReject] != 0;
  m.hint_index = LogIndex(fields[kHintIndex]);
  m.hint_term = Term(fields[kHintTerm]);
  m.read_context = fields[kReadContext];
  m.sent_at = MonotonicTime{Duration(static_cast<std::int64_t>(fields[kSentAt]))};
  m.promise = std::chrono::milliseconds(fields[kPromise]);
  m.transfer = fields[kTransfer] != 0;
  m.leader_time.value = static_cast<std::int64_t>(fields[kLeaderTime]);
  m.log_sync = std::chrono::microseconds(std::min(fields[kLogSync], kLogSyncUsMax));
  m.by_quorum = fields[kByQuorum] != 0;
  m.quiet = std::chrono::milliseconds(std::min(fields[kQuiet], kPromiseMsMax));
  return out;
}

}  // namespace

void MessageBatchWriter::Add(GroupId group, const Message& message) {
  const VarintFields fields = FieldsOf(group, message);
  const std::string snapshot =
      message.snapshot ? EncodeSnapshotMetadata(*message.snapshot, UnixMillis{}) : std::string();

  const std::string trace = message.trace.IsSet() ? ToTraceParent(message.trace) : std::string();

  std::size_t size = message.snapshot ? BytesElementSize(kSnapshot, snapshot.size()) : 0;
  if (!trace.empty()) size += BytesElementSize(kTraceParent, trace.size());
  for (const Entry& entry : message.entries) {
    size += BytesElementSize(kEntries, EncodedEntrySize(entry));
  }
  for (std::uint32_t i = 1; i < fields.size(); ++i) size += VarintFieldSize(i, fields[i]);

  if (payload_.empty()) AppendVarintField(payload_, kMessagesVersion, kRecordVersion);
  payload_.reserve(payload_.size() + BytesElementSize(kBatchMessages, size));
  AppendBytesHeader(payload_, kBatchMessages, size);
  for (std::uint32_t i = 1; i < fields.size(); ++i) {
    AppendVarintField(payload_, i, fields[i]);
    if (i == kEntries) {
      for (const Entry& entry : message.entries) {
        AppendBytesHeader(payload_, kEntries, EncodedEntrySize(entry));
        AppendEntry(payload_, entry);
      }
    }
    if (i == kSnapshot) AppendBytesField(payload_, kSnapshot, snapshot);
    if (i == kTraceParent) AppendBytesField(payload_, kTraceParent, trace);
  }
}

std::string MessageBatchWriter::Take() {
  return std::exchange(payload_, std::string());
}

Result<std::vector<GroupMessage>> DecodeMessageBatch(std::string_view payload) {
  std::vector<GroupMessage> messages;
  const auto add = [&](const WireField& field) -> Status {
    SESHAT_TRY_ASSIGN(GroupMessage message, DecodeMessage(field.bytes));
    messages.push_back(std::move(message));
    return {};
  };
  SESHAT_TRY(ReadRecord<kBatchMessages, kBatchMessages>(kMessagesRecord, payload, add));
  return messages;
}

}  // namespace seshat
