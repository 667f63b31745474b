#include "disk.h"

#include <algorithm>
#include <functional>
#include <iterator>
#include <utility>

#include "seshat/base/check.h"
#include "snapshots.h"

namespace seshat {
namespace {

constexpr std::uint64_t kFlushOneIn = 64;  // writes of applied state

std::uint64_t HashOf(std::string_view key, std::string_view value) {
  const std::hash<std::string_view> hash;
  return Random(Random(hash(key)).Next() ^ hash(value)).Next();
}

}  // namespace

SimDisk::SimDisk(SimScheduler& scheduler, NodeId node) : scheduler_(scheduler), node_(node) {}

std::vector<GroupId> SimDisk::Groups() const {
  std::vector<GroupId> groups;
  for (const auto& [group, image] : current_) groups.push_back(group);
  return groups;
}

Status SimDisk::CreateGroup(GroupId group, std::string snapshot_row) {
  GroupImage image;
  image.snapshot_row = std::move(snapshot_row);
  if (auto tombstone = tombstones_.extract(group)) image.state_row = std::move(tombstone.mapped());
  if (!current_.emplace(group, image).second) {
    return MakeError(ErrorCode::kFailedPrecondition, "the group exists");
  }
  durable_.emplace(group, std::move(image));
  return {};
}

Status SimDisk::DropGroup(GroupId group, std::string tombstone) {
  if (current_.erase(group) == 0) return MakeError(ErrorCode::kNotFound, "no such group");
  durable_.erase(group);
  tombstones_[group] = std::move(tombstone);
  return {};
}

Result<LogContents> SimDisk::Load(GroupId group) {
  const auto it = current_.find(group);
  if (it == current_.end()) return MakeError(ErrorCode::kNotFound, "no such group");
  const GroupImage& image = it->second;
  LogContents contents;
  contents.state_row = image.state_row;
  contents.snapshot_row = image.snapshot_row;
  contents.first_index = image.first_index;
  contents.last_index = LogIndex(image.first_index.value() + image.records.size() - 1);
  return contents;
}

std::optional<std::string> SimDisk::RecordIn(const Image& image, GroupId group, LogIndex index) {
  const auto it = image.find(group);
  if (it == image.end() || index < it->second.first_index) return std::nullopt;
  const std::size_t offset = index.value() - it->second.first_index.value();
  if (offset >= it->second.records.size()) return std::nullopt;
  return it->second.records[offset];
}

std::optional<std::string> SimDisk::DurableRecord(GroupId group, LogIndex index) const {
  return RecordIn(durable_, group, index);
}

LogIndex SimDisk::DurableFirst(GroupId group) const {
  const auto image = durable_.find(group);
  return image == durable_.end() ? LogIndex(1) : image->second.first_index;
}

LogIndex SimDisk::CurrentFirst(GroupId group) const {
  return current_.at(group).first_index;
}

std::optional<std::string> SimDisk::DurableState(GroupId group) const {
  return durable_.at(group).state_row;
}

std::optional<std::string> SimDisk::CurrentRecord(GroupId group, LogIndex index) const {
  return RecordIn(current_, group, index);
}

Result<std::vector<LogRecord>> SimDisk::Read(GroupId group, LogIndex first, LogIndex end,
                                             std::size_t bytes_max) {
  std::vector<LogRecord> records;
  std::size_t bytes = 0;
  for (LogIndex index = first; index < end; index = index.Next()) {
    std::optional<std::string> value = CurrentRecord(group, index);
    if (!value) break;
    bytes += value->size();
    if (!records.empty() && bytes > bytes_max) break;
    records.push_back({index, *std::move(value)});
  }
  if (records.empty()) return MakeError(ErrorCode::kNotFound, "the record is not in the log");
  return records;
}

void SimDisk::Write(LogWrite write, UniqueFunction<void()> on_durable) {
  queue_.push_back({std::move(write), std::move(on_durable)});
  StartSync();
}

Result<Lookup> SimDisk::Get(GroupId group, std::string_view key, ReadTier) const {
  const auto it = current_.find(group);
  if (it == current_.end()) return MakeError(ErrorCode::kNotFound, "no such group");
  const auto row = it->second.rows->find(key);
  if (row == it->second.rows->end()) return Lookup{};
  return Lookup{Lookup::Outcome::kFound, row->second};
}

std::uint64_t SimDisk::StateDigest(GroupId group) const {
  return current_.at(group).digest;
}

Result<std::unique_ptr<StateView>> SimDisk::View(GroupId group) const {
  const auto it = current_.find(group);
  if (it == current_.end()) return MakeError(ErrorCode::kNotFound, "no such group");
  return std::make_unique<RowsView>(CopyRows(group));
}

std::shared_ptr<const Rows> SimDisk::CopyRows(GroupId group) const {
  return current_.at(group).rows;
}

void SimDisk::Write(GroupId group, StateBatch batch) {
  StateWrite write{group, std::move(batch)};
  if (group == kSystemGroup) return Append(std::move(write));
  ApplyTo(current_, write);
  if (shard_observer_) shard_observer_(group);
  // A cleared state is a new family, which is synced before the old one goes.
  const bool is_durable = write.batch.clear_all_but_prefix || write.batch.is_durable;
  if (is_durable || scheduler_.random().Chance(1, kFlushOneIn)) Flush(group);
}

void SimDisk::Flush(GroupId group) {
  const auto installs = [&](const Operation& operation) {
    const auto* const write = std::get_if<LogWrite>(&operation);
    return write != nullptr && write->group == group && write->install != nullptr;
  };
  // The system group's state is in the log; an installed one is not this group's yet.
  if (group == kSystemGroup || std::ranges::any_of(unsynced_, installs)) return;
  durable_.at(group).rows = current_.at(group).rows;
  durable_.at(group).digest = current_.at(group).digest;
}

void SimDisk::ApplyTo(Image& image, const LogWrite& write) {
  GroupImage& group = image.at(write.group);
  if (write.install) {
    group.rows =
        std::make_shared<Rows>(dynamic_cast<const SimIncomingState&>(*write.install).rows());
    group.digest = 0;
    for (const auto& [key, value] : *group.rows) group.digest += HashOf(key, value);
    group.records.clear();
    group.first_index = write.start->first_index;
  }
  if (write.start) {
    SESHAT_CHECK(write.start->first_index >= group.first_index);
    for (; group.first_index < write.start->first_index;
         group.first_index = group.first_index.Next()) {
      SESHAT_CHECK(!group.records.empty());
      group.records.pop_front();
    }
    group.snapshot_row = write.start->snapshot_row;
  }
  if (write.truncate_from) {
    const std::uint64_t first = group.first_index.value();
    SESHAT_CHECK(write.truncate_from->value() >= first);
    const std::size_t kept = write.truncate_from->value() - first;
    if (kept < group.records.size()) group.records.resize(kept);
  }
  for (const LogRecord& record : write.records) {
    SESHAT_CHECK(record.index.value() == group.first_index.value() + group.records.size());
    group.records.push_back(record.value);
  }
  if (write.state_row) group.state_row = write.state_row;
}

void SimDisk::ApplyTo(Image& image, const StateWrite& write) {
  GroupImage& group = image.at(write.group);
  if (group.rows.use_count() > 1) group.rows = std::make_shared<Rows>(*group.rows);
  Rows& rows = *group.rows;
  const auto erase = [&](Rows::iterator row) {
    group.digest -= HashOf(row->first, row->second);
    return rows.erase(row);
  };
  if (write.batch.clear_all_but_prefix) {
    for (auto row = rows.begin(); row != rows.end();) {
      row = row->first.starts_with(*write.batch.clear_all_but_prefix) ? std::next(row) : erase(row);
    }
  }
  for (const std::string& prefix : write.batch.erased_prefixes) {
    auto row = rows.lower_bound(prefix);
    while (row != rows.end() && row->first.starts_with(prefix)) {
      row = HasPrefixOf(write.batch.kept_prefixes, row->first) ? std::next(row) : erase(row);
    }
  }
  for (const StateOp& op : write.batch.ops) {
    if (const auto row = rows.find(op.key); row != rows.end()) erase(row);
    if (!op.value) continue;
    rows.emplace(op.key, *op.value);
    group.digest += HashOf(op.key, *op.value);
  }
}

void SimDisk::ApplyTo(Image& image, const Operation& operation) {
  std::visit([&](const auto& write) { ApplyTo(image, write); }, operation);
}

void SimDisk::Append(Operation operation) {
  ApplyTo(current_, operation);
  unsynced_.push_back(std::move(operation));
}

void SimDisk::StartSync() {
  if (is_syncing_ || is_paused_ || queue_.empty()) return;
  is_syncing_ = true;
  if (meter_) sync_timer_.emplace(*meter_, TimedOperation::kLogSync);
  if (next_sync_observer_) std::exchange(next_sync_observer_, nullptr)();
  std::vector<UniqueFunction<void()>> callbacks;
  for (QueuedWrite& queued : std::exchange(queue_, {})) {
    if (observer_) observer_(queued.write);
    Append(std::move(queued.write));
    callbacks.push_back(std::move(queued.on_durable));
  }
  sync_latency_ = scheduler_.Between(sync_low_, sync_high_);
  scheduler_.After(sync_latency_, [this, incarnation = incarnation_, operations = unsynced_.size(),
                                   callbacks = std::move(callbacks)]() mutable {
    if (incarnation != incarnation_) return;  // died with its process
    if (failure_observer_) {
      scheduler_.Note("sync fails", node_);
      return std::exchange(failure_observer_, nullptr)();
    }
    FinishSync(operations, std::move(callbacks));
  });
}

void SimDisk::FinishSync(std::size_t operations, std::vector<UniqueFunction<void()>> callbacks) {
  for (; operations > 0; --operations) {
    ApplyTo(durable_, unsynced_.front());
    unsynced_.pop_front();
  }
  is_syncing_ = false;
  sync_timer_.reset();
  scheduler_.Note("synced", node_, callbacks.size());
  for (auto& callback : callbacks) callback();
  StartSync();
}

void SimDisk::Crash(bool loses_unsynced) {
  ++incarnation_;
  sync_timer_.reset();
  is_syncing_ = false;
  is_paused_ = false;
  queue_.clear();
  std::size_t surviving = unsynced_.size();
  if (loses_unsynced) surviving = scheduler_.random().Below(surviving + 1);
  scheduler_.Note("lost writes", node_, unsynced_.size() - surviving);
  for (std::size_t i = 0; i < surviving; ++i) ApplyTo(durable_, unsynced_[i]);
  unsynced_.clear();
  current_ = durable_;
}

void SimDisk::SetPaused(bool is_paused) {
  is_paused_ = is_paused;
  StartSync();
}

void SimDisk::SetSyncLatency(Duration low, Duration high) {
  sync_low_ = low;
  sync_high_ = high;
}

}  // namespace seshat
