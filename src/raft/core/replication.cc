// The leader's half of replication: appending, sending, counting, and the configuration in force.
#include <algorithm>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/raft/core.h"

namespace seshat {
namespace {

// More than this is worth a message of its own.
constexpr std::uint64_t kDeferredEntriesMax = 64;
constexpr std::size_t kDeferredBytesMax = 64 << 10;

}  // namespace

Progress* Core::FindProgress(NodeId node) {
  const auto at = std::ranges::find(followers_, node, &Progress::id);
  return at == followers_.end() ? nullptr : &*at;
}

const Progress* Core::FindProgress(NodeId node) const {
  const auto at = std::ranges::find(followers_, node, &Progress::id);
  return at == followers_.end() ? nullptr : &*at;
}

void Core::RebuildProgress() {
  std::vector<Progress> followers;
  for (const NodeId member : configuration().Members()) {
    if (member == options_.id) continue;
    if (Progress* known = FindProgress(member)) {
      followers.push_back(std::move(*known));
      continue;
    }
    Progress fresh;
    fresh.id = member;
    fresh.next = log_.last_index().Next();
    // A grace period: it could not have answered yet.
    fresh.last_contact = now_;
    followers.push_back(std::move(fresh));
  }
  followers_ = std::move(followers);
  appends_due_ = true;
}

Status Core::CheckMayPropose(std::size_t bytes) const {
  if (role_ != Role::kLeader) return MakeError(ErrorCode::kUnavailable, "not the leader");
  // It would move the mark that the other has to reach.
  if (transferee_ != kNoNode) {
    return MakeError(ErrorCode::kUnavailable, "leadership is being handed over");
  }
  // One proposal is always taken, or one larger than the bound could never be.
  if (uncommitted_bytes_ > 0 && uncommitted_bytes_ + bytes > options_.uncommitted_bytes_max) {
    return MakeError(ErrorCode::kResourceExhausted, "too many bytes wait to be committed");
  }
  return {};
}

void Core::AppendAsLeader(EntryType type, Payload data,
                          std::shared_ptr<const Configuration> configuration, FeatureLevel level) {
  SESHAT_CHECK(role_ == Role::kLeader);
  Wake(now_);
  Entry entry;
  entry.term = term_;
  entry.index = log_.last_index().Next();
  entry.type = type;
  entry.feature_level = level;
  entry.data = std::move(data);
  entry.configuration = std::move(configuration);
  uncommitted_bytes_ += entry.SizeBytes();
  AppendToLog(std::move(entry));
  appends_due_ = true;
}

void Core::AppendToLog(Entry entry) {
  const LogIndex index = entry.index;
  // First: a member that is new is sent this very entry, and so asked where it stands.
  if (entry.type == EntryType::kConfig) TakeConfiguration(index, *entry.configuration);
  log_.Append(std::move(entry));
}

void Core::TruncateLog(LogIndex from) {
  log_.Truncate(from);
  ForgetConfigurationsFrom(from);
}

void Core::CommitTo(LogIndex index) {
  if (index <= log_.commit()) return;
  if (role_ == Role::kLeader) {
    const std::size_t bytes = log_.CachedBytes(log_.commit().Next(), index);
    uncommitted_bytes_ -= std::min(uncommitted_bytes_, bytes);
  }
  log_.CommitTo(index);
  // A leader that is not a voter leads only until its removal is committed.
  const bool is_settled = configurations_.back().first <= index;
  const bool is_removed = !configuration().IsVoter(options_.id);
  if (role_ == Role::kLeader && is_settled && is_removed) {
    BecomeFollower(term_, kNoNode);
  }
}

// Commits by counting, and only entries of this term (paper, section 5.4.2).
void Core::CommitByCounting() {
  if (role_ != Role::kLeader) return;
  const LogIndex index = configuration().QuorumIndex([this](NodeId node) {
    if (node == options_.id) return log_.durable();
    const Progress* follower = FindProgress(node);
    return follower ? follower->match : LogIndex{};
  });
  if (index > log_.commit() && log_.TermAt(index) == term_) CommitTo(index);
}

void Core::OnAppendResponse(const Message& message) {
  Progress* follower = FindProgress(message.from);
  if (role_ != Role::kLeader || !follower || message.log_index > log_.last_index()) return;
  follower->last_contact = now_;
  if (message.reject) {
    const LogIndex agreement = log_.FindAgreement(message.hint_index, message.hint_term);
    follower->OnRefused(message.log_index, agreement.Next());
    return NoteIfSendable(*follower);
  }
  follower->OnAcknowledged(message.log_index);
  const bool has_what_it_lacked = follower->match.Next() >= log_.first_index();
  if (follower->state == Progress::State::kProbe ||
      (follower->state == Progress::State::kSnapshot && has_what_it_lacked)) {
    follower->BecomeReplicate();
  }
  if (follower->match >= log_.commit()) follower->offer.reset();
  NoteIfSendable(*follower);
  CommitByCounting();  // may end the leadership, and with it `follower`
  TellTransfereeIfLevel();
}

void Core::NoteIfSendable(const Progress& follower) {
  const bool has_more = follower.next <= log_.last_index() && follower.MaySend(options_);
  if (has_more || follower.ping_due) appends_due_ = true;
}

// An empty append arrives behind the entries. A heartbeat would commit only what the follower has
// acknowledged.
void Core::AnnounceCommit() {
  if (role_ != Role::kLeader) return;
  for (Progress& follower : followers_) {
    if (follower.state != Progress::State::kReplicate || !follower.MaySend(options_)) continue;
    follower.ping_due = true;
    appends_due_ = true;
  }
}

// Every node has a replica of shard 1, so each of its entries would cost every node a message and a
// sync. No commit waits for a learner, so one append for each heartbeat is enough.
bool Core::MayDeferEntries(const Progress& follower) const {
  return follower.sent_since_heartbeat && follower.state == Progress::State::kReplicate &&
         !follower.ping_due && now_ >= follower.reads_until &&
         !configuration().IsVoter(follower.id) && follower.next > configurations_.back().first &&
         follower.next >= log_.cache_first() &&
         log_.last_index() < follower.next + kDeferredEntriesMax &&
         log_.CachedBytes(follower.next, log_.last_index()) < kDeferredBytesMax;
}

void Core::SendAppends() {
  appends_due_ = false;
  for (Progress& follower : followers_) {
    if (MayDeferEntries(follower)) continue;
    SendEntries(follower);
    if (!std::exchange(follower.ping_due, false)) continue;
    if (NeedsSnapshot(follower)) {
      OfferSnapshot(follower);
      continue;
    }
    SendAppend(follower, {});
  }
}

// Everything from `next` on, in as many messages as the bounds allow.
void Core::SendEntries(Progress& follower) {
  while (follower.next <= log_.last_index() && follower.MaySend(options_)) {
    if (NeedsSnapshot(follower)) return OfferSnapshot(follower);
    const std::size_t in_flight = follower.inflights.bytes();
    const std::size_t room = options_.inflight_bytes_max - in_flight;
    const std::size_t bytes_max = std::min(options_.append_bytes_max, room);
    if (follower.next < log_.cache_first()) {
      follower.fetching = true;
      fetches_.push_back({.follower = follower.id,
                          .first = follower.next,
                          .end = log_.cache_first(),
                          .bytes_max = bytes_max});
      return;
    }
    std::vector<Entry> entries = log_.Cached(follower.next, log_.last_index().Next(), bytes_max);
    const bool is_too_much = entries.front().SizeBytes() > room;
    if (is_too_much && in_flight > 0) return;
    SendAppend(follower, std::move(entries));
  }
}

void Core::SendAppend(Progress& follower, std::vector<Entry> entries) {
  Message request = NewMessage(MessageType::kAppendRequest, follower.id);
  request.log_index = follower.next.Previous();
  request.log_term = log_.TermAt(request.log_index);
  request.commit = log_.commit();
  if (!entries.empty()) {
    std::size_t bytes = 0;
    for (const Entry& entry : entries) bytes += entry.SizeBytes();
    follower.OnSent(entries.back().index, bytes);
    follower.sent_since_heartbeat = true;
  }
  request.entries = std::move(entries);
  SendNow(std::move(request));
}

void Core::OnFetched(NodeId node, std::vector<Entry> entries, MonotonicTime now) {
  AdvanceTime(now);
  Progress* follower = FindProgress(node);
  if (role_ != Role::kLeader || !follower || !follower->fetching) return;
  follower->fetching = false;
  if (entries.empty()) {
    // The next heartbeat's answer tries again; trying at once could spin on a failing disk.
    follower->BecomeProbe(follower->next);
    follower->probed = true;
    return;
  }
  // The answer may be to a question of an earlier leadership, or to one that an acknowledgement or
  // a refusal has overtaken: then `next` has moved and is asked for again.
  LogIndex expected = follower->next;
  bool is_usable = follower->MaySend(options_);
  for (const Entry& entry : entries) {
    is_usable = is_usable && entry.index == expected && log_.Matches(entry.index, entry.term);
    expected = expected.Next();
  }
  if (is_usable) SendAppend(*follower, std::move(entries));
  NoteIfSendable(*follower);
}

}  // namespace seshat
