// The archive of one cluster as the source of a restore, and the choice of a moment in it.
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/archive/catalog.h"
#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/offline/restore_time.h"
#include "seshat/ports/object_store.h"

namespace seshat {

// Each text is one line.
struct RestoreOutput {
  std::function<void(const std::string&)> progress = {};  // replaces the one before
  std::function<void(const std::string&)> notice = {};
};

struct ArchiveSource {
  std::shared_ptr<ObjectStore> store;
  std::string cluster;  // its id in hexadecimal
  ArchiveCatalog catalog;
};

// Opens the only cluster whose id begins with `id_prefix`. Its catalog is not empty.
// Errors: those of the catalog; kNotFound; kInvalidArgument if several clusters match.
Result<ArchiveSource> OpenArchive(std::shared_ptr<ObjectStore> store, std::string_view id_prefix);

// What `--at` takes for a moment of the archive.
std::string MomentText(const ArchiveCatalog& catalog, UnixMillis moment);

struct RestorePoint {
  RestorableCut cut = {};
  // The cut has every write that was acknowledged before it, and none that was sent after it.
  UnixMillis moment = {};
};

// Waits a few seconds if the uploads that it needs may still be on their way.
// Errors: kInvalidArgument for a time in the future; kNotFound if there is no flush;
//         kFailedPrecondition if the archive may lack the newest one.
Result<UnixMillis> ResolveRestoreTime(ArchiveCatalog& catalog, const RestoreTime& at,
                                      const RestoreOutput& output);
// Errors: also those of ArchiveCatalog::CutAt.
Result<RestorePoint> ChooseRestorePoint(ArchiveSource& source, const RestoreTime& at,
                                        const RestoreOutput& output);

}  // namespace seshat
