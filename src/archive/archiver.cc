#include "seshat/archive/archiver.h"

#include <algorithm>
#include <map>
#include <optional>
#include <utility>

#include "archive_format.h"
#include "archive_leader.h"
#include "owned_task.h"
#include "seshat/base/mutex.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/ports/periodic_task.h"
#include "seshat/raft/group_registry.h"
#include "seshat/raft/log_retention.h"
#include "upload_slot.h"

namespace seshat {
namespace {

// Threads: the overrides are thread-safe. The rest runs on the executor.
class NodeArchiver final : public Archiver, public std::enable_shared_from_this<NodeArchiver> {
 public:
  NodeArchiver(NodeId self, const ArchiverOptions& options, ArchiverPorts ports)
      : self_(self), options_(options), ports_(std::move(ports)), newest_at_(ports_.clock->Now()) {
    const auto finished = std::bind_front(&NodeArchiver::OnFinished, this);
    checks_.emplace(options_, ports_, *ports_.log_worker, finished);
    segments_.emplace(options_, ports_, *ports_.log_worker, finished);
    bases_.emplace(options_, ports_, *ports_.base_worker, finished);
  }

  void PrepareToStop() override {
    Post([this] { is_stopping_ = true; });
  }
  void Stop() override {
    Post([this] {
      is_stopped_ = true;
      leader_.reset();
      for (auto* slot : {&checks_, &segments_, &bases_}) slot->reset();
    });
  }
  void OnCut(CollectedCut cut) override {
    Post([this, cut = std::move(cut)]() mutable {
      FollowLeadership();
      if (leader_ != nullptr && leader_->term() == cut.system_term) leader_->OnCut(std::move(cut));
    });
  }
  void OnCall(std::string request, UniqueFunction<void(std::string)> reply) override {
    Post([this, request = std::move(request), reply = std::move(reply)]() mutable {
      v1::ArchiveCall call;
      if (is_stopped_ || !call.ParseFromString(request.substr(1))) return;
      if (!call.has_order()) return reply(OnNotice(call));
      (call.order().is_base() ? bases_ : segments_)->OnCall(call, std::move(reply));
    });
  }
  bool DelaysHandOver(GroupId shard) const override;
  bool DelaysRemoval(GroupId shard) const override;
  ArchiveStatus GetStatus() const override;

  void Tick();

 private:
  void Post(UniqueFunction<void()> task) {
    OwnedCallback(*ports_.executor, weak_from_this(), std::move(task))();
  }
  MonotonicTime Now() const { return ports_.clock->Now(); }
  void FollowLeadership();
  void UpdateRetention();
  std::string OnNotice(const v1::ArchiveCall& call);
  void OnFinished(const Status& status, std::uint64_t bytes);
  void SetProblem(const std::string& problem);

  const NodeId self_;
  const ArchiverOptions options_;
  const ArchiverPorts ports_;

  bool is_stopping_ = false;
  bool is_stopped_ = false;
  std::shared_ptr<ArchiveLeader> leader_;
  std::optional<UploadSlot> checks_;
  std::optional<UploadSlot> segments_;
  std::optional<UploadSlot> bases_;
  std::pair<std::uint64_t, std::uint64_t> notice_id_;  // term and number
  MonotonicTime noticed_at_ = Now();
  std::uint64_t checked_term_ = 0;
  std::string failure_;  // of this node's last upload or check
  MonotonicTime failed_at_;

