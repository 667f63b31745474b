// Tells data of another format from damaged data, before a command reads any of it.
#pragma once

#include <filesystem>

#include "seshat/base/error.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// False also if the rows cannot be read.
bool HasFormat1(const StateView& rows);

// Errors: kFailedPrecondition if this release cannot open the format. For format 1 the message has
//         the command that converts it. Damage is no error here: the caller will find it.
Status CheckDirectoryFormat(const StateView& rows, const std::filesystem::path& data_dir);
Status CheckSnapshotFormat(const Snapshot& snapshot, const std::filesystem::path& folder);

}  // namespace seshat
