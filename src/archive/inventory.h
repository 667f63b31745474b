// ArchiveInventory: checks that the store still has the objects that new cuts build on. It lists
// them, so it finds missing objects but not damaged ones.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "seshat/archive/catalog.h"

namespace seshat {

struct ArchiveLoss {
  std::string first_object = {};     // empty: nothing is lost
  std::set<std::string> bases = {};  // of the chains that lack an object
  std::uint64_t volume = 0;          // the open one, if it lacks a manifest
};

// It remembers the closed volumes, so that later checks need only the listings.
// Threads: owned by its user.
class ArchiveInventory {
 public:
  ArchiveInventory(ObjectStore& store, std::string cluster);

  // `head`: as ArchiveCatalog has it. `manifests`: the names of those that make it up.
  void Begin(v1::ArchiveManifest head, const std::vector<std::string>& manifests);
  // Reads a volume or a page of the listing. Returns whether the check has finished. Blocks on the
  // store.
  Result<bool> Step();

  const ArchiveLoss& loss() const { return loss_; }
  std::uint64_t listings() const { return listings_; }  // since Begin

 private:
  bool IsAfterBase(GroupId shard, LogIndex index) const;
  void AddSpans(const v1::ArchiveHistory& history);
  // The bases of the chains that need the object `name`.
  std::set<std::string> ChainsOf(const std::string& name) const;
  Status ReadNextVolume();
  Status ListNextPage();
  Status ConfirmLoss(const std::string& name);
  void AddLoss(const std::string& name);

  ObjectStore& store_;
  const std::string cluster_;
  const std::string folder_;
  std::map<std::string, std::map<GroupId, LogIndex>> segments_;  // where their spans end
  std::uint64_t last_read_volume_ = 0;

  std::optional<ArchiveCatalog> catalog_;
  std::map<GroupId, LogIndex> base_indexes_;
  std::set<int> unread_volumes_;  // positions in the head
  std::set<std::string> unseen_;
  std::string after_;
  std::uint64_t listings_ = 0;
  ArchiveLoss loss_;
};

}  // namespace seshat
