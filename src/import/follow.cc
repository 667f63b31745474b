// Following a running source, and the cutover.
#include <algorithm>
#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "batch_queue.h"
#include "import_failure.h"
#include "import_run.h"
#include "primary_follower.h"
#include "seshat/import/import.h"
#include "source_primaries.h"

namespace seshat {
namespace {

using SteadyClock = std::chrono::steady_clock;

// Commits the primaries' streams from where the checkpoint is. Threads: owned by its user.
class Following {
 public:
  // Pre: the run owns the checkpoint. Lifetime: its arguments outlive it.
  Following(ImportRun& run, const std::vector<SourcePrimary>& primaries)
      : run_(run), primaries_(primaries), offsets_(primaries.size()) {}

  // Throws TakenOver.
  void RunUntil(const std::function<bool()>& is_done);

 private:
  struct Offsets {
    std::atomic<std::uint64_t> committed = 0;
    std::atomic<std::uint64_t> at_source = 0;
  };

  [[noreturn]] void WatchSource();
  std::string DescribeLag() const;

  ImportRun& run_;
  const std::vector<SourcePrimary>& primaries_;
  std::vector<Offsets> offsets_;
  std::uint64_t bytes_ = 0;  // of the commands that were committed
  std::atomic<bool> source_answers_ = false;
  BatchQueue queue_;  // last, because its threads use the others
};

void Following::RunUntil(const std::function<bool()>& is_done) {
  for (std::size_t i = 0; i < primaries_.size(); ++i) {
    const std::optional<StreamPosition> position = run_.target.checkpoint()->primaries[i].position;
    if (position) offsets_[i].committed = position->offset;
    queue_.Start([this, i, position] {
      PrimaryFollower(primaries_, i, position, offsets_[i].committed, run_.rules, queue_,
                      run_.report)
          .Run();
    });
  }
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
        for (std::size_t i = 0; i < links.size(); ++i) {
          offsets_[i].at_source = ReadStreamEnd(links[i]).offset;
        }
        source_answers_ = true;
        queue_.Pause(std::chrono::milliseconds(250));
      }
    } catch (const ImportFailure& failure) {
      if (!failure.IsTemporary()) throw;
      source_answers_ = false;
      queue_.Pause(std::chrono::seconds(1));
    }
  }
}

