// One kept snapshot of a stopped node: what its metadata says, and whether its files hold that.
#pragma once

#include "seshat/offline/directory_inspection.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/storage/directory_reader.h"

namespace seshat {

// By its metadata alone; a part that does not decode goes into the findings.
InspectedSnapshot DescribeSnapshot(const Snapshot& snapshot, DirectoryFindings& findings);

// Reads all its rows and compares them with its metadata; the checksums of its files are the
// reader's to check. Each finding begins with its name. May block for long.
void VerifyState(const Snapshot& snapshot, DirectoryFindings& findings);

}  // namespace seshat
