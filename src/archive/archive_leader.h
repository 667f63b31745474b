// ArchiveLeader: the work of the system group's leader for the archive, during one term. It orders
// the uploads that its ledger wants, writes the manifests, and tells all nodes the result.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "inventory.h"
#include "ledger.h"
#include "pruning.h"
#include "seshat/archive/archiver.h"

namespace seshat {

// Threads: owned by the executor.
class ArchiveLeader : public std::enable_shared_from_this<ArchiveLeader> {
 public:
  // Lifetime: `local`, this node's archiver, outlives it.
  ArchiveLeader(NodeId self, Term term, const ArchiverOptions& options, ArchiverPorts ports,
                Archiver& local, std::function<void()> on_store_failure);

  Term term() const { return term_; }
  void OnCut(CollectedCut cut);
  // Starts what is due, and sends the notices.
  void Tick();

 private:
  struct Order {
    v1::ArchiveCall call;
    std::uint64_t volume = 0;
  };
  // Which replica uploads a shard. It changes only when that one fails or lags.
  struct Source {
    std::uint64_t turn = 0;
    std::size_t compacted = 0;  // answers in a row that lacked the next entry
    MonotonicTime base_at;      // no base is ordered earlier
  };
  using Slot = std::pair<NodeId, bool>;  // and whether it is the node's slot for bases

  template <typename Task>
  auto Bind(Task task);
  MonotonicTime Now() const { return ports_.clock->Now(); }
  void PassCutsToLedger();
  void ChooseRetention();
  void Advance();
  void Load();
  void OnLoaded(const Result<std::string>& last_name, const ArchiveCatalog& catalog);
  void Unload(const Error& why);
  Error OtherRun() const;

  NodeId SourceOf(GroupId shard);
  std::set<GroupId> ShardsInOrders(bool is_base) const;
  void OrderSegments();
  void OrderBases();
  void Place(NodeId node, v1::UploadOrder order);
  void Ask(Slot slot);
  void OnAnswer(Slot slot, const Result<v1::ArchiveAnswer>& answer);
  void OnUploaded(Slot slot, const v1::UploadOrder::Range& range, const v1::ShardUpload& upload);
  void PassOver(NodeId node, GroupId shard);

  void WriteManifest();
  void OnWritten(const Status& written);
  void Publish();
  void TakeInventory();
  void OnInventory(const Status& checked);
  void OnStoreFailure(const Error& why);

  void SendNotices();
  std::string Problem() const;
  v1::ArchiveCall NewCall();
  void Send(NodeId node, const v1::ArchiveCall& call,
            UniqueFunction<void(const Result<v1::ArchiveAnswer>&)> done);

  const NodeId self_;
  const Term term_;
  const ArchiverOptions options_;
  const ArchiverPorts ports_;
  Archiver& local_;
  const std::function<void()> on_store_failure_;
  const std::string cluster_;  // its id in hexadecimal
  std::uint64_t calls_ = 0;

  std::optional<ArchiveLedger> ledger_;
  // Collected while the catalog could not be loaded.
  std::deque<std::pair<CollectedCut, MonotonicTime>> early_cuts_;
  std::map<Slot, Order> orders_;
  std::map<GroupId, Source> sources_;
  MonotonicTime segments_at_;  // of the next round

  bool is_storing_ = false;  // it loads the catalog, or writes a manifest
  MonotonicTime retry_at_;
  std::uint64_t last_number_ = 0;  // of the manifests that it has tried to write
  bool has_diverged_ = false;      // a log differs from the archive that has those manifests
  // A failed Put may still take effect, so the same bytes are written until that succeeds.
  std::optional<ManifestWrite> unwritten_;
  std::optional<ManifestWrite> published_;
  MonotonicTime published_at_;
  std::shared_ptr<Pruning> pruning_;
  std::map<NodeId, Duration> retentions_;  // of the members that have answered in this term

  std::vector<std::string> manifests_;  // of the open volume
  std::shared_ptr<ArchiveInventory> inventory_;
  // The next check waits for this time, and for the manifest of this number.
  MonotonicTime inventory_at_;
  std::uint64_t inventory_number_ = 0;  // UINT64_MAX while one runs

  std::string loss_problem_;
  MonotonicTime loss_shown_until_;
  std::string store_problem_;
  std::string pruning_problem_;
  std::map<NodeId, std::string> node_problems_;
};

}  // namespace seshat
