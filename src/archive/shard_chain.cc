#include "shard_chain.h"

#include <algorithm>
#include <iterator>
#include <utility>

#include "archive_format.h"

namespace seshat {
namespace {

// A restore makes a request for each span, however small it is.
constexpr std::uint64_t kSpanAllowanceBytes = 64 << 10;

v1::ArchivedShard RecordOfBase(const v1::ArchivedBase& base) {
  v1::ArchivedShard record;
  *record.mutable_base() = base;
  record.set_index(base.index());
  record.set_term(base.term());
  return record;
}

}  // namespace

ShardChain::ShardChain(v1::ArchivedShard record) : record_(std::move(record)) {
  terms_[LogIndex(record_.index())] = Term(record_.term());
  if (record_.needs_from() != 0) last_indexes_[record_.needs_from()] = record_.index();
}

ShardChain::ShardChain(const v1::ArchivedBase& base) : ShardChain(RecordOfBase(base)) {}

ShardChain::Coverage ShardChain::Check(CutPosition position) const {
  if (position.index.value() < FirstUsableIndex(record_.base())) return Coverage::kBeforeBase;
  if (position.index.value() > record_.index()) {
    return position.term.value() < record_.term() ? Coverage::kNeverCommitted : Coverage::kNotYet;
  }
  const auto after = terms_.upper_bound(position.index);
  const bool has_term = after != terms_.begin() && std::prev(after)->second == position.term;
  return has_term ? Coverage::kCovered : Coverage::kNeverCommitted;
}

std::int64_t ShardChain::QuietUntilMs(LogIndex index) const {
  return index <= quiet_index_ ? INT64_MAX : first_write_ms_;
}

bool ShardChain::AddSpans(const v1::ShardUpload& upload, std::uint64_t volume,
                          std::int64_t elapsed_ms) {
  if (upload.spans().empty() || upload.spans(0).first_index() != record_.index() + 1) return false;
  const std::uint64_t last = upload.spans().rbegin()->last_index();
  if (quiet_index_.value() == record_.index()) {
    first_write_ms_ = upload.first_write_ms();
    if (first_write_ms_ == 0) quiet_index_ = LogIndex(last);
  }
  for (const v1::ArchivedPosition& first : upload.terms()) {
    if (first.term() != record_.term()) terms_[LogIndex(first.index())] = Term(first.term());
    record_.set_term(first.term());
  }
  for (const v1::ArchivedSpan& span : upload.spans()) {
    record_.set_replay_bytes(record_.replay_bytes() + span.bytes() + kSpanAllowanceBytes);
  }
  if (last_indexes_.empty()) record_.set_log_since_ms(elapsed_ms);
  last_indexes_[volume] = last;
  record_.set_needs_from(last_indexes_.begin()->first);
  record_.set_index(last);
  record_.set_entry_hash(upload.last_hash());
  record_.mutable_flush_indexes()->MergeFrom(upload.flush_indexes());
  return true;
}

void ShardChain::OfferBase(const v1::ArchivedBase& base) {
  if (base.index() > record_.base().index()) next_base_ = base;
}

bool ShardChain::RenewBase(LogIndex index, std::int64_t elapsed_ms) {
  if (!next_base_ || index.value() < FirstUsableIndex(*next_base_)) return false;
  *record_.mutable_base() = *std::exchange(next_base_, std::nullopt);
  std::erase_if(last_indexes_,
                [&](const auto& last) { return last.second <= record_.base().index(); });
  record_.set_needs_from(last_indexes_.empty() ? 0 : last_indexes_.begin()->first);
  record_.set_replay_bytes(0);
  record_.set_log_since_ms(elapsed_ms);
  return true;
}

bool ShardChain::PassCut(LogIndex index) {
  if (index > quiet_index_) {
    quiet_index_ = index;
    first_write_ms_ = 0;
  }
  while (terms_.size() > 1 && std::next(terms_.begin())->first <= index) {
    terms_.erase(terms_.begin());
  }
  auto& flushes = *record_.mutable_flush_indexes();
  const auto later = std::upper_bound(flushes.begin(), flushes.end(), index.value());
  const bool has_flush = later != flushes.begin();
  flushes.erase(flushes.begin(), later);
  return has_flush;
}

}  // namespace seshat
