#include "upload_slot.h"

#include <algorithm>

#include "archive_format.h"
#include "owned_task.h"
#include "seshat/raft/group_registry.h"

namespace seshat {
namespace {

// In call timeouts. An upload that nobody asks for any more must release its view.
constexpr int kAbandonedAfter = 5;
constexpr int kStalledAfter = 10;
constexpr int kStallDoublingsMax = 6;
constexpr int kAppliedChecksPerTimeout = 100;

}  // namespace

std::string EncodeArchiveAnswer(v1::ArchiveAnswer answer) {
  answer.set_version(kArchiveVersion);
  return answer.SerializeAsString();
}

void UploadSlot::OnCall(const v1::ArchiveCall& call, UniqueFunction<void(std::string)> reply) {
  const auto id_of = [](const v1::ArchiveCall& any) { return std::pair(any.term(), any.number()); };
  const bool is_new = call_ == nullptr || id_of(call) > id_of(*call_);
  // Starting an order twice could put different content under one name.
  if (is_new ? call.order().is_repeat() : id_of(call) < id_of(*call_)) {
    v1::ArchiveAnswer refusal;
    refusal.set_error("an upload was interrupted");
    return reply(EncodeArchiveAnswer(refusal));
  }
  Answer();
  reply_ = std::move(reply);
  if (is_new) {
    call_ = std::make_shared<const v1::ArchiveCall>(call);
    upload_ = ArchiveUpload::For(call, options_, ports_);
    answer_.Clear();
    StartOnceApplied(ports_.clock->Now() + options_.call_timeout / 4);
    WatchProgress(0);
  }
  if (!is_running()) return Answer();
  const std::uint64_t count = ++calls_;
  After(options_.call_timeout / 2, [this] { Answer(); });
  if (!call.has_order()) return;
  After(kAbandonedAfter * options_.call_timeout, [this, count] {
    if (count != calls_ || !is_running()) return;
    upload_.reset();
    answer_.set_error("an upload was abandoned");
  });
}

// The newest cut has only just been taken, and a follower learns of commits a little later.
void UploadSlot::StartOnceApplied(MonotonicTime deadline) {
  const bool is_applied = std::ranges::all_of(call_->order().ranges(), [&](const auto& range) {
    const std::shared_ptr<GroupDriver> driver = ports_.groups->Find(GroupId(range.shard()));
    return driver != nullptr && driver->view().applied >= range.last_index();
  });
  if (!is_applied && ports_.clock->Now() < deadline) {
    return After(options_.call_timeout / kAppliedChecksPerTimeout,
                 [this, deadline] { StartOnceApplied(deadline); });
  }
  RunInSteps(worker_, std::weak_ptr(upload_),
             OwnedCallback(*ports_.executor, call_, std::bind_front(&UploadSlot::Finish, this)));
}

// Another replica takes over from a hung disk or store. The limit grows, in case all are slow.
void UploadSlot::WatchProgress(std::uint64_t bytes) {
  After((kStalledAfter << stalls_) * options_.call_timeout, [this, bytes] {
    if (!is_running()) return;
    if (upload_->bytes() > bytes) return WatchProgress(upload_->bytes());
    stalls_ = std::min(stalls_ + 1, kStallDoublingsMax);
    Finish(MakeError(ErrorCode::kUnavailable,
                     "an upload to " + ports_.store->Location() + " has timed out"));
  });
}

void UploadSlot::Finish(const Status& status) {
  const std::shared_ptr<ArchiveUpload> upload = std::exchange(upload_, nullptr);
  if (upload == nullptr) return;
  if (status) {
    answer_ = upload->answer();
    stalls_ = 0;
  } else {
    answer_.set_error(status.error().message());
  }
  on_finished_(status, upload->bytes());
  Answer();
}

void UploadSlot::Answer() {
  answer_.set_is_running(is_running());
  if (reply_) std::exchange(reply_, nullptr)(EncodeArchiveAnswer(answer_));
}

void UploadSlot::After(Duration delay, UniqueFunction<void()> task) {
  ports_.executor->PostAt(ports_.clock->Now() + delay,
                          [call = std::weak_ptr(call_), task = std::move(task)]() mutable {
                            if (!call.expired()) task();
                          });
}

}  // namespace seshat
