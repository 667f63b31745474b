#include "follow/follow.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "batch_queue.h"
#include "follow/cutover_receipt.h"
#include "follow/primary_follower.h"
#include "import_failure.h"
#include "import_run.h"
#include "seshat/base/mutex.h"
#include "seshat/import/import.h"
#include "source_primaries.h"
#include "source_state.h"

namespace seshat {
namespace {

using SteadyClock = std::chrono::steady_clock;

// Commits the primaries' streams from where the checkpoint is. Threads: owned by its user.
class Following {
 public:
  // Lifetime: its arguments outlive it.
  Following(ImportRun& run, const std::vector<SourcePrimary>& primaries)
      : run_(run), primaries_(primaries), offsets_(primaries.size()) {}

  void EndAt(std::size_t primary, std::uint64_t offset) { offsets_[primary].end = offset; }
  // Reads the streams from these positions. A snapshot waits for RunUntil.
  void Start(const std::vector<FollowedPrimary>& followed);
  // Until each primary has agreed to send one. Pre: Start was given no position.
  void AwaitSnapshots();
  // Pre: the run owns the checkpoint. Throws TakenOver.
  void RunUntil(const std::function<bool()>& is_done);

 private:
  [[noreturn]] void WatchSource();
  bool Look(ServerLink& link, const RedisEndpoint& endpoint, StreamProgress& progress);
  void RecordReplicas();
  std::string DescribeLag() const;

