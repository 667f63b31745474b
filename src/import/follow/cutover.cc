// The cutover. It succeeds only if the target has each primary's stream up to some moment, and from
// then until the target is ready they have stayed primaries and taken no write.
//
// A running follower does the catching up and is replaced last, so that it survives a refusal.
// Whatever reads all keys runs before the pause. That holds for a target that refuses other writers
// and undoes a failed transaction; any other can be compared only while writes are stopped.
#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "follow/cutover_receipt.h"
#include "follow/follow.h"
#include "follow/key_repair.h"
#include "follow/source_pause.h"
#include "follow/source_watch.h"
#include "import_failure.h"
#include "import_run.h"
#include "seshat/base/integer_text.h"
#include "seshat/import/import.h"
#include "seshat/rdb/quoted_text.h"
#include "verify.h"

namespace seshat {
namespace {

// A follower that commits nothing for this long is taken for dead.
constexpr std::chrono::seconds kBusyFollowerTimeout(10);
// The same, if the primary does not list it. It may be reconnecting, or follow a replica.
constexpr std::chrono::milliseconds kUnseenFollowerTimeout(400);

void RequireFollowedCopy(const std::optional<ImportCheckpoint>& checkpoint) {
  if (!checkpoint || checkpoint->phase == ImportPhase::kCopy) {
    FailImport(ErrorCode::kFailedPrecondition,
               "the target is not following a source; if an earlier cutover has finished, "
               "nothing is left to do");
  }
  if (checkpoint->phase == ImportPhase::kFailed) {
    FailImport(ErrorCode::kFailedPrecondition,
               "a command of the source has failed in the target; copy again with --resync");
  }
}

void RequireSnapshot(const ImportCheckpoint& checkpoint) {
  if (checkpoint.CanResume()) return;
  FailImport(ErrorCode::kFailedPrecondition,
             "the copy in the target is incomplete, so there can be no cutover yet");
}

// Loads the checkpoint until `is_done`. False: it has not changed for `timeout`.
bool AwaitFollower(ImportRun& run, const std::function<Duration()>& timeout,
                   const std::function<bool()>& is_done) {
  std::optional<ImportCheckpoint> last;
  for (auto changed_at = std::chrono::steady_clock::now();;) {
    const auto now = std::chrono::steady_clock::now();
    if (run.target.Load() != last) changed_at = std::chrono::steady_clock::now();
    last = run.target.checkpoint();
    RequireFollowedCopy(last);
    if (is_done()) return true;
    if (now - changed_at > timeout()) return false;
    run.report.Progress("waiting for the follower");
    std::this_thread::sleep_for(std::chrono::milliseconds(20));
  }
}

bool TryReplaceFollower(ImportRun& run) {
  const std::uint64_t follower = run.target.checkpoint()->owner;
  if (!TryTakeOver(run)) return false;
  LeaveCutoverReceipt(run, follower);
  return true;
}

// The user may not run a command, or the server has disabled it.
bool IsOfDeniedCommand(const ImportFailure& failure) {
  const std::string& message = failure.error.message();
  return message.contains("NOPERM") || message.contains("unknown command");
}

std::vector<SourcePrimary> FindCurrentPrimaries(const RedisEndpoint& server) {
  std::vector<SourcePrimary> primaries = FindPrimaries({server});
  for (SourcePrimary& primary : primaries) {
    const std::optional<RedisEndpoint> origin = FindOrigin(primary.endpoint);
    if (!origin) {
      FailImport(ErrorCode::kFailedPrecondition,
                 "{} is a replica whose primary cannot be asked; name the primary for the cutover",
                 primary.endpoint.Name());
    }
    primary.endpoint = *origin;
  }
  return primaries;
}

// Threads: owned by its user.
class Cutover {
 public:
  explicit Cutover(ImportRun& run)
      : run_(run), primaries_(FindCurrentPrimaries(*run.options.server)), watch_(primaries_) {}

  // Returns the summary.
  std::string Run();