std::string Following::DescribeLag() const {
  const ImportCheckpoint& checkpoint = *run_.target.checkpoint();
  std::uint64_t lag = 0;
  std::uint64_t offset = 0;
  for (const Offsets& each : offsets_) {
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

void RequireSlotsOf(const ImportCheckpoint& checkpoint,
                    const std::vector<SourcePrimary>& primaries) {
  if (!std::ranges::equal(checkpoint.primaries, primaries, {}, &FollowedPrimary::slots,
                          &SourcePrimary::slots)) {
    FailImport(ErrorCode::kFailedPrecondition,
               "the source's primaries have other slots than those that were followed; --follow "
               "--resync erases the target and copies again");
  }
}

// Makes this run the owner of the checkpoint, which a running follower may be changing. False: the
// streams cannot resume from it.
bool TakeOver(ImportRun& run) {
  while (true) {
    const std::optional<ImportCheckpoint> checkpoint = run.target.Load();
    if (!checkpoint || !checkpoint->CanResume()) return false;
    try {
      run.target.Store(*checkpoint);
      run.ResumeReplay();
      return true;
    } catch (const TakenOver&) {
      continue;
    }
  }
}

// Returns when another run has taken over.
void FollowOnce(ImportRun& run) {
  const std::vector<SourcePrimary> primaries = FindPrimaries({*run.options.server});
  RequireSlotsAtRest(primaries);
  const std::optional<ImportCheckpoint> earlier = run.target.Load();
  const bool resumes = !run.options.resyncs && earlier && earlier->CanResume();
  if (resumes) RequireSlotsOf(*earlier, primaries);
  if (resumes && TakeOver(run)) {
    run.report.Notice("resuming from the checkpoint in the target");
  } else {
    run.BeginReplay(UnreadPrimaries(primaries));
  }
  try {
    Following(run, primaries).RunUntil([] { return false; });
  } catch (const ImportFailure&) {
    if (!resumes) run.Withdraw();
    throw;
  } catch (const TakenOver&) {
    return;
  }
}

bool HasReached(const ImportCheckpoint& checkpoint, const std::vector<StreamPosition>& ends) {
  return checkpoint.CanResume() &&
         std::ranges::equal(checkpoint.primaries, ends, [](const auto& primary, const auto& end) {
           return primary.position->replication_id == end.replication_id &&
                  primary.position->offset >= end.offset;
         });
}

// A follower that is far behind keeps the source's backlog alive, so it may finish its work first.
void AwaitFollower(ImportRun& run, const std::vector<StreamPosition>& ends) {
  std::optional<ImportCheckpoint> last = run.target.Load();
  for (auto changed_at = SteadyClock::now(); last && !HasReached(*last, ends);) {
    if (SteadyClock::now() - changed_at > std::chrono::seconds(2)) return;
    run.report.Progress("waiting for the follower");
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
    if (run.target.Load() != last) changed_at = SteadyClock::now();
    last = run.target.checkpoint();
  }
}

void TakeOverForCutover(ImportRun& run) {
  if (TakeOver(run)) return;
  FailImport(ErrorCode::kFailedPrecondition,
             "the copy in the target is incomplete, so there can be no cutover yet");
}

void CatchUp(ImportRun& run) {
  const std::vector<SourcePrimary> primaries = FindPrimaries({*run.options.server});
  RequireSlotsOf(*run.target.checkpoint(), primaries);
  RequireSlotsAtRest(primaries);
  std::vector<StreamPosition> ends;
  for (const SourcePrimary& primary : primaries) {
    ServerLink link(primary.endpoint);
    ends.push_back(ReadStreamEnd(link));
  }
  AwaitFollower(run, ends);
  TakeOverForCutover(run);
  const auto is_done = [&] { return HasReached(*run.target.checkpoint(), ends); };
  if (!is_done()) Following(run, primaries).RunUntil(is_done);
}

}  // namespace

Result<std::string> FollowSource(const ImportOptions& options) {
  return RunImport(options, Duration::max(), [&](ImportRun& run) -> std::string {
    if (run.target.checkpoint() && run.target.checkpoint()->phase == ImportPhase::kCutover) {
      FailImport(ErrorCode::kFailedPrecondition, "a cutover has begun; finish it with --cutover");
    }
    // A source that drops its replica because the copy is too slow would do so without end.
    for (int attempts_left = 3;; --attempts_left) {
      try {
        FollowOnce(run);
        return "Stopped following: a cutover or another import has taken over.";
      } catch (const ImportFailure& failure) {
        const bool has_begun = run.target.checkpoint() && !run.target.checkpoint()->CanResume();
        if (!failure.IsTemporary() || !has_begun || attempts_left == 1) throw;
        run.report.Notice(failure.error.message());
        std::this_thread::sleep_for(std::chrono::seconds(1));
      }
    }
  });
}

Result<std::string> CutOver(const ImportOptions& options) {
  return RunImport(options, kTargetPatience, [&](ImportRun& run) -> std::string {
    const std::optional<ImportCheckpoint> checkpoint = run.target.checkpoint();
    if (!checkpoint || checkpoint->phase == ImportPhase::kCopy) {
      FailImport(ErrorCode::kFailedPrecondition,
                 "the target is not following a source; if an earlier cutover has finished, "
                 "nothing is left to do");
    }
    if (checkpoint->phase == ImportPhase::kFailed) {
      FailImport(ErrorCode::kFailedPrecondition,
                 "a command of the source has failed in the target; copy again with --resync");
    }
    if (checkpoint->phase == ImportPhase::kReplay) {
      options.abandons_source ? TakeOverForCutover(run) : CatchUp(run);
    }
    run.EndReplay();
    return "The cutover is complete. Clients can use the target now.";
  });
}

}  // namespace seshat
