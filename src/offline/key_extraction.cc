#include "seshat/offline/key_extraction.h"

#include <fmt/format.h>

#include <cstdint>
#include <map>
#include <memory>

#include "replay_directory.h"
#include "seshat/apply/rdb_records.h"
#include "seshat/base/try.h"
#include "seshat/runtime/data_directory.h"
#include "seshat/storage/replace_file.h"

namespace seshat {
namespace {

using ViewsByShard = std::map<GroupId, std::unique_ptr<StateView>>;

Status WriteSelectedRecords(const ViewsByShard& shards, const KeyExtraction& extraction,
                            const RdbSink& sink) {
  PacedProgress progress(extraction.output);
  std::uint64_t seen = 0;
  std::uint64_t selected = 0;
  const RdbOptions options{.selects = [&](int database, std::string_view key) {
    if (++seen % 1024 == 0) progress.Show(fmt::format("selecting: {} of {} keys", selected, seen));
    const bool is_selected = extraction.selects(database, key);
    selected += is_selected ? 1 : 0;
    return is_selected;
  }};
  for (const auto& [shard, view] : shards) SESHAT_TRY(WriteRdbRecords(shard, *view, options, sink));
  if (selected > 0) return {};
  return MakeError(ErrorCode::kNotFound,
                   seen == 0 ? "there were no keys at that moment; try one before an earlier flush"
                             : fmt::format("no key of that moment matches ({} examined)", seen));
}

Status WriteSelectedKeys(const ViewsByShard& shards, const KeyExtraction& extraction) {
  SlotsByShard slots;
  for (const auto& [shard, view] : shards) {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(*view));
    slots[shard] = ServedSlots(shard, applied);
  }
  SESHAT_TRY(CheckSlots(slots));
  return ReplaceFile(extraction.file, [&](const AppendToFile& append) {
    return WriteRdbFile(
        {}, /*has_field_ttls=*/true,
        [&](const RdbSink& sink) { return WriteSelectedRecords(shards, extraction, sink); },
        [&](std::string_view bytes, std::uint64_t /*keys*/) { return append(bytes); });
  });
}

}  // namespace

Status ExtractArchivedKeys(const ArchiveSource& source, const RestorableCut& cut,
                           const std::filesystem::path& replay_dir,
                           const KeyExtraction& extraction) {
  SESHAT_TRY_ASSIGN(const auto directory,
                    ReplayDirectory::Open(replay_dir, NodeId(1), source, extraction.output));
  SESHAT_TRY(directory->ReplayAll(cut));
  return directory->ReadKeys(cut, [&](const StateStore& state) -> Status {
    ViewsByShard shards;
    for (const auto& [shard, position] : cut.positions) {
      SESHAT_TRY_ASSIGN(shards[shard], state.View(shard));
    }
    return WriteSelectedKeys(shards, extraction);
  });
}

Status ExtractBackupKeys(const std::filesystem::path& folder, const KeyExtraction& extraction) {
  SESHAT_TRY_ASSIGN(const auto source, SnapshotSource::Open(folder));
  SESHAT_TRY(CheckSnapshotFormat(source->snapshot(), folder));
  extraction.output.notice(
      fmt::format("Verifying the backup of {}.", LocalTimeText(source->snapshot().created_at())));
  SESHAT_TRY_ASSIGN(const VerifiedSnapshot verified, VerifyForRestore(*source));
  ViewsByShard shards;
  for (const auto& [shard, slots] : verified.shards) {
    SESHAT_TRY_ASSIGN(shards[shard], source->snapshot().View(shard));
  }
  return WriteSelectedKeys(shards, extraction);
}

}  // namespace seshat
