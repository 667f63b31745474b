#include "upload.h"

#include <fmt/format.h>

#include <algorithm>
#include <vector>

#include "archive_format.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"
#include "seshat/cluster/shard_host.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/raft/group_registry.h"
#include "seshat/replica/data_state_machine.h"
#include "seshat/replica/state_audit.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

// A backlog is published in steps of this many objects per shard.
constexpr int kOrderSpansMax = 16;
// A span that fills less than this part of an object shares a segment with other shards. A larger
// one does not, so that restoring one shard fetches little of the others.
constexpr std::size_t kSharedSpanDivisor = 32;

void ReportReplicaState(const AppliedState& applied, v1::ShardUpload& upload) {
  upload.set_applied_index(applied.index.value());
  upload.set_last_move(applied.shard.last_move);
}

// All rows of one view, as a snapshot has them: with sessions, locks, decisions and garbage.
class BaseUpload final : public ArchiveUpload {
 public:
  using ArchiveUpload::ArchiveUpload;

 private:
  Result<bool> Continue() override {
    if (view_ == nullptr) SESHAT_TRY(Open());
    if (view_ == nullptr) return true;
    std::string rows;
    const std::string first = std::exchange(next_key_, "");
    SESHAT_TRY(view_->Scan(first, kRowsEnd, [&](std::string_view key, std::string_view value) {
      if (!rows.empty() && rows.size() + value.size() > options_.object_bytes) {
        next_key_ = key;
        return false;
      }
      audit_->Add(key, value);
      AppendWithLength(rows, key);
      AppendWithLength(rows, value);
      return true;
    }));
    v1::ArchivedBase& base = *answer_.mutable_shards(0)->mutable_base();
    SESHAT_TRY(Put(base.parts(), rows));
    base.set_parts(base.parts() + 1);
    if (!next_key_.empty()) return false;
    SESHAT_TRY_ASSIGN(const StateFacts facts, audit_->Finish());
    base.set_bytes(bytes());
    base.set_index(facts.index.value());
    base.set_term(facts.term.value());
    base.set_key_count(facts.key_count);
    base.set_digest(facts.digest);
    return true;
  }

  // Opens no view unless the replica has caught up: no log may follow on an older state.
  Status Open() {
    const GroupId shard(call_.order().ranges(0).shard());
    v1::ShardUpload& upload = *answer_.add_shards();
    upload.set_shard(shard.value());
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(shard);
    if (driver == nullptr || driver->view().applied < call_.order().ranges(0).last_index())
      return {};
    SESHAT_TRY_ASSIGN(view_, ports_.state->View(shard));
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*view_));
    ReportReplicaState(applied, upload);
    v1::ArchivedBase& base = *upload.mutable_base();
    base.set_shard(shard.value());
    base.set_name(call_.order().name());
    base.set_is_mid_entry(applied.next_entry_commands > 0);
    return {};
  }

  std::unique_ptr<StateView> view_;
  const std::unique_ptr<StateAudit> audit_ = MakeStateAudit(AuditedRows::kData);
  std::string next_key_;
};

class SegmentUpload final : public ArchiveUpload {
 public:
  using ArchiveUpload::ArchiveUpload;

 private:
  Result<bool> Continue() override {
    const bool is_last = ranges_done_ == call_.order().ranges_size();
    if (!shared_.empty() && (is_last || shared_.size() >= options_.object_bytes)) {
      SESHAT_TRY(Put(std::exchange(shared_part_, next_part_++), std::exchange(shared_, "")));
    }
    if (is_last) return true;
    const v1::UploadOrder::Range& range = call_.order().ranges(ranges_done_);
    if (answer_.shards_size() == ranges_done_) answer_.add_shards()->set_shard(range.shard());
    SESHAT_TRY_ASSIGN(const bool is_done,
                      ContinueRange(range, *answer_.mutable_shards(ranges_done_)));
    if (is_done) ++ranges_done_;
    return false;
  }

  Result<bool> ContinueRange(const v1::UploadOrder::Range& range, v1::ShardUpload& upload) {
    const GroupId shard(range.shard());
    const std::shared_ptr<const DataGroupInfo> info = ports_.service->InfoOf(shard);
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(shard);
    if (info == nullptr || driver == nullptr) return true;
    applied_at_open_ = driver->AppliedAtOpen();
    const auto applied = info->changes.applied();
    ReportReplicaState(*applied, upload);
    const LogIndex after(upload.spans().empty() ? range.after_index()
                                                : upload.spans().rbegin()->last_index());
    // Only applied entries are known to be committed, and to be the ones on this disk.
    const LogIndex last = std::min(LogIndex(range.last_index()), applied->index);
    upload.set_has_more(after < last);
    if (after >= last || upload.spans_size() == kOrderSpansMax) return true;
    const bool has_diverged = upload.spans().empty() && HasOtherEntry(range);
    const Result<std::vector<LogRecord>> records =
        ports_.logs->Read(shard, after.Next(), last.Next(), options_.object_bytes);
    if (!records && records.error().code() != ErrorCode::kNotFound) {
      return std::unexpected(records.error());
    }
    // The replica may have been dropped and created again meanwhile.
    if (!records || ports_.service->InfoOf(shard) != info) {
      upload.set_is_compacted(true);
      upload.set_has_more(false);
      return true;
    }
    upload.set_has_diverged(has_diverged);
    if (has_diverged) return true;
    upload.set_last_hash(HashRow("", records->back().value));
    SESHAT_TRY(AddSpan(*records, *applied, upload));
    for (const LogIndex flush : info->flushes.Get()) {
      if (flush > after && flush <= records->back().index) upload.add_flush_indexes(flush.value());
    }
    return false;
  }

