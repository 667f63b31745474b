#include "seshat/raft/snapshot_keeper.h"

#include <algorithm>
#include <utility>

#include "codec/state_codec.h"
#include "seshat/ports/periodic_task.h"

namespace seshat {

SnapshotKeeper::SnapshotKeeper(const SnapshotPolicy& policy, const SnapshotKeeperPorts& ports)
    : policy_(policy), ports_(ports), last_begun_at_(ports.clock->Now()) {
  const auto kept = ports_.store->Kept();
  if (kept.empty()) return;
  status_.last_kept_at = kept.front()->created_at();
  status_.last_name = kept.front()->name();
  status_.last_size_bytes = kept.front()->size_bytes();
}

SnapshotKeeper::~SnapshotKeeper() = default;

// The snapshot may be of a replica that was dropped since. It must not make this one cut its log
// above its durable state, and only at the first opening is all that is applied durable.
void SnapshotKeeper::Introduce(GroupId group, GroupDriver& driver) {
  {
    const MutexLock lock(mutex_);
    if (!introduced_.insert(group).second) return;
  }
  const auto kept = ports_.store->Kept();
  if (kept.empty()) return;
  for (const GroupSnapshot& held : kept.front()->groups()) {
    if (held.group != group) continue;
    Result<SnapshotDescriptor> snapshot = DecodeSnapshotMetadata(held.metadata);
    if (snapshot && snapshot->index <= driver.AppliedAtOpen())
      driver.OnSnapshotKept(*std::move(snapshot));
  }
}

void SnapshotKeeper::Start() {
  RunPeriodically(*ports_.worker, *ports_.clock, policy_.check_interval, [this] {
    if (is_stopped()) return false;
    if (IsDue(ports_.clock->Now()) && Claim()) Take([](const Status&) {});
    return true;
  });
}

void SnapshotKeeper::Stop() {
  const MutexLock lock(mutex_);
  is_stopped_ = true;
}

bool SnapshotKeeper::is_stopped() const {
  const MutexLock lock(mutex_);
  return is_stopped_;
}

SnapshotKeeperStatus SnapshotKeeper::status() const {
  const MutexLock lock(mutex_);
  return status_;
}

bool SnapshotKeeper::TakeNow(Done done) {
  if (!ClaimOrRefuse(done)) return false;
  ports_.worker->Post([this, done = std::move(done)]() mutable { Take(std::move(done)); });
  return true;
}

bool SnapshotKeeper::CatchUpAndTake(Done done) {
  if (!ClaimOrRefuse(done)) return false;
  const auto groups = ports_.groups->All();
  // One arrival for each group and one for this call, as there may be no group.
  const auto waiting = std::make_shared<CatchingUp>(groups.size() + 1, std::move(done));
  for (const auto& [group, driver] : groups) {
    driver->RequestRead([this, waiting, group](Result<ReadPermit> permit) {
      ports_.worker->Post([this, waiting, group, permit = std::move(permit)] {
        if (!permit && !is_stopped()) {
          waiting->is_behind = true;
          if (ports_.on_behind) ports_.on_behind(group, permit.error());
        }
        Arrive(*waiting);
      });
    });
  }
  ports_.worker->Post([this, waiting] { Arrive(*waiting); });
  return true;
}

void SnapshotKeeper::Arrive(CatchingUp& waiting) {
  if (--waiting.arrivals_due == 0) Take(std::move(waiting.done), waiting.is_behind);
}

bool SnapshotKeeper::ClaimOrRefuse(Done& done) {
  if (Claim()) return true;
  done(MakeError(ErrorCode::kFailedPrecondition, "a snapshot is being taken already"));
  return false;
}

bool SnapshotKeeper::Claim() {
  const MutexLock lock(mutex_);
  if (status_.is_taking) return false;
  status_.is_taking = true;
  status_.taking_since = ports_.clock->Now();
  return true;
}

bool SnapshotKeeper::IsDue(MonotonicTime now) const {
  if (now < not_before_) return false;
  const auto groups = ports_.groups->All();
  std::uint64_t log_bytes = 0;
  return std::ranges::any_of(groups, [&](const auto& each) {
    const GroupStatus status = each.second->GetStatus();
    if (status.core.needs_snapshot) return true;
    log_bytes += status.log_bytes_since_snapshot;
    if (log_bytes >= policy_.log_bytes) return true;
    return status.entries_since_snapshot >= policy_.entries &&
           now >= last_begun_at_ + policy_.interval;
  });
}

void SnapshotKeeper::Take(Done done, bool is_behind) {
  if (is_stopped()) {
    {
      const MutexLock lock(mutex_);
      status_.is_taking = false;
    }
    return done(MakeError(ErrorCode::kCancelled, "the node is stopping"));
  }
  auto taking = std::make_shared<Taking>();
  taking->done = std::move(done);
  taking->is_behind = is_behind;
  taking->begun_at = ports_.clock->Now();
  last_begun_at_ = taking->begun_at;
  // Before the picture: a group that comes meanwhile is in it, but nobody asks for it.
  for (const auto& [group, driver] : ports_.groups->All()) {
    taking->groups.push_back(group);
    taking->drivers[group] = driver;
  }
  if (ports_.may_take) {
    if (Status may = ports_.may_take(); !may) return Finish(*taking, may, nullptr);
  }
  Result<std::shared_ptr<Snapshot>> snapshot = ports_.store->Take(ports_.clock->WallNow());
  if (!snapshot) return Finish(*taking, std::unexpected(std::move(snapshot).error()), nullptr);
  taking->snapshot = *std::move(snapshot);
  DescribeNext(taking);
}

// What each group's picture holds is read from the picture; what the log says of that place, the
// group knows.
void SnapshotKeeper::DescribeNext(const std::shared_ptr<Taking>& taking) {
  if (taking->next == taking->groups.size()) return Keep(taking);
  const GroupId group = taking->groups[taking->next++];
  const std::shared_ptr<GroupDriver> driver = taking->drivers[group].lock();
  if (driver == nullptr) return DescribeNext(taking);
  Result<std::unique_ptr<StateView>> view = taking->snapshot->View(group);
  // A group whose families are made this moment is in the next one.
  if (!view && view.error().code() == ErrorCode::kNotFound) return DescribeNext(taking);
  if (!view) return Finish(*taking, std::unexpected(view.error()), nullptr);
  taking->view = *std::move(view);
  const Result<StateFacts> facts = driver->Describe(*taking->view);
  if (!facts) return Finish(*taking, std::unexpected(facts.error()), nullptr);
  driver->DescribeAt(facts->index, [this, taking, group,
                                    facts = *facts](std::optional<SnapshotDescriptor> described) {
    ports_.worker->Post([this, taking, group, facts, described = std::move(described)]() mutable {
      // Else: overtaken by a snapshot that came in. Nothing applied yet, or no voters known: of no
      // use to anybody.
      const bool is_useful = described && described->index > LogIndex{} &&
                             described->term == facts.term &&
                             !described->configuration.voters.empty();
      if (is_useful) {
        described->key_count = facts.key_count;
        described->digest = facts.digest;
        described->size_bytes = taking->snapshot->size_bytes();
        taking->described.emplace_back(group, *std::move(described));
      }
      DescribeNext(taking);
    });
  });
}

void SnapshotKeeper::Keep(const std::shared_ptr<Taking>& taking) {
  // Groups that have stopped would be missing.
  if (is_stopped()) {
    return Finish(*taking, MakeError(ErrorCode::kCancelled, "the node is stopping"), nullptr);
  }
  if (taking->described.empty()) {
    return Finish(*taking, MakeError(ErrorCode::kFailedPrecondition, "nothing is applied yet"),
                  nullptr);
  }
  LogIndex highest;
  std::vector<GroupSnapshot> groups;
  for (const auto& [group, snapshot] : taking->described) {
    highest = std::max(highest, snapshot.index);
    groups.push_back(
        {.group = group,
         .metadata = EncodeSnapshotMetadata(snapshot, taking->snapshot->created_at())});
  }
  Result<std::shared_ptr<const Snapshot>> kept =
      ports_.store->Keep(std::move(taking->snapshot), highest, std::move(groups));
  if (!kept) return Finish(*taking, std::unexpected(std::move(kept).error()), nullptr);
  for (auto& [group, snapshot] : taking->described) {
    if (const auto driver = taking->drivers[group].lock())
      driver->OnSnapshotKept(std::move(snapshot));
  }
  Finish(*taking, {}, *std::move(kept));
}

void SnapshotKeeper::Finish(Taking& taking, const Status& status,
                            std::shared_ptr<const Snapshot> kept) {
  const MonotonicTime now = ports_.clock->Now();
  not_before_ = now + (status ? Duration(0) : policy_.retry_delay);
  {
    const MutexLock lock(mutex_);
    status_.is_taking = false;
    status_.has_last_failed = !status || taking.is_behind;
    status_.last_took = now - taking.begun_at;
    if (status) {
      status_.last_kept_at = ports_.clock->WallNow();
      status_.last_name = kept->name();
      status_.last_size_bytes = kept->size_bytes();
      ++status_.taken;
    }
  }
  taking.view.reset();
  taking.snapshot.reset();
  if (ports_.on_taken) {
    ports_.on_taken(status, kept == nullptr ? "" : kept->name(), now - taking.begun_at);
  }
  if (!status || !taking.is_behind) return taking.done(status);
  taking.done(MakeError(ErrorCode::kUnavailable,
                        "the node could not catch up with a majority, so its snapshot " +
                            kept->name() + " may lack acknowledged writes"));
}

}  // namespace seshat
