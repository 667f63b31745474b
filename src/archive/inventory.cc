#include "inventory.h"

#include <algorithm>
#include <utility>

#include "archive_format.h"
#include "seshat/base/try.h"

namespace seshat {

ArchiveInventory::ArchiveInventory(ObjectStore& store, std::string cluster)
    : store_(store), cluster_(std::move(cluster)), folder_(cluster_ + '/') {}

void ArchiveInventory::Begin(v1::ArchiveManifest head, const std::vector<std::string>& manifests) {
  const v1::ArchiveManifest& own = catalog_.emplace(store_, cluster_, std::move(head)).head();
  unseen_ = std::set(manifests.begin(), manifests.end());
  after_.clear();
  listings_ = 0;
  loss_ = {};
  base_indexes_.clear();
  for (const v1::ArchivedShard& shard : own.shards()) {
    const v1::ArchivedBase& base = shard.base();
    base_indexes_[GroupId(base.shard())] = LogIndex(base.index());
    for (std::uint32_t part = 0; part < base.parts(); ++part) {
      unseen_.insert(PartName(base.name(), part));
    }
  }
  for (auto& [name, ends] : segments_) {
    std::erase_if(ends, [this](const auto& end) { return !IsAfterBase(end.first, end.second); });
    if (!ends.empty()) unseen_.insert(name);
  }
  std::erase_if(segments_, [](const auto& segment) { return segment.second.empty(); });
  AddSpans(own.history());
  unread_volumes_.clear();
  for (int position = 0; position < own.volumes_size(); ++position) {
    const v1::ArchiveVolume& volume = own.volumes(position);
    if (ChainsOf(volume.name()).empty()) continue;
    unseen_.insert(volume.name());
    if (volume.number() > last_read_volume_) unread_volumes_.insert(position);
  }
}

Result<bool> ArchiveInventory::Step() {
  SESHAT_TRY(unread_volumes_.empty() ? ListNextPage() : ReadNextVolume());
  if (!unseen_.empty()) return false;
  // A folder that is not mounted lacks everything, and has lost nothing.
  if (!loss_.first_object.empty())
    SESHAT_TRY(store_.Get(folder_ + NameOfManifest(catalog_->head())));
  return true;
}

bool ArchiveInventory::IsAfterBase(GroupId shard, LogIndex index) const {
  const auto base = base_indexes_.find(shard);
  return base != base_indexes_.end() && index > base->second;
}

void ArchiveInventory::AddSpans(const v1::ArchiveHistory& history) {
  for (const v1::ArchivedSpan& span : history.spans()) {
    if (!IsAfterBase(GroupId(span.shard()), LogIndex(span.last_index()))) continue;
    segments_[span.segment()][GroupId(span.shard())] = LogIndex(span.last_index());
    unseen_.insert(span.segment());
  }
}

std::set<std::string> ArchiveInventory::ChainsOf(const std::string& name) const {
  std::set<std::string> bases;
  const auto segment = segments_.find(name);
  for (const v1::ArchivedShard& shard : catalog_->head().shards()) {
    const bool is_its_segment =
        segment != segments_.end() && segment->second.contains(GroupId(shard.base().shard()));
    const bool is_its_volume = name.starts_with(kVolumeFolder) && shard.needs_from() != 0 &&
                               name > NumberedName(kVolumeFolder, shard.needs_from());
    if (is_its_segment || is_its_volume || name.starts_with(shard.base().name())) {
      bases.insert(shard.base().name());
    }
  }
  return bases;
}

Status ArchiveInventory::ReadNextVolume() {
  const int position = unread_volumes_.extract(unread_volumes_.begin()).value();
  const v1::ArchiveVolume& volume = catalog_->head().volumes(position);
  const Result<v1::ArchiveHistory> history = catalog_->ReadVolume(position);
  if (!history && !IsLostObject(history.error())) return std::unexpected(history.error());
  history ? AddSpans(*history) : AddLoss(volume.name());
  if (loss_.first_object.empty()) last_read_volume_ = volume.number();
  return {};
}

// Each page starts just before the next wanted name, which skips the older history.
Status ArchiveInventory::ListNextPage() {
  const std::string& next = *unseen_.begin();
  after_ = std::max(after_, folder_ + next.substr(0, next.size() - 1));
  ++listings_;
  SESHAT_TRY_ASSIGN(const ObjectPage page, store_.List(folder_, after_));
  for (const ListedObject& object : page.objects) {
    if (!object.is_offline) unseen_.erase(object.name.substr(folder_.size()));
    after_ = object.name;
  }
  while (!unseen_.empty() && (!page.has_more || folder_ + *unseen_.begin() < after_)) {
    SESHAT_TRY(ConfirmLoss(unseen_.extract(unseen_.begin()).value()));
  }
  return {};
}

// A listing can be stale, as on NFS.
Status ArchiveInventory::ConfirmLoss(const std::string& name) {
  const bool changes_nothing = name.starts_with(kManifestFolder)
                                   ? loss_.volume != 0
                                   : std::ranges::includes(loss_.bases, ChainsOf(name));
  if (changes_nothing) return {};
  const Result<std::string> content = store_.Get(folder_ + name);
  if (content) return {};
  if (!IsLostObject(content.error())) return std::unexpected(content.error());
  AddLoss(name);
  return {};
}

void ArchiveInventory::AddLoss(const std::string& name) {
  if (loss_.first_object.empty()) loss_.first_object = folder_ + name;
  if (name.starts_with(kManifestFolder)) loss_.volume = catalog_->head().volume();
  loss_.bases.merge(ChainsOf(name));
}

}  // namespace seshat