  bool HasOtherEntry(const v1::UploadOrder::Range& range) {
    const LogIndex index(range.after_index());
    const auto own = ports_.logs->Read(GroupId(range.shard()), index, index.Next(), 0);
    if (!own || !entry_.ParseFromString(own->front().value)) return false;
    return entry_.term() != range.after_term() ||
           (range.after_hash() != 0 && HashRow("", own->front().value) != range.after_hash());
  }

  Status AddSpan(const std::vector<LogRecord>& records, const AppliedState& applied,
                 v1::ShardUpload& upload) {
    std::string content;
    for (const LogRecord& record : records) {
      SESHAT_TRY(Describe(record, applied.clock_offset_ms, upload));
      AppendWithLength(content, record.value);
    }
    v1::ArchivedSpan& span = *upload.add_spans();
    span.set_shard(upload.shard());
    span.set_bytes(content.size());
    span.set_first_index(records.front().index.value());
    span.set_last_index(records.back().index.value());
    if (applied.next_entry_commands == 0) {
      span.set_digest_index(applied.index.value());
      span.set_digest(applied.Digest());
    }
    const bool is_shared = content.size() < options_.object_bytes / kSharedSpanDivisor;
    span.set_segment(PartName(call_.order().name(), is_shared ? shared_part_ : next_part_));
    if (!is_shared) return Put(next_part_++, content);
    span.set_offset(shared_.size());
    shared_ += content;
    return {};
  }

  Status Describe(const LogRecord& record, std::int64_t clock_offset_ms, v1::ShardUpload& upload) {
    if (!entry_.ParseFromString(record.value) || entry_.index() != record.index.value()) {
      return MakeError(ErrorCode::kCorruption, fmt::format("entry {} of shard {} does not decode",
                                                           record.index.value(), upload.shard()));
    }
    if (upload.terms().empty() || upload.terms().rbegin()->term() != entry_.term()) {
      v1::ArchivedPosition& first = *upload.add_terms();
      first.set_index(entry_.index());
      first.set_term(entry_.term());
    }
    if (entry_.entry_type() != v1::LOG_ENTRY_TYPE_NORMAL) return {};
    if (record.index <= applied_at_open_) upload.set_may_omit_flushes(true);
    if (upload.first_write_ms() == 0) {
      v1::ProposalBatch batch;
      const std::int64_t stamp_ms = batch.ParseFromString(entry_.data()) ? batch.stamp_ms() : 0;
      upload.set_first_write_ms(std::max<std::int64_t>(1, stamp_ms + clock_offset_ms));
    }
    return {};
  }

  int ranges_done_ = 0;
  LogIndex applied_at_open_;  // of the current range's replica
  std::string shared_;
  std::uint64_t shared_part_ = 0;
  std::uint64_t next_part_ = 1;
  v1::VersionedLogEntry entry_;  // kept for its buffer
};

}  // namespace

std::shared_ptr<ArchiveUpload> ArchiveUpload::For(const v1::ArchiveCall& call,
                                                  const ArchiverOptions& options,
                                                  const ArchiverPorts& ports) {
  if (call.order().ranges().empty()) return std::make_shared<ArchiveUpload>(call, options, ports);
  if (call.order().is_base()) return std::make_shared<BaseUpload>(call, options, ports);
  return std::make_shared<SegmentUpload>(call, options, ports);
}

Result<bool> ArchiveUpload::Step() {
  if (std::exchange(is_store_checked_, true)) return Continue();
  const Result<std::string> manifest = ports_.store->Get(call_.folder() + call_.manifest());
  if (manifest) return false;
  if (manifest.error().code() != ErrorCode::kNotFound) return std::unexpected(manifest.error());
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("{} lacks the newest manifest; all nodes must share one archive",
                               ports_.store->Location()));
}

Status ArchiveUpload::Put(std::uint64_t part, std::string_view content) {
  SESHAT_TRY(ports_.store->Put(PartName(call_.folder() + call_.order().name(), part), content));
  bytes_ += content.size();
  return {};
}

}  // namespace seshat
