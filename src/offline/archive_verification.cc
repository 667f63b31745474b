#include "seshat/offline/archive_verification.h"

#include <algorithm>
#include <set>
#include <string>
#include <string_view>

#include "replay_directory.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

// Whether a replay to `next` passes through `cut` in all shards, so that it need not stop there.
bool PassesThrough(const v1::ArchiveManifest& head, const v1::ArchivedCut& cut,
                   const v1::ArchivedCut& next) {
  const auto lies_between = [&](const v1::ArchiveInterval& gap) {
    return gap.after_ms() < next.time_ms() && gap.before_ms() > cut.time_ms();
  };
  return std::ranges::none_of(head.gaps(), lies_between) &&
         std::ranges::equal(cut.positions(), next.positions(), {}, &v1::ArchivedPosition::shard,
                            &v1::ArchivedPosition::shard);
}

// Threads: owned by its user.
class ArchiveVerifier {
 public:
  ArchiveVerifier(const ArchiveCatalog& catalog, ReplayDirectory& directory,
                  const RestoreOutput& output)
      : catalog_(catalog), directory_(directory), progress_(output) {}

  Result<VerifiedArchive> Run(UnixMillis since) {
    const auto& closed = catalog_.head().volumes();
    for (int position = 0; position <= closed.size(); ++position) {
      if (position < closed.size() && StartOf(position + 1) <= since) continue;
      SESHAT_TRY_ASSIGN(const v1::ArchiveHistory volume, catalog_.ReadVolume(position));
      SESHAT_TRY(ReadBases(volume));
      SESHAT_TRY(ReplayCuts(volume, since));
    }
    return VerifiedArchive{.oldest = since, .newest = catalog_.Newest(), .bases = bases_.size()};
  }

 private:
  UnixMillis StartOf(int volume) const {
    const v1::ArchiveManifest& head = catalog_.head();
    const bool is_open = volume == head.volumes_size();
    return {is_open ? head.history().cuts(0).time_ms() : head.volumes(volume).first_ms()};
  }

  // The replay needs only the first base of a shard, but a restore starts from the last.
  Status ReadBases(const v1::ArchiveHistory& volume) {
    for (const v1::ArchivedBase& base : volume.bases()) {
      if (!bases_.insert(base.name()).second) continue;
      progress_.Show("reading " + base.name());
      SESHAT_TRY(ReadCheckedBase(catalog_, base,
                                 [](std::string_view, std::string_view) { return Status(); }));
    }
    return {};
  }

  Status ReplayCuts(const v1::ArchiveHistory& volume, UnixMillis since) {
    bool starts_run = true;
    for (int i = 0; i < volume.cuts_size(); ++i) {
      const bool is_last = i + 1 == volume.cuts_size();
      if (!is_last && volume.cuts(i + 1).time_ms() <= since.value) continue;
      const bool ends_run =
          is_last || !PassesThrough(catalog_.head(), volume.cuts(i), volume.cuts(i + 1));
      if (starts_run || ends_run) {
        SESHAT_TRY_ASSIGN(const RestorableCut cut, catalog_.CutAt({volume.cuts(i).until_ms()}));
        SESHAT_TRY(directory_.ReplayAll(cut));
        progress_.Show("verified through " + MomentText(catalog_, cut.until));
      }
      starts_run = ends_run;
    }
    return {};
  }

  const ArchiveCatalog& catalog_;
  ReplayDirectory& directory_;
  PacedProgress progress_;
  std::set<std::string> bases_;
};

}  // namespace

Result<VerifiedArchive> VerifyArchive(const ArchiveSource& source, UnixMillis since,
                                      const std::filesystem::path& replay_dir,
                                      const RestoreOutput& output) {
  const ArchiveCatalog& catalog = source.catalog;
  if (since > catalog.Newest()) {
    return MakeError(ErrorCode::kNotFound,
                     "the archive ends at " + MomentText(catalog, catalog.Newest()));
  }
  SESHAT_TRY_ASSIGN(const auto directory,
                    ReplayDirectory::Open(replay_dir, NodeId(1), source, output));
  return ArchiveVerifier(catalog, *directory, output).Run(std::max(since, catalog.Oldest()));
}

}  // namespace seshat
