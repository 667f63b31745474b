#include "driver/stored_log.h"

#include <fmt/format.h>

#include <algorithm>
#include <numeric>
#include <utility>

#include "codec/state_codec.h"
#include "seshat/base/try.h"
#include "seshat/raft/group_preload.h"

namespace seshat {
namespace {

constexpr std::size_t kLoadBytes = 4 << 20;

template <typename T>
std::unexpected<Error> InRow(Result<T> failed, GroupId group, std::string_view row) {
  return std::unexpected(
      std::move(failed).error().WithContext(fmt::format("group {}, row {}", group.value(), row)));
}

}  // namespace

void LogSizes::Append(std::size_t bytes) {
  sizes_.push_back(static_cast<std::uint32_t>(bytes));
  total_ += bytes;
}

void LogSizes::TruncateFrom(LogIndex index) {
  while (!sizes_.empty() && first_ + sizes_.size() > index) {
    total_ -= sizes_.back();
    sizes_.pop_back();
  }
}

void LogSizes::CutBefore(LogIndex index) {
  while (!sizes_.empty() && first_ < index) {
    total_ -= sizes_.front();
    sizes_.pop_front();
    first_ = first_.Next();
  }
}

std::uint64_t LogSizes::BytesFrom(LogIndex index) const {
  const std::uint64_t before = index > first_ ? index.value() - first_.value() : 0;
  const auto from =
      sizes_.begin() + static_cast<std::ptrdiff_t>(std::min<std::uint64_t>(before, sizes_.size()));
  return std::accumulate(from, sizes_.end(), std::uint64_t{0});
}

LogIndex LogSizes::TailStart(std::uint64_t bytes_max) const {
  std::uint64_t bytes = 0;
  std::size_t kept = 0;
  while (kept < sizes_.size() && bytes + sizes_[sizes_.size() - kept - 1] <= bytes_max) {
    bytes += sizes_[sizes_.size() - kept - 1];
    ++kept;
  }
  return first_ + (sizes_.size() - kept);
}

Status RestoreHardState(GroupId group, const LogContents& contents, RestoredState& restored) {
  restored.is_restart = contents.state_row.has_value();
  if (!contents.state_row) return {};
  Result<HardState> hard_state = DecodeHardState(*contents.state_row);
  if (!hard_state) return InRow(std::move(hard_state), group, "state");
  restored.hard_state = *hard_state;
  return {};
}

Status RestoreSnapshot(GroupId group, const LogContents& contents, RestoredState& restored) {
  if (!contents.snapshot_row) {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("group {} has no row snapshot", group.value()));
  }
  Result<SnapshotDescriptor> snapshot = DecodeSnapshotMetadata(*contents.snapshot_row);
  if (!snapshot) return InRow(std::move(snapshot), group, "snapshot");
  restored.snapshot = *std::move(snapshot);
  restored.last_index = std::max(contents.last_index, restored.snapshot.index);
  // A preloaded group has no row `state` until it runs, so its first election need not wait.
  if (!contents.state_row && restored.snapshot.term == kPreloadTerm &&
      restored.last_index == restored.snapshot.index) {
    restored.hard_state.term = kPreloadTerm;
    restored.hard_state.commit = restored.snapshot.index;
  }
  return {};
}

Result<EntryView> RestoreRecord(LogIndex index, std::string_view value, RestoredState& restored) {
  Result<EntryView> view = DecodeEntryView(value);
  if (!view) return view;
  const Entry& entry = view->entry;
  if (entry.index != index) {
    return MakeError(ErrorCode::kCorruption, "the record holds another entry");
  }
  if (restored.terms.empty() || restored.terms.back().term != entry.term) {
    restored.terms.push_back({entry.index, entry.term});
  }
  if (entry.type == EntryType::kConfig) {
    SESHAT_TRY_ASSIGN(Configuration configuration, DecodeConfiguration(view->data));
    restored.configurations.emplace_back(entry.index, std::move(configuration));
  }
  return view;
}

Result<LoadedGroup> LoadGroup(GroupId group, LogStore& log, LogIndex applied) {
  SESHAT_TRY_ASSIGN(LogContents contents, log.Load(group));

  LoadedGroup loaded;
  RestoredState& restored = loaded.restored;
  SESHAT_TRY(RestoreHardState(group, contents, restored));
  SESHAT_TRY(RestoreSnapshot(group, contents, restored));
  restored.applied = applied;

  loaded.log_sizes = LogSizes(contents.first_index);
  const LogIndex end = contents.last_index.Next();
  for (LogIndex next = contents.first_index; next < end;) {
    SESHAT_TRY_ASSIGN(std::vector<LogRecord> records, log.Read(group, next, end, kLoadBytes));
    for (const LogRecord& record : records) {
      if (record.index != next) {
        return MakeError(ErrorCode::kCorruption, fmt::format("group {}, log record {} is missing",
                                                             group.value(), next.value()));
      }
      const Result<EntryView> entry = RestoreRecord(record.index, record.value, restored);
      if (!entry) {
        return std::unexpected(Error(entry.error())
                                   .WithContext(fmt::format("group {}, log record {}",
                                                            group.value(), record.index.value())));
      }
      loaded.log_sizes.Append(record.value.size());
      next = next.Next();
    }
  }
  if (Status status = ValidateRestoredState(restored); !status) {
    return std::unexpected(
        std::move(status).error().WithContext(fmt::format("group {}", group.value())));
  }
  return loaded;
}

Result<std::vector<Entry>> ReadEntries(GroupId group, LogStore& log, LogIndex first, LogIndex end,
                                       std::size_t bytes_max) {
  SESHAT_TRY_ASSIGN(std::vector<LogRecord> records, log.Read(group, first, end, bytes_max));
  std::vector<Entry> entries;
  entries.reserve(records.size());
  for (const LogRecord& record : records) {
    Result<Entry> entry = DecodeEntry(record.value);
    if (entry && entry->index != record.index) {
      entry = MakeError(ErrorCode::kCorruption, "the record holds another entry");
    }
    if (!entry) {
      return std::unexpected(std::move(entry).error().WithContext(
          fmt::format("group {}, log record {}", group.value(), record.index.value())));
    }
    entries.push_back(*std::move(entry));
  }
  return entries;
}

CommittedEntry AsCommitted(Entry entry) {
  CommittedEntry committed;
  committed.term = entry.term;
  committed.index = entry.index;
  committed.type = entry.type;
  committed.feature_level = entry.feature_level;
  committed.data = std::move(entry.data);
  return committed;
}

Status DecodeCommands(GroupId group, CommittedEntry& entry) {
  if (entry.type != EntryType::kNormal) return {};
  const std::string_view data = entry.data ? std::string_view(*entry.data) : std::string_view();
  Result<ProposalBatchView> view = DecodeProposalBatch(data);
  if (!view) {
    return std::unexpected(std::move(view).error().WithContext(
        fmt::format("group {}, log entry {}", group.value(), entry.index.value())));
  }
  entry.stamp = view->stamp;
  entry.command_bytes_max = view->command_bytes_max;
  entry.commands = std::move(view->commands);
  return {};
}

}  // namespace seshat