  ImportRun& run_;
  const std::vector<SourcePrimary>& primaries_;
  std::vector<StreamProgress> offsets_;
  std::uint64_t bytes_ = 0;  // of the commands that were committed
  std::atomic<bool> source_answers_ = false;
  Mutex mutex_;
  std::set<std::string> seen_replicas_ SESHAT_GUARDED_BY(mutex_);
  BatchQueue queue_;  // last, because its threads use the others
};

void Following::Start(const std::vector<FollowedPrimary>& followed) {
  for (std::size_t i = 0; i < primaries_.size(); ++i) {
    const std::optional<StreamPosition> position = followed[i].position;
    if (position) offsets_[i].committed = position->offset;
    queue_.Start([this, i, position] {
      PrimaryFollower(primaries_, i, position, offsets_[i], run_.rules, queue_, run_.report).Run();
    });
  }
}

void Following::AwaitSnapshots() {
  for (const StreamProgress& each : offsets_) {
    while (!each.is_snapshot_granted) queue_.Pop();  // has no batch yet, but throws a refusal
  }
}

void Following::RunUntil(const std::function<bool()>& is_done) {
  for (StreamProgress& each : offsets_) each.is_target_ready = true;
  queue_.Start([this] { WatchSource(); });
  for (auto checked_at = SteadyClock::now(); !is_done();) {
    if (const std::optional<ImportBatch> batch = queue_.Pop()) {
      run_.target.Commit(*batch);
      bytes_ += batch->commands.bytes().size();
      if (batch->position) offsets_[batch->primary].committed = batch->position->offset;
    } else if (SteadyClock::now() - checked_at > std::chrono::milliseconds(500)) {
      run_.target.CheckOwnership();
      checked_at = SteadyClock::now();
    }
    RecordReplicas();
    run_.report.Progress(DescribeLag());
  }
}

// A stream does not tell how much is still to come, nor that a slot has left its primary.
void Following::WatchSource() {
  constexpr int kLooksPerConnection = 20;
  while (true) {
    try {
      const std::vector<SourcePrimary> now = FindPrimaries(EndpointsOf(primaries_));
      RequireSameSlots(primaries_, now);
      std::vector<ServerLink> links;
      for (const SourcePrimary& primary : now) links.emplace_back(primary.endpoint);
      for (int look = 0; look < kLooksPerConnection; ++look) {
        bool is_known = true;
        for (std::size_t i = 0; i < links.size(); ++i) {
          is_known &= Look(links[i], now[i].endpoint, offsets_[i]);
        }
        source_answers_ = is_known;
        queue_.Pause(std::chrono::milliseconds(is_known ? 250 : 1000));
      }
    } catch (const ImportFailure& failure) {
      if (!failure.IsTemporary()) throw;
      source_answers_ = false;
      for (StreamProgress& each : offsets_) each.must_disconnect = false;
      queue_.Pause(std::chrono::seconds(1));
    }
  }
}

// False: it is a replica whose primary cannot be asked, so the lag is unknown.
bool Following::Look(ServerLink& link, const RedisEndpoint& endpoint, StreamProgress& progress) {
  SourceState state = ReadSourceState(link);
  progress.must_disconnect = state.is_shutting_down && progress.committed >= state.end.offset;
  if (state.needs_replicas) {
    run_.report.NoticeOnce(link.name() + " counts the importer for min-replicas-to-write");
  }
  if (state.is_failing_over && !state.is_replica && state.replicas.empty()) {
    run_.report.NoticeOnce(link.name() + " has no replica to fail over to; run FAILOVER ABORT");
  }
  if (state.is_replica) {
    const std::optional<RedisEndpoint> origin = FindOrigin(endpoint);
    if (!origin) return false;
    ServerLink primary(*origin);
    state = ReadSourceState(primary);
  }
  progress.at_source = state.end.offset;
  const MutexLock lock(mutex_);
  seen_replicas_.merge(state.replicas);
  return true;
}

// A primary forgets a replica that is promoted, and the cutover must ask that one. A Redis Cluster
// knows its primaries itself.
void Following::RecordReplicas() {
  constexpr std::size_t kReplicasMax = 32;
  ImportCheckpoint checkpoint = *run_.target.checkpoint();
  if (primaries_.size() > 1 || !checkpoint.CanResume() ||
      checkpoint.replicas.size() >= kReplicasMax) {
    return;
  }
  {
    const MutexLock lock(mutex_);
    checkpoint.replicas.merge(seen_replicas_);
  }
  if (checkpoint != run_.target.checkpoint()) run_.target.Store(checkpoint);
}

std::string Following::DescribeLag() const {
  const ImportCheckpoint& checkpoint = *run_.target.checkpoint();
  std::uint64_t lag = 0;
  std::uint64_t offset = 0;
  for (const StreamProgress& each : offsets_) {
    if (each.committed == 0 && !checkpoint.CanResume()) {
      return fmt::format("copying: {}, {} MiB", Counted(checkpoint.key_count, "key"), bytes_ >> 20);
    }
    lag += std::max(each.at_source.load(), each.committed.load()) - each.committed;
    offset += each.committed;
  }
  return fmt::format("following: offset {}, lag {}", offset,
                     source_answers_ ? Counted(lag, "byte") : "unknown");
}

std::vector<FollowedPrimary> UnreadPrimaries(const std::vector<SourcePrimary>& primaries) {
  std::vector<FollowedPrimary> followed;
  for (const SourcePrimary& primary : primaries) followed.push_back({.slots = primary.slots});
  return followed;
}

// Makes this run the owner of the checkpoint, which a running follower may be changing. False: the
// streams cannot resume from it.
bool TakeOver(ImportRun& run) {
  while (true) {
    const std::optional<ImportCheckpoint> checkpoint = run.target.Load();
    if (!checkpoint || !checkpoint->CanResume()) return false;
    if (TryTakeOver(run)) return true;
  }
}

void RequireSourceOf(const ImportCheckpoint& checkpoint,
                     const std::vector<SourcePrimary>& primaries) {
  RequireSlotsOf(checkpoint, primaries);
  for (std::size_t i = 0; i < primaries.size(); ++i) {
    ServerLink link(primaries[i].endpoint);
    RequireStreamOf(
        checkpoint.primaries[i], primaries[i], ReadSourceState(link),
        "--cutover --force keeps the copy as it is; --follow --resync erases it and copies again");
  }
}

// Returns when the run has lost the checkpoint.
void FollowOnce(ImportRun& run) {
  const std::vector<SourcePrimary> primaries = FindPrimaries({*run.options.server});
  RequireSlotsAtRest(primaries);
  const std::optional<ImportCheckpoint> earlier = run.target.Load();
  const bool resumes = !run.options.resyncs && earlier && earlier->CanResume();
  if (resumes) RequireSourceOf(*earlier, primaries);
  const std::vector<FollowedPrimary> unread = UnreadPrimaries(primaries);
  Following following(run, primaries);
  if (resumes && TakeOver(run)) {
    run.report.Notice("resuming from the checkpoint in the target");
    following.Start(run.target.checkpoint()->primaries);
  } else if (run.options.resyncs && earlier) {
    // The earlier copy may be the only one, so it stays until the next is on its way.
    run.UseReplayRules();
    following.Start(unread);
    following.AwaitSnapshots();
    run.target.Load();
    run.BeginReplay(unread);
  } else {
    run.BeginReplay(unread);
    following.Start(unread);
  }
  try {
    following.RunUntil([] { return false; });
  } catch (const ImportFailure&) {
    if (!resumes) run.Withdraw();
    throw;
  } catch (const TakenOver&) {
    return;
  }
}

}  // namespace

void RequireSlotsOf(const ImportCheckpoint& checkpoint,
                    const std::vector<SourcePrimary>& primaries) {
  if (!std::ranges::equal(checkpoint.primaries, primaries, {}, &FollowedPrimary::slots,
                          &SourcePrimary::slots)) {
    FailImport(ErrorCode::kFailedPrecondition,
               "the source's primaries have other slots than those that were followed; --follow "
               "--resync erases the target and copies again");
  }
}

void RequireStreamOf(const FollowedPrimary& followed, const SourcePrimary& primary,
                     const SourceState& state, std::string_view advice) {
  if (!followed.position || state.end.replication_id.empty()) return;
  const std::string& id = followed.position->replication_id;
  if (id == state.end.replication_id || id == state.inherited_id) return;
  FailImport(
      ErrorCode::kIo,
      "{} does not have the writes that were followed, so the copy may come from another server; "
      "check the address. If it is right, the source has lost its replication history: {}",
      primary.endpoint.Name(), advice);
}

bool TryTakeOver(ImportRun& run) {
  run.RequireSameFilter();
  try {
    run.target.Store(run.target.checkpoint().value());
  } catch (const TakenOver&) {
    return false;
  }
  run.ResumeReplay();
  return true;
}

void FollowUntil(ImportRun& run, const std::vector<SourcePrimary>& primaries,
                 const std::vector<SourceState>& goal, const std::function<bool()>& is_done) {
  Following following(run, primaries);
  for (std::size_t i = 0; i < goal.size(); ++i) following.EndAt(i, goal[i].end.offset);
  following.Start(run.target.checkpoint()->primaries);
  following.RunUntil(is_done);
}

Result<std::string> FollowSource(const ImportOptions& options) {
  return RunImport(options, Duration::max(), [&](ImportRun& run) -> std::string {
    if (!options.resyncs && run.target.checkpoint() &&
        run.target.checkpoint()->phase == ImportPhase::kCutover) {
      FailImport(ErrorCode::kFailedPrecondition, "a cutover has begun; finish it with --cutover");
    }
    // A source that drops its replica because the copy is too slow would do so without end.
    for (int attempts_left = 3;; --attempts_left) {
      try {
        FollowOnce(run);
        return ExplainLostCheckpoint(run);
      } catch (const ImportFailure& failure) {
        const bool has_begun = run.target.checkpoint() && !run.target.checkpoint()->CanResume();
        if (!failure.IsTemporary() || !has_begun || attempts_left == 1) throw;
        run.report.Notice(failure.error.message());
        std::this_thread::sleep_for(std::chrono::seconds(1));
      }
    }
  });
}

}  // namespace seshat