 private:
  const ImportCheckpoint& checkpoint() const { return *run_.target.checkpoint(); }
  void RequireOnePrimary() const;
  void RequireFollowedStreams() const;
  bool NeedsRepair() const;
  // Stops the writes, and makes sure that the target has them all. If it finds that keys must be
  // scanned first, it returns why.
  std::optional<std::string> Synchronize();
  void ScanKeys();
  void PauseWrites();
  void CheckSource();
  bool HasReached(const std::vector<SourceState>& sources) const;
  // To where the source is now, which it returns. After taking over, it goes no further.
  std::vector<SourceState> CatchUp(bool takes_over);
  // Catches up once a second.
  void KeepUp();
  void MergeLibraries();
  void Compare(const std::string& why);
  void RequireNoDifference() const;
  bool HasKeyCountsOf(const std::vector<SourceState>& sources);
  void Finish();

  ImportRun& run_;
  const std::vector<SourcePrimary> primaries_;
  SourceWatch watch_;
  std::optional<SourcePause> pause_;
  bool has_taken_over_ = false;
  std::chrono::steady_clock::time_point caught_up_at_;
  const bool selects_keys_ =
      run_.rules.filter.HasPatterns() || run_.rules.filter.selection.skips_unsupported;
  bool have_counts_differed_ = false;
  std::deque<KeyRepair> repairs_;  // one for each primary, or none
  std::optional<Verification> verification_;
};

std::string Cutover::Run() {
  RequireSlotsOf(checkpoint(), primaries_);
  RequireSlotsAtRest(primaries_);
  RequireFollowedStreams();
  RequireOnePrimary();
  try {
    if (!run_.options.pauses_source) watch_.AwaitQuiet(run_.target.client(), run_.report);
    for (int attempt = 1; const std::optional<std::string> why = Synchronize(); ++attempt) {
      if (attempt == 3) FailImport(ErrorCode::kIo, "{}; run --cutover again", *why);
      run_.report.Notice("starting again, because " + *why);
      if (pause_) watch_.AllowWrites();
      pause_.reset();
    }
    Finish();
  } catch (const ImportFailure&) {
    if (has_taken_over_ && run_.target.checkpoint() && checkpoint().CanResume()) {
      run_.report.Notice("no follower is running now; --follow resumes");
    }
    throw;
  }
  std::string summary = "The cutover is complete. Clients can use the target now.";
  if (!pause_) return summary;
  pause_->Keep();
  return fmt::format("{}\nThe source takes writes again at {}. Shut it down before then.", summary,
                     pause_->end_text());
}

// After a failover, the old primary keeps its role until it is told.
void Cutover::RequireOnePrimary() const {
  const SourceState& ours = watch_.states()[0];
  for (const std::string& address : checkpoint().replicas) {
    if (ours.replicas.contains(address)) continue;
    RedisEndpoint endpoint = primaries_[0].endpoint;
    const std::size_t colon = address.rfind(':');
    endpoint.address = {address.substr(0, colon),
                        ParseInteger(address.substr(colon + 1)).value_or(0)};
    SourceState other;
    try {
      ServerLink link(endpoint);
      other = ReadSourceState(link);
    } catch (const ImportFailure& failure) {
      run_.report.Notice("cannot ask a former replica for its role: " + failure.error.message());
    }
    const std::string& parent = other.inherited_id;
    if (other.is_replica || parent.empty() || other.end.replication_id == ours.end.replication_id ||
        (parent != ours.end.replication_id && parent != ours.inherited_id)) {
      continue;
    }
    FailImport(ErrorCode::kIo,
               "the former replica {} is a primary too, as after a failover; cut over from that "
               "one, or stop it",
               EscapedText(address));
  }
}

void Cutover::RequireFollowedStreams() const {
  if (checkpoint().phase != ImportPhase::kReplay) return;
  RequireSlotsOf(checkpoint(), primaries_);
  for (std::size_t i = 0; i < primaries_.size(); ++i) {
    RequireStreamOf(checkpoint().primaries[i], primaries_[i], watch_.states()[i],
                    "see Failures in docs/moving.md");
  }
}

bool Cutover::NeedsRepair() const {
  return std::ranges::any_of(watch_.states(), [&](const SourceState& source) {
    return KeyRepair::IsNeeded(run_, source);
  });
}

std::optional<std::string> Cutover::Synchronize() {
  if (checkpoint().phase != ImportPhase::kReplay) {
    // The stream cannot be applied to a target that expires keys.
    PauseWrites();
    Compare("either side may have changed since an earlier cutover began");
    return std::nullopt;
  }
  ScanKeys();
  PauseWrites();
  // A paused source expires no keys, so the follower can stay until the target must be written.
  const std::vector<SourceState> sources = CatchUp(!pause_);
  if (repairs_.empty() && NeedsRepair())
    return "the source's streams or documents must be compared";
  if (std::ranges::any_of(repairs_, &KeyRepair::has_swapped_databases)) {
    return "the source has run SWAPDB during the cutover";
  }
  if (!selects_keys_ && !verification_ && !HasKeyCountsOf(sources)) {
    have_counts_differed_ = true;
    return "the source and the target have different numbers of keys";
  }
  if (!has_taken_over_ && (primaries_.size() > 1 || !repairs_.empty())) CatchUp(true);
  if (primaries_.size() > 1) MergeLibraries();
  for (KeyRepair& repair : repairs_) repair.Repair([this] { CheckSource(); });
  if (verification_) verification_->End();
  RequireNoDifference();
  if (!has_taken_over_) CatchUp(true);
  return std::nullopt;
}

void Cutover::ScanKeys() {
  repairs_.clear();
  verification_.reset();
  CatchUp(false);
  if (selects_keys_ || have_counts_differed_) {
    run_.report.Notice("comparing all keys");
    try {
      verification_.emplace(run_, primaries_)
          .Begin([this] { KeepUp(); }, [this] { CatchUp(false); });
    } catch (const ImportFailure& failure) {
      if (have_counts_differed_ || !IsOfDeniedCommand(failure)) throw;
      verification_.reset();
      run_.report.Notice(
          "warning: the keys were not compared, which needs the permissions of --verify");
    }
    RequireNoDifference();
  }
  if (!NeedsRepair()) return;
  CheckSource();
  for (std::size_t i = 0; i < primaries_.size(); ++i) {
    repairs_.emplace_back(run_, primaries_[i], watch_.states()[i].end, [this] { KeepUp(); });
  }
  CatchUp(false);
  run_.report.Notice("scanning the source, which needs the permissions of --verify");
  for (KeyRepair& repair : repairs_) repair.Scan();
}

void Cutover::PauseWrites() {
  if (!run_.options.pauses_source) return;
  // Clients wait only for what they write during the last of these rounds.
  for (int round = 0; round < 5 && checkpoint().phase == ImportPhase::kReplay; ++round) {
    const auto began_at = std::chrono::steady_clock::now();
    CatchUp(false);
    for (KeyRepair& repair : repairs_) repair.Narrow([this] { CatchUp(false); });
    if (std::chrono::steady_clock::now() - began_at < std::chrono::milliseconds(300)) break;
  }
  pause_.emplace(EndpointsOf(primaries_), run_.report);
  pause_->Begin(std::chrono::seconds(run_.options.pause_seconds));
  watch_.ForbidWrites();
}

void Cutover::CheckSource() {
  if (pause_) pause_->Check();
  watch_.Check();
  if (pause_) pause_->Check();
}

bool Cutover::HasReached(const std::vector<SourceState>& sources) const {
  return std::ranges::equal(
      checkpoint().primaries, sources, [](const auto& ours, const auto& source) {
        return ours.position && ours.position->replication_id == source.end.replication_id &&
               ours.position->offset >= source.end.offset;
      });
}

std::vector<SourceState> Cutover::CatchUp(bool takes_over) {
  CheckSource();
  std::vector<SourceState> goal = watch_.states();
  const auto is_done = [&] {
    CheckSource();
    RequireFollowedStreams();
    for (std::size_t i = 0; i < repairs_.size(); ++i) {
      repairs_[i].ReadChanges(watch_.states()[i].end.offset);
    }
    caught_up_at_ = std::chrono::steady_clock::now();
    return HasReached(goal) && !(takes_over && checkpoint().IsWithinTransaction());
  };
  const auto timeout = [&]() -> Duration {
    const bool is_busy = std::ranges::any_of(watch_.states(), [&](const SourceState& source) {
      return source.importer_count > (repairs_.empty() ? 0 : 1);
    });
    return is_busy ? kBusyFollowerTimeout : kUnseenFollowerTimeout;
  };
  while (!has_taken_over_) {
    if (AwaitFollower(run_, timeout, is_done) && !takes_over) return goal;
    RequireSnapshot(checkpoint());
    has_taken_over_ = TryReplaceFollower(run_);
    CheckSource();
    goal = watch_.states();  // the follower may have gone further
  }
  if (!is_done()) FollowUntil(run_, primaries_, goal, is_done);
  return goal;
}

void Cutover::KeepUp() {
  if (std::chrono::steady_clock::now() - caught_up_at_ > std::chrono::seconds(1)) CatchUp(false);
}

// Each primary of a Redis Cluster has its own libraries, and only the first one's are followed.
void Cutover::MergeLibraries() {
  std::map<std::string, std::string> merged;
  for (const SourcePrimary& primary : primaries_) {
    for (const auto& [name, code] : ServerClient({primary.endpoint}, run_.report).Libraries()) {
      if (merged.emplace(name, code).first->second == code) continue;
      FailImport(ErrorCode::kIo,
                 "library {} differs between the source's primaries; load the same code on all",
                 QuotedText(name));
    }
  }
  if (merged == run_.target.client().Libraries()) return;
  CommandList commands;
  commands.Add({"FUNCTION", "FLUSH"});
  for (const auto& [name, code] : merged) commands.Add({"FUNCTION", "LOAD", code});
  run_.target.Store(checkpoint(), commands);
}

void Cutover::Compare(const std::string& why) {
  run_.report.Notice("comparing all keys, because " + why);
  Verification(run_, primaries_).Run();
  RequireNoDifference();
}

void Cutover::RequireNoDifference() const {
  if (run_.report.finding_count() == 0) return;
  FailImport(
      ErrorCode::kIo,
      "found {}; --cutover --force keeps the copy as it is, and --follow --resync copies again",
      Counted(run_.report.finding_count(), "difference"));
}

// Notices keys that came or went outside the stream. Pre: the target is exactly at `sources`.
bool Cutover::HasKeyCountsOf(const std::vector<SourceState>& sources) {
  std::map<std::uint64_t, std::uint64_t> expected = {{0, 1}};  // the checkpoint
  for (const SourceState& source : sources) {
    for (const auto& [database, count] : source.key_counts) {
      if (run_.rules.filter.IncludesDatabase(database)) expected[database] += count;
    }
  }
  return run_.target.client().KeyCounts() == expected;
}

// The target may take long, so the source is checked again afterwards.
void Cutover::Finish() {
  CheckSource();
  ImportCheckpoint unfinished = checkpoint();
  unfinished.phase = ImportPhase::kCutover;
  run_.EndReplay();
  try {
    if (pause_) pause_->Renew();
    RequireSlotsAtRest(primaries_);
    for (KeyRepair& repair : repairs_) {
      if (repair.FindSilentChanges().empty()) continue;
      FailImport(ErrorCode::kIo, "the source still takes writes to its streams");
    }
    CheckSource();
  } catch (const ImportFailure&) {
    pause_.reset();
    run_.target.Store(unfinished);
    throw;
  }
}

std::string ForceCutover(ImportRun& run) {
  const std::optional<ImportCheckpoint>& checkpoint = run.target.checkpoint();
  // A follower has the whole of a transaction that it has begun, and needs no source to finish it.
  while (checkpoint->phase == ImportPhase::kReplay) {
    AwaitFollower(
        run, [] { return kBusyFollowerTimeout; },
        [&] { return !checkpoint->IsWithinTransaction(); });
    RequireSnapshot(*checkpoint);
    if (TryReplaceFollower(run)) break;
  }
  if (checkpoint->has_json_commands) {
    run.report.Notice("warning: JSON documents and their TTLs were not compared, and may differ");
  }
  const bool is_torn = checkpoint->IsWithinTransaction();
  run.EndReplay();
  return fmt::format(
      "The cutover is complete. Clients can use the target now.\nThe source was not asked, so its "
      "last writes may be missing.{}",
      is_torn ? " The importer had stopped within a long transaction, which is partly applied."
              : "");
}

}  // namespace

Result<std::string> CutOver(const ImportOptions& options) {
  return RunImport(options, kTargetPatience, [&](ImportRun& run) {
    RequireFollowedCopy(run.target.checkpoint());
    run.RequireSameFilter();
    const bool is_of_files = run.target.checkpoint()->primaries.empty();
    return options.abandons_source || is_of_files ? ForceCutover(run) : Cutover(run).Run();
  });
}

}  // namespace seshat