  mutable Mutex mutex_;
  ArchiveStatus status_ SESHAT_GUARDED_BY(mutex_);
  bool is_empty_ SESHAT_GUARDED_BY(mutex_) = false;  // the archive is known to have no cut
  MonotonicTime newest_at_ SESHAT_GUARDED_BY(mutex_);
  std::map<GroupId, LogIndex> archived_ SESHAT_GUARDED_BY(mutex_);
  mutable std::map<GroupId, MonotonicTime> delayed_since_ SESHAT_GUARDED_BY(mutex_);
};

void NodeArchiver::Tick() {
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  if (!cluster->IsBootstrapped()) return;
  UpdateRetention();
  FollowLeadership();
  if (leader_ != nullptr) leader_->Tick();
  if (Now() - noticed_at_ > options_.healthy_age_max) {
    SetProblem("the system group has no leader, or its leader has no archive.url");
  }
  const MutexLock lock(mutex_);
  std::erase_if(delayed_since_, [&](const auto& wait) { return !cluster->MoveOf(wait.first); });
}

void NodeArchiver::FollowLeadership() {
  const std::shared_ptr<GroupDriver> system = ports_.groups->Find(kSystemGroup);
  if (system == nullptr || is_stopped_) return leader_.reset();
  // Unlike the view, the status has role and term of one moment.
  const CoreStatus core = system->GetStatus().core;
  if (core.role != Role::kLeader) return leader_.reset();
  if (leader_ != nullptr && leader_->term() == core.term) return;
  leader_ = std::make_shared<ArchiveLeader>(self_, core.term, options_, ports_, *this, [this] {
    const MutexLock lock(mutex_);
    ++status_.failures;
  });
}

void NodeArchiver::UpdateRetention() {
  std::map<GroupId, LogIndex> own;
  for (const auto& [group, driver] : ports_.groups->All()) {
    const MutexLock lock(mutex_);
    const auto known = archived_.find(group);
    own[group] = known == archived_.end() ? LogIndex() : known->second;
  }
  ports_.retention->SetArchived(std::move(own));
}

std::string NodeArchiver::OnNotice(const v1::ArchiveCall& call) {
  v1::ArchiveAnswer answer;
  answer.set_error(failure_);
  answer.set_is_stopping(is_stopping_);
  if (ports_.cluster->Get()->feature_level >= kFeatureLevelKeptReplies) {
    answer.set_retention_ms(WholeMs(options_.retention));
  }
  const std::pair id(call.term(), call.number());
  if (id < notice_id_) return EncodeArchiveAnswer(answer);
  notice_id_ = id;
  noticed_at_ = Now();
  const v1::ArchiveNotice& notice = call.notice();
  SetProblem(notice.problem());
  if (call.manifest().empty()) return EncodeArchiveAnswer(answer);  // the leader is not ready
  // A node that gets no orders must still find out that its store is wrong, or works again.
  const bool is_recheck_due = !failure_.empty() && Now() >= failed_at_ + 2 * options_.interval;
  if (!checks_->is_running() && (checked_term_ != call.term() || is_recheck_due)) {
    checked_term_ = call.term();
    checks_->OnCall(call, nullptr);
  }
  const MutexLock lock(mutex_);
  archived_.clear();
  for (const v1::ArchivedPosition& end : notice.archived()) {
    archived_[GroupId(end.shard())] = LogIndex(end.index());
  }
  status_.oldest = {notice.oldest_ms()};
  status_.gaps = notice.gaps();
  is_empty_ = notice.newest_ms() == 0;
  if (is_empty_) status_.newest = {};
  const MonotonicTime seen_at =
      Now() - std::chrono::milliseconds(std::max<std::int64_t>(0, notice.age_ms()));
  const bool is_set_back =
      notice.newest_ms() < status_.newest.value && notice.age_ms() >= 0 && seen_at > newest_at_;
  // A new leader does not know yet how long the last manifest's cut has stayed current.
  if (notice.newest_ms() > status_.newest.value || is_set_back) {
    status_.newest = {notice.newest_ms()};
    newest_at_ = seen_at;
  }
  return EncodeArchiveAnswer(answer);
}

void NodeArchiver::OnFinished(const Status& status, std::uint64_t bytes) {
  failure_ = status ? "" : status.error().message();
  failed_at_ = Now();
  const MutexLock lock(mutex_);
  status_.uploaded_bytes += bytes;
  if (!status) ++status_.failures;
}

void NodeArchiver::SetProblem(const std::string& problem) {
  {
    const MutexLock lock(mutex_);
    if (std::exchange(status_.problem, problem).empty() == problem.empty()) return;
  }
  if (!ports_.log) return;
  problem.empty() ? ports_.log(LogLevel::kInfo, "the archive works again")
                  : ports_.log(LogLevel::kWarn, problem);
}

bool NodeArchiver::DelaysHandOver(GroupId shard) const {
  const MonotonicTime now = Now();
  const MutexLock lock(mutex_);
  if (is_empty_ || archived_.contains(shard)) return false;
  const MonotonicTime since = delayed_since_.try_emplace(shard, now).first->second;
  return now - newest_at_ < options_.healthy_age_max + options_.interval &&
         now - since < options_.base_wait_max;
}

bool NodeArchiver::DelaysRemoval(GroupId shard) const {
  const MutexLock lock(mutex_);
  const bool is_unknown = !is_empty_ && status_.newest == UnixMillis();
  return (is_unknown || archived_.contains(shard)) && Now() - newest_at_ < options_.base_wait_max;
}

ArchiveStatus NodeArchiver::GetStatus() const {
  const MutexLock lock(mutex_);
  ArchiveStatus status = status_;
  status.age = Now() - newest_at_;
  status.held_log_bytes = ports_.retention->HeldBytes();
  return status;
}

}  // namespace

std::shared_ptr<Archiver> Archiver::Start(NodeId self, const ArchiverOptions& options,
                                          ArchiverPorts ports) {
  auto archiver = std::make_shared<NodeArchiver>(self, options, ports);
  const Duration tick = std::min<Duration>(options.interval / 2, std::chrono::seconds(1));
  RunPeriodically(*ports.executor, *ports.clock, tick, std::weak_ptr(archiver),
                  &NodeArchiver::Tick);
  return archiver;
}

bool Archiver::IsItsCall(std::string_view request) {
  return request.starts_with(kArchiveCallMark);
}

}  // namespace seshat
