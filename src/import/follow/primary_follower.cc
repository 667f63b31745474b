#include "follow/primary_follower.h"

#include <string>
#include <utility>

#include "import_failure.h"
#include "source_state.h"

namespace seshat {
namespace {

StreamRole RoleOfPrimary(std::size_t index, std::size_t count) {
  if (count == 1) return StreamRole::kWhole;
  return index == 0 ? StreamRole::kFirstPrimary : StreamRole::kOtherPrimary;
}

}  // namespace

PrimaryFollower::PrimaryFollower(const std::vector<SourcePrimary>& primaries, std::size_t index,
                                 std::optional<StreamPosition> position, StreamProgress& progress,
                                 const WriteRules& rules, BatchQueue& queue, ImportReport& report)
    : primaries_(primaries),
      index_(index),
      progress_(progress),
      rules_(rules),
      queue_(queue),
      report_(report),
      position_(std::move(position)),
      out_([this](ImportBatch batch) {
        batch.primary = index_;
        queue_.Push(std::move(batch), [this] { Acknowledge(); });
      }),
      replay_(rules, RoleOfPrimary(index, primaries.size()), out_, report) {}

void PrimaryFollower::Run() {
  bool is_broken = false;
  while (true) {
    try {
      // In a cluster, a replica may have taken over.
      const std::vector<SourcePrimary> now =
          is_broken ? FindPrimaries(EndpointsOf(primaries_)) : primaries_;
      RequireSameSlots(primaries_, now);
      Connect(now[index_].endpoint);
      if (std::exchange(is_broken, false)) {
        report_.Notice("resumed following " + now[index_].endpoint.Name());
      }
      Stream();
    } catch (const ImportFailure& failure) {
      link_.reset();
      if (!position_) throw;
      out_.Flush();
      if (!failure.IsTemporary()) throw;
      // The transaction is read again from its start, which a promoted replica has too.
      replay_.Replay({"EXEC"});
      out_.DiscardTransaction();
      if (!std::exchange(is_broken, true)) report_.Notice(failure.error.message() + "; retrying");
    }
    queue_.Pause(std::chrono::milliseconds(250));
  }
}

void PrimaryFollower::Connect(const RedisEndpoint& endpoint) {
  link_.emplace(endpoint, [this](bool is_idle) {
    queue_.Pause(Duration(0));
    if (progress_.must_disconnect)
      FailImport(ErrorCode::kUnavailable, "the source is shutting down");
    if (is_idle && out_.batch().position) out_.Flush();
    Acknowledge();
  });
  if (!position_) {
    CopySnapshot(endpoint);
  } else if (!Resume(endpoint)) {
    FailImport(ErrorCode::kIo,
               "{} does not have the writes after offset {}: its backlog is too short "
               "(repl-backlog-size), or it has lost data. --cutover --force keeps the copy as it "
               "is; --follow --resync erases it and copies again",
               endpoint.Name(), position_->offset);
  }
  position_->replication_id = link_->replication_id();
  out_.Select(position_->database);
}

// If the target has a part of the next transaction, a new primary must have that same transaction.
bool PrimaryFollower::Resume(const RedisEndpoint& endpoint) {
  if (!link_->Resume(*position_)) return false;
  if (position_->applied_count == 0 || link_->replication_id() == position_->replication_id) {
    return true;
  }
  ServerLink link(endpoint);
  return ReadSourceState(link).inherited_offset > position_->offset;
}

void PrimaryFollower::CopySnapshot(const RedisEndpoint& endpoint) {
  if (const std::optional<std::string> refusal = link_->AskForSnapshot(true)) {
    FailImport(ErrorCode::kFailedPrecondition, "{} refused PSYNC, which --follow needs: {}",
               endpoint.Name(), *refusal);
  }
  progress_.is_snapshot_granted = true;
  while (!progress_.is_target_ready) queue_.Pause(std::chrono::milliseconds(10));
  KeyWriter writer(rules_, out_, report_);
  link_->ReadSnapshot(rules_.target.BlockBytesMax(), writer);
  position_ = {.offset = link_->offset(), .database = writer.stream_database()};
}

void PrimaryFollower::Stream() {
  while (true) {
    out_.Reach(*position_);
    while (position_->offset >= progress_.end) {
      out_.Flush();
      queue_.Pause(std::chrono::seconds(1));
    }
    do {
      replay_.Replay(link_->NextCommand());
    } while (replay_.is_in_transaction());
    position_->applied_count = 0;
    position_->offset = link_->offset();
    position_->database = out_.database();
  }
}

// The source drops a replica that is silent, and WAIT there counts what it acknowledges.
void PrimaryFollower::Acknowledge() {
  const auto now = std::chrono::steady_clock::now();
  const std::uint64_t offset = progress_.committed;
  if (offset == acknowledged_ && now - acknowledged_at_ < std::chrono::milliseconds(500)) return;
  acknowledged_ = offset;
  acknowledged_at_ = now;
  if (link_) link_->Acknowledge(offset);
}

}  // namespace seshat
