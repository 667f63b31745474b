#include "archive_format.h"

#include <fmt/format.h>

#include <utility>

namespace seshat {
namespace {

// Rows are repeated after this many cuts, which bounds the search for them.
constexpr int kCutsPerRowsMax = 512;

}  // namespace

std::string NumberedName(std::string_view folder, std::uint64_t number) {
  return fmt::format("{}{:010}", folder, number);
}

std::string PartName(std::string_view name, std::uint64_t part) {
  return fmt::format("{}-{:010}", name, part);
}

bool IsNumberedName(std::string_view name) {
  name.remove_prefix(name.find('/') + 1);
  return name.find('-') == 10 && name.find_first_not_of("0123456789-") == std::string_view::npos;
}

std::string NameOfManifest(const v1::ArchiveManifest& manifest) {
  return PartName(NumberedName(kManifestFolder, manifest.term()), manifest.number());
}

std::uint64_t FirstUsableIndex(const v1::ArchivedBase& base) {
  return base.index() + (base.is_mid_entry() ? 1 : 0);
}

v1::ArchivedCut CutWithRows(const v1::ArchiveHistory& history, int position) {
  v1::ArchivedCut cut = history.cuts(position);
  while (position > 0 && history.cuts(position).shard_map().empty()) --position;
  cut.set_membership(history.cuts(position).membership());
  cut.set_shard_map(history.cuts(position).shard_map());
  cut.set_settings(history.cuts(position).settings());
  return cut;
}

void AppendCut(v1::ArchiveHistory& history, v1::ArchivedCut cut) {
  const int last = history.cuts_size() - 1;
  if (last >= 0 && history.cuts(last).time_ms() == cut.time_ms()) {
    return history.mutable_cuts(last)->set_until_ms(cut.until_ms());
  }
  if (history.cuts_size() % kCutsPerRowsMax != 0 && !cut.shard_map().empty()) {
    const v1::ArchivedCut before = CutWithRows(history, last);
    if (before.membership() == cut.membership() && before.shard_map() == cut.shard_map() &&
        before.settings() == cut.settings()) {
      cut.clear_membership();
      cut.clear_shard_map();
      cut.clear_settings();
    }
  }
  *history.add_cuts() = cut;  // a move would keep the buffers of the cleared rows
}

void MergeManifest(v1::ArchiveManifest& head, const v1::ArchiveManifest& next) {
  v1::ArchiveManifest older = std::exchange(head, next);
  if (next.previous().empty()) return;
  v1::ArchiveHistory& history = *older.mutable_history();
  for (const v1::ArchivedCut& cut : next.history().cuts()) AppendCut(history, cut);
  history.mutable_spans()->MergeFrom(next.history().spans());
  history.mutable_bases()->MergeFrom(next.history().bases());
  older.mutable_gaps()->MergeFrom(next.gaps());
  older.mutable_flushes()->MergeFrom(next.flushes());
  older.mutable_clocks()->MergeFrom(next.clocks());
  head.mutable_clocks()->Swap(older.mutable_clocks());
  head.mutable_history()->Swap(&history);
  head.mutable_gaps()->Swap(older.mutable_gaps());
  head.mutable_flushes()->Swap(older.mutable_flushes());
  head.mutable_volumes()->Swap(older.mutable_volumes());
}

UnixMillis OldestMoment(const v1::ArchiveManifest& head) {
  for (const v1::ArchiveVolume& volume : head.volumes()) {
    if (!volume.is_expired()) return {volume.first_ms()};
  }
  return {head.history().cuts(0).time_ms()};
}

}  // namespace seshat
