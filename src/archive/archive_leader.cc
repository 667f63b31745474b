#include "archive_leader.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <vector>

#include "archive_format.h"
#include "owned_task.h"
#include "seshat/archive/catalog.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/try.h"
#include "seshat/raft/group_registry.h"

namespace seshat {
namespace {

// Another replica is asked after this part of the interval.
constexpr int kSourceRetryDivisor = 10;
constexpr int kProbeIntervals = 3;
constexpr int kInventoryIntervals = 60;
// The repair is quick, but history is lost. This is long enough for the alert.
constexpr Duration kLossShownFor = std::chrono::hours(1);

Result<v1::ArchiveAnswer> DecodeArchiveAnswer(const Result<std::string>& bytes) {
  if (!bytes) return std::unexpected(bytes.error());
  v1::ArchiveAnswer answer;
  if (!answer.ParseFromString(*bytes) || answer.version() == 0) {
    answer.Clear();
    answer.set_error("archive.url is not set");
  }
  return answer;
}

// Errors: those of IsLostObject if the store no longer is as it was loaded, as after a mount.
Status PutManifest(ObjectStore& store, const std::string& folder, const ManifestWrite& write) {
  if (write.previous.empty()) {
    SESHAT_TRY_ASSIGN(const auto listed,
                      ListAllObjects(store, folder + std::string(kManifestFolder)));
    for (const ListedObject& object : listed) {
      const std::string name = object.name.substr(folder.size());
      if (!IsNumberedName(name) || name == write.objects.back().first) continue;
      return MakeError(ErrorCode::kNotFound, object.name + " has appeared in an empty archive");
    }
  } else {
    SESHAT_TRY(store.Get(folder + write.previous));
  }
  for (const auto& [name, content] : write.objects) SESHAT_TRY(store.Put(folder + name, content));
  return {};
}

}  // namespace

template <typename Task>
auto ArchiveLeader::Bind(Task task) {
  return OwnedCallback(*ports_.executor, weak_from_this(), std::move(task));
}

ArchiveLeader::ArchiveLeader(NodeId self, Term term, const ArchiverOptions& options,
                             ArchiverPorts ports, Archiver& local,
                             std::function<void()> on_store_failure)
    : self_(self),
      term_(term),
      options_(options),
      ports_(std::move(ports)),
      local_(local),
      on_store_failure_(std::move(on_store_failure)),
      cluster_(ToHex(ports_.cluster->Get()->cluster_id)) {}

void ArchiveLeader::OnCut(CollectedCut cut) {
  if (early_cuts_.size() * cut.positions.size() > options_.waiting_positions_max) {
    early_cuts_.pop_front();
  }
  early_cuts_.emplace_back(std::move(cut), Now());
  if (ledger_) PassCutsToLedger();
  Advance();
}

void ArchiveLeader::PassCutsToLedger() {
  for (auto& [cut, seen_at] : std::exchange(early_cuts_, {})) {
    if (!ledger_->has_cuts() && !ledger_->IsContinuedBy(cut)) return Unload(OtherRun());
    ledger_->AddCut(std::move(cut), seen_at);
  }
}

void ArchiveLeader::Tick() {
  Advance();
  SendNotices();
}

// A mistake in one node's setting must not delete history, whichever node leads.
void ArchiveLeader::ChooseRetention() {
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  if (cluster->feature_level < kFeatureLevelKeptReplies) return;
  Duration longest = options_.retention;
  bool knows_all = true;
  for (const ClusterMember& member : cluster->members) {
    const auto known = retentions_.find(member.id);
    if (known != retentions_.end()) longest = std::max(longest, known->second);
    knows_all = knows_all && known != retentions_.end();
  }
  ledger_->SetRetention(longest, /*may_expire=*/knows_all);
}

void ArchiveLeader::Advance() {
  if (ledger_) ChooseRetention();
  if (has_diverged_ && ledger_ && !is_storing_) Unload(OtherRun());
  if (!is_storing_ && Now() >= retry_at_) ledger_ ? WriteManifest() : Load();
  // Uploads that no manifest can list would only pile up.
  if (!published_ || !store_problem_.empty() || has_diverged_) return;
  std::erase_if(sources_, [&](const auto& own) { return !ledger_->targets().contains(own.first); });
  OrderBases();
  if (Now() >= segments_at_) OrderSegments();
}

void ArchiveLeader::Load() {
  is_storing_ = true;
  ports_.log_worker->Post([catalog = ArchiveCatalog(*ports_.store, cluster_),
                           alive = weak_from_this(),
                           done = Bind(std::bind_front(&ArchiveLeader::OnLoaded, this))]() mutable {
    if (alive.expired()) return;
    const Result<std::string> last_name = catalog.LoadNewestIntact();
    done(last_name, std::move(catalog));
  });
}

void ArchiveLeader::OnLoaded(const Result<std::string>& last_name, const ArchiveCatalog& catalog) {
  const v1::ArchiveManifest& head = catalog.head();
  if (!last_name) return OnStoreFailure(last_name.error());
  const std::uint64_t own_number = has_diverged_ ? 0 : last_number_;
  if (*last_name > PartName(NumberedName(kManifestFolder, term_.value()), own_number)) {
    return OnStoreFailure(OtherRun());
  }
  if (*last_name > NameOfManifest(head) && ports_.log) {
    ports_.log(LogLevel::kError,
               fmt::format("a manifest is damaged or missing; the archive continues from {}",
                           NameOfManifest(head)));
  }
  has_diverged_ = false;
  is_storing_ = false;
  manifests_ = catalog.manifests();
  inventory_ = std::make_shared<ArchiveInventory>(*ports_.store, cluster_);
  inventory_number_ = 0;
  ledger_.emplace(options_, term_, head, Now());
}

void ArchiveLeader::Unload(const Error& why) {
  ledger_.reset();
  unwritten_.reset();
  published_.reset();
  pruning_.reset();
  inventory_.reset();
  orders_.clear();
  OnStoreFailure(why);
}

Error ArchiveLeader::OtherRun() const {
  return {
      ErrorCode::kFailedPrecondition,
      fmt::format("{}/{} is from another run of this cluster; move it away, or change archive.url",
                  ports_.store->Location(), cluster_)};
}

// kNoNode if the shard has ended.
NodeId ArchiveLeader::SourceOf(GroupId shard) {
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  const ShardPlacement* const placement = cluster->FindShard(shard);
  if (placement == nullptr || placement->replicas.empty()) return kNoNode;
  return placement->replicas[(shard.value() + sources_[shard].turn) % placement->replicas.size()];
}

void ArchiveLeader::PassOver(NodeId node, GroupId shard) {
  if (SourceOf(shard) == node) ++sources_[shard].turn;
}

std::set<GroupId> ArchiveLeader::ShardsInOrders(bool is_base) const {
  std::set<GroupId> shards;
  for (const auto& [slot, order] : orders_) {
    if (slot.second != is_base) continue;
    for (const auto& range : order.call.order().ranges()) shards.emplace(range.shard());
  }
  return shards;
}

void ArchiveLeader::OrderSegments() {
  const std::set<GroupId> busy = ShardsInOrders(false);
  std::map<NodeId, v1::UploadOrder> round;
  for (const auto& [shard, target] : ledger_->targets()) {
    const NodeId node = SourceOf(shard);
    if (node == kNoNode || busy.contains(shard) || orders_.contains({node, false})) continue;
    if (const auto range = ledger_->WantedRange(shard)) *round[node].add_ranges() = *range;
  }
  for (auto& [node, order] : round) Place(node, std::move(order));
  if (!round.empty()) segments_at_ = Now() + options_.interval;
}

void ArchiveLeader::OrderBases() {
  const std::set<GroupId> busy = ShardsInOrders(true);
  for (const bool is_renewal : {false, true}) {
    for (const auto& [shard, target] : ledger_->targets()) {
      if (ledger_->HasBase(shard) != is_renewal || !ledger_->WantsBase(shard, Now())) continue;
      const NodeId node = SourceOf(shard);
      if (node == kNoNode || busy.contains(shard) || orders_.contains({node, true})) continue;
      if (Now() < sources_[shard].base_at) continue;
      v1::UploadOrder order;
      order.set_is_base(true);
      order.add_ranges()->set_shard(shard.value());
      order.mutable_ranges(0)->set_last_index(target.value());
      Place(node, std::move(order));
    }
  }
}

void ArchiveLeader::Place(NodeId node, v1::UploadOrder order) {
  const Slot slot(node, order.is_base());
  Order& placed = orders_[slot] = {.call = NewCall(), .volume = ledger_->volume()};
  const std::string prefix =
      NumberedName(slot.second ? kBaseFolder : kSegmentFolder, placed.volume);
  order.set_name(PartName(PartName(prefix, term_.value()), placed.call.number()));
  *placed.call.mutable_order() = std::move(order);
  Ask(slot);
  placed.call.mutable_order()->set_is_repeat(true);
}

void ArchiveLeader::Ask(Slot slot) {
  const v1::ArchiveCall& call = orders_.at(slot).call;
  Send(slot.first, call, [this, slot, number = call.number()](const auto& answer) {
    const auto order = orders_.find(slot);
    if (order != orders_.end() && order->second.call.number() == number) OnAnswer(slot, answer);
  });
}

void ArchiveLeader::OnAnswer(Slot slot, const Result<v1::ArchiveAnswer>& answer) {
  if (answer && answer->is_running()) return Ask(slot);
  const auto& ranges = orders_.at(slot).call.order().ranges();
  for (int i = 0; i < ranges.size(); ++i) {
    const GroupId shard(ranges[i].shard());
    if (!answer) {
      OnUploaded(slot, ranges[i], {});
    } else if (i < answer->shards_size()) {
      OnUploaded(slot, ranges[i], answer->shards(i));
    } else {  // its store has failed, and that of the next replica probably will
      PassOver(slot.first, shard);
      sources_[shard].base_at = Now() + options_.interval;
    }
  }
  orders_.erase(slot);
  Advance();
}

void ArchiveLeader::OnUploaded(Slot slot, const v1::UploadOrder::Range& range,
                               const v1::ShardUpload& upload) {
  const GroupId shard(range.shard());
  const MonotonicTime soon = Now() + options_.interval / kSourceRetryDivisor;
  Source& source = sources_[shard];
  if (upload.has_diverged()) has_diverged_ = true;
  if (upload.has_base() && !ledger_->HasBase(shard)) segments_at_ = std::min(segments_at_, soon);
  ledger_->AddUpload(upload, orders_.at(slot).volume, Now());
  if (slot.second) source.base_at = soon;
  if (!upload.spans().empty()) source.compacted = 0;
  if (upload.has_more()) {
    segments_at_ = Now();
  } else if (upload.is_compacted() || upload.applied_index() < range.last_index()) {
    PassOver(slot.first, shard);
    segments_at_ = std::min(segments_at_, soon);
  }
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  const ShardPlacement* const placement = cluster->FindShard(shard);
  if (!upload.is_compacted() || placement == nullptr) return;
  // By then every replica has been asked twice, and one that is down may never return.
  if (++source.compacted < 2 * placement->replicas.size()) return;
  source.compacted = 0;
  ledger_->BreakChain(shard);
  if (!ports_.log) return;
  ports_.log(LogLevel::kError,
             fmt::format("the archive will have a gap: no replica of shard {} has kept entry {} "
                         "(archive.held_log_bytes_max)",
                         shard.value(), range.after_index() + 1));
}

void ArchiveLeader::WriteManifest() {
  if (!ledger_->has_cuts()) return;  // the archive may be that of another run
  if (!unwritten_) {
    const Duration since = Now() - published_at_;
    const bool is_round_over = ShardsInOrders(false).empty() || since >= 2 * options_.interval;
    // If this node's own uploads fail, a manifest finds out whether the archive is still there.
    const bool is_due =
        since >= (node_problems_[self_].empty() ? options_.idle_interval
                                                : kProbeIntervals * options_.interval);
    if (!(ledger_->has_news() && is_round_over) && !is_due) return;
    std::uint64_t uploading_from = ledger_->volume();
    for (const auto& [slot, order] : orders_)
      uploading_from = std::min(uploading_from, order.volume);
    unwritten_ = ledger_->TakeManifest(uploading_from, Now(), last_number_ + 1);
    last_number_ = unwritten_->number;
  }
  is_storing_ = true;
  ports_.log_worker->Post(
      [store = ports_.store, folder = cluster_ + '/', write = *unwritten_,
       done = Bind(std::bind_front(&ArchiveLeader::OnWritten, this))]() mutable {
        done(PutManifest(*store, folder, write));
      });
}

// Every later leader finds the manifest only if this node still leads after writing it. Until that
// is confirmed, no log may be released and no object deleted for it.
void ArchiveLeader::OnWritten(const Status& written) {
  if (!written && IsLostObject(written.error())) return Unload(written.error());
  if (!written) return OnStoreFailure(written.error());
  const std::shared_ptr<GroupDriver> system = ports_.groups->Find(kSystemGroup);
  if (system == nullptr) return;
  system->RequestRead(Bind([this, weak = std::weak_ptr(system)](const Result<ReadPermit>& permit) {
    is_storing_ = false;
    const std::shared_ptr<GroupDriver> driver = weak.lock();
    if (permit && driver != nullptr && Term(driver->view().term) == term_) Publish();
  }));
}

void ArchiveLeader::Publish() {
  published_ = std::exchange(unwritten_, std::nullopt);
  published_at_ = Now();
  store_problem_.clear();
  if (published_->kept && pruning_ == nullptr) {
    pruning_ = std::make_shared<Pruning>(*ports_.store, cluster_ + '/', *published_->kept);
    RunInSteps(*ports_.base_worker, std::weak_ptr(pruning_), Bind([this](const Status& pruned) {
      pruning_.reset();
      pruning_problem_ = pruned ? "" : "cannot delete old objects: " + pruned.error().message();
      if (!pruned) on_store_failure_();
    }));
  }
  if (published_->kept) manifests_.clear();
  manifests_.push_back(published_->objects.back().first);
  if (Now() >= inventory_at_ && last_number_ >= inventory_number_) TakeInventory();
  Tick();
}

void ArchiveLeader::TakeInventory() {
  inventory_at_ = Now() + std::min(kInventoryIntervals * options_.interval, options_.idle_interval);
  if (ledger_->head().shards().empty()) return;
  inventory_number_ = UINT64_MAX;
  inventory_->Begin(ledger_->head(), manifests_);
  const std::weak_ptr started(inventory_);
  RunInSteps(*ports_.base_worker, started, Bind([this, started](const Status& checked) {
    if (inventory_ != nullptr && started.lock() == inventory_) OnInventory(checked);
  }));
}

void ArchiveLeader::OnInventory(const Status& checked) {
  // One listing per manifest on average, however large the archive of an idle cluster is.
  inventory_number_ = last_number_ + inventory_->listings();
  if (!checked) return on_store_failure_();
  if (!ledger_->Repair(inventory_->loss())) return;
  loss_problem_ =
      fmt::format("{}/{} was lost; moments before {} may not restore", ports_.store->Location(),
                  inventory_->loss().first_object, ArchiveTimeText(ports_.clock->WallNow()));
  loss_shown_until_ = Now() + kLossShownFor;
  on_store_failure_();
  if (ports_.log) ports_.log(LogLevel::kError, loss_problem_);
}

void ArchiveLeader::OnStoreFailure(const Error& why) {
  is_storing_ = false;
  retry_at_ = Now() + options_.interval;
  store_problem_ = why.message();
  on_store_failure_();
}

void ArchiveLeader::SendNotices() {
  v1::ArchiveCall call = NewCall();
  v1::ArchiveNotice& notice = *call.mutable_notice();
  if (published_) {
    // While nothing is written, the published cut stays current without a new manifest.
    if (published_->cut_ms == ledger_->last_cut().time_ms()) {
      published_->notice.set_newest_ms(ledger_->NewestMs());
      published_->cut_seen_at = ledger_->last_cut_seen_at();
    }
    notice = published_->notice;
    notice.set_age_ms(published_->cut_seen_at == kNever
                          ? ports_.clock->WallNow().value - notice.newest_ms()
                          : WholeMs(Now() - published_->cut_seen_at));
  }
  const std::shared_ptr<const ClusterState> cluster = ports_.cluster->Get();
  std::erase_if(node_problems_, [&](const auto& own) { return !cluster->FindMember(own.first); });
  notice.set_problem(Problem());
  for (const ClusterMember& member : cluster->members) {
    Send(member.id, call, [this, node = member.id](const Result<v1::ArchiveAnswer>& answer) {
      node_problems_[node] = answer ? answer->error() : "";
      if (answer && answer->retention_ms() > 0) {
        retentions_[node] = std::chrono::milliseconds(answer->retention_ms());
      }
      if (answer && answer->is_stopping()) segments_at_ = retry_at_ = Now();
    });
  }
}

std::string ArchiveLeader::Problem() const {
  if (!store_problem_.empty()) return fmt::format("node {}: {}", self_.value(), store_problem_);
  for (const auto& [node, problem] : node_problems_) {
    if (!problem.empty()) return fmt::format("node {}: {}", node.value(), problem);
  }
  return Now() < loss_shown_until_ ? loss_problem_ : pruning_problem_;
}

v1::ArchiveCall ArchiveLeader::NewCall() {
  v1::ArchiveCall call;
  call.set_term(term_.value());
  call.set_number(++calls_);
  call.set_folder(cluster_ + '/');
  if (published_) call.set_manifest(published_->objects.back().first);
  return call;
}

void ArchiveLeader::Send(NodeId node, const v1::ArchiveCall& call,
                         UniqueFunction<void(const Result<v1::ArchiveAnswer>&)> done) {
  std::string request = kArchiveCallMark + call.SerializeAsString();
  auto on_answer = Bind([done = std::move(done)](const Result<std::string>& bytes) mutable {
    done(DecodeArchiveAnswer(bytes));
  });
  if (node == self_) return local_.OnCall(std::move(request), std::move(on_answer));
  ports_.transport->Call(node, CallKind::kForward, std::move(request),
                         Now() + options_.call_timeout, std::move(on_answer));
}

}  // namespace seshat
