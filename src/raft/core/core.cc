// The clock of a Core, and the making of Readys.
#include "seshat/raft/core.h"

#include <algorithm>
#include <utility>

#include "seshat/base/check.h"

namespace seshat {

Core::Core(const CoreOptions& options, RestoredState restored, MonotonicTime now)
    : options_(options),
      random_(options.seed),
      now_(now),
      term_(restored.hard_state.term),
      vote_(restored.hard_state.vote),
      promise_(std::max(restored.hard_state.promise, options.stickiness)),
      written_(restored.hard_state),
      durable_(restored.hard_state),
      log_(restored, options.cached_bytes_max,
           options.cached_bytes_max + options.uncommitted_bytes_max),
      restored_promise_until_(now + restored.hard_state.promise),
      sticky_until_(now) {
  SESHAT_CHECK(ValidateCoreOptions(options).has_value());
  SESHAT_CHECK(ValidateRestoredState(restored).has_value());
  configurations_.emplace_back(restored.snapshot.index, std::move(restored.snapshot.configuration));
  for (auto& entry : restored.configurations) configurations_.push_back(std::move(entry));
  // Read rule 7: the leader of before the crash may still count on the promise of then. Nobody
  // counts on a group's only voter, unless it was not alone in a configuration that may still hold.
  const bool is_alone = std::ranges::all_of(LiveConfigurations(), [this](const auto& at) {
    return at.second.IsSingleVoter(options_.id);
  });
  if (restored.is_restart && !is_alone) sticky_until_ = now + promise_;
  role_ = PassiveRole();
  ResetElectionTimer();
  if (configuration().IsSingleVoter(options_.id)) election_deadline_ = sticky_until_;
}

void Core::AdvanceTime(MonotonicTime now) {
  now_ = std::max(now_, now);
  // The predecessor's promise has run out; from here on only our own can bind us.
  if (promise_ > options_.stickiness && now_ >= restored_promise_until_) {
    promise_ = options_.stickiness;
  }
}

void Core::Tick(MonotonicTime now, MonotonicTime heard_until) {
  AdvanceTime(now);
  heard_until = std::min(heard_until, now_);
  if (role_ != Role::kLeader) {
    if (heard_until >= NextDeadline()) StartPreVote();
    return;
  }
  if (QuorumContact() + options_.election_timeout_max <= heard_until) {
    // Check-quorum: a leader cut off from its followers must stop answering for them.
    StepDown();
    return;
  }
  if (now_ >= transfer_deadline_) {
    if (steps_down_at_deadline_) return StepDown();
    transferee_ = kNoNode;
  }
  if (now_ >= heartbeat_due_) heartbeats_due_ = true;
}

MonotonicTime Core::NextDeadline() const {
  if (role_ != Role::kLeader) return MayCampaign() ? election_deadline_ + campaign_delay_ : kNever;
  if (followers_.empty()) return kNever;
  const MonotonicTime transfer = transferee_ == kNoNode ? kNever : transfer_deadline_;
  return std::min({heartbeat_due_, QuorumContact() + options_.election_timeout_max, transfer});
}

Result<ProposalPosition> Core::Propose(Payload data, MonotonicTime now, FeatureLevel level) {
  AdvanceTime(now);
  const std::size_t bytes = Entry::kOverheadBytes + (data ? data->size() : 0);
  if (Status may = CheckMayPropose(bytes); !may) return std::unexpected(may.error());
  AppendAsLeader(EntryType::kNormal, std::move(data), nullptr, level);
  return ProposalPosition{.term = term_, .index = log_.last_index()};
}

void Core::Campaign(MonotonicTime now) {
  AdvanceTime(now);
  if (role_ == Role::kLeader || !MayCampaign()) return;
  election_deadline_ = std::max(now_, sticky_until_);
  if (now_ >= election_deadline_) StartPreVote();
}

bool Core::IsHardStateUnwritten() const {
  return term_ != written_.term || vote_ != written_.vote || promise_ != written_.promise;
}

bool Core::IsHardStateDurable(Duration promise) const {
  return term_ == durable_.term && vote_ == durable_.vote && promise <= durable_.promise;
}

Message Core::NewMessage(MessageType type, NodeId to) const {
  Message message;
  message.type = type;
  message.term = term_;
  message.from = options_.id;
  message.to = to;
  return message;
}

void Core::SendOnceDurable(Message message, Duration promise) {
  auto& queue = IsHardStateDurable(promise) ? messages_ : messages_after_persist_;
  queue.push_back(std::move(message));
}

bool Core::HasReady() const {
  if (log_.HasUnwritten() || IsHardStateUnwritten()) return true;
  if (!messages_.empty() || !messages_after_persist_.empty()) return true;
  if (!reads_.empty() || !failed_reads_.empty() || !fetches_.empty()) return true;
  if (install_ || compact_ || offer_) return true;
  return role_ == Role::kLeader && (appends_due_ || heartbeats_due_ || IsReadRoundDue());
}

Ready Core::TakeReady() {
  Ready ready;
  ready.number = ++last_ready_;
  if (role_ == Role::kLeader) {
    if (IsReadRoundDue()) StartReadRound();
    if (heartbeats_due_) BroadcastHeartbeats();
    if (appends_due_) SendAppends();
  }
  TakeWrite(ready);
  ready.messages = std::exchange(messages_, {});
  ready.messages_after_persist = std::exchange(messages_after_persist_, {});
  ready.reads = std::exchange(reads_, {});
  ready.failed_reads = std::exchange(failed_reads_, {});
  ready.fetches = std::exchange(fetches_, {});
  ready.offer = std::exchange(offer_, {});
  return ready;
}

void Core::TakeWrite(Ready& ready) {
  ready.install = std::exchange(install_, {});
  ready.compact = std::exchange(compact_, {});
  RaftLog::Write write = log_.TakeUnwritten(ready.number);
  ready.truncate_from = write.truncate_from;
  ready.entries = std::move(write.entries);
  // The commit index is only a hint, so it never causes a write; it goes along with one.
  const bool is_moved = !ready.entries.empty() || ready.install.has_value();
  const bool carries_commit = is_moved && log_.commit() != written_.commit;
  if (!IsHardStateUnwritten() && !carries_commit) return;
  written_ = {.term = term_,
              .vote = vote_,
              .commit = log_.commit(),
              .promise = promise_,
              .dropped = written_.dropped};
  ready.hard_state = written_;
  hard_writes_.push_back({.number = ready.number, .state = written_});
}

void Core::OnPersisted(std::uint64_t number, MonotonicTime now) {
  AdvanceTime(now);
  SESHAT_CHECK(number > last_persisted_ && number <= last_ready_);
  last_persisted_ = number;
  while (!hard_writes_.empty() && hard_writes_.front().number <= number) {
    durable_ = hard_writes_.front().state;
    hard_writes_.pop_front();
  }
  log_.OnPersisted(number);
  switch (role_) {
    case Role::kLeader:
      CommitByCounting();
      break;
    case Role::kCandidate:
      CountOwnVoteIfDurable();
      break;
    case Role::kFollower:
    case Role::kLearner:
    case Role::kPreCandidate:
      if (ack_due_ && (!last_acked_ || std::min(log_.durable(), matched_) > *last_acked_)) {
        Acknowledge();
      }
      break;
  }
}

void Core::OnApplied(LogIndex index) {
  log_.AppliedTo(index);
}

CoreStatus Core::GetStatus() const {
  CoreStatus status{.id = options_.id,
                    .role = role_,
                    .term = term_,
                    .vote = vote_,
                    .leader = leader_,
                    .first_index = log_.first_index(),
                    .last_index = log_.last_index(),
                    .durable_index = log_.durable(),
                    .commit_index = log_.commit(),
                    .applied_index = log_.applied(),
                    .lease_until = LeaseUntil(),
                    .configuration = configuration(),
                    .configuration_index = configurations_.back().first,
                    .followers = {},
                    .needs_snapshot = false};
  for (const Progress& follower : followers_) {
    const bool waits = follower.state == Progress::State::kSnapshot;
    if (waits && !follower.offer && !MayOfferKept(follower)) status.needs_snapshot = true;
    status.followers.push_back(
        {.id = follower.id,
         .state = follower.state,
         .match = follower.match,
         .next = follower.next,
         .inflight_messages = follower.inflights.messages(),
         .last_contact = std::min(follower.last_contact, now_),
         .recently_active = now_ - follower.last_contact < options_.election_timeout_max,
         .is_learner = !configuration().IsVoter(follower.id)});
  }
  return status;
}

}  // namespace seshat
