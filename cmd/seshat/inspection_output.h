// What was found in a data directory, as a table for people and as JSON.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "seshat/config/node_config.h"
#include "seshat/offline/directory_inspection.h"

namespace seshat {

std::string ToTable(const DirectoryInspection& inspection);
std::string ToJson(const DirectoryInspection& inspection);

// `is_verified`: whether the files were read, or the metadata alone.
std::string ToTable(const SnapshotsInspection& inspection, bool is_verified);
std::string ToJson(const SnapshotsInspection& inspection, bool is_verified);

// As the flag --initial-members takes them.
std::string InitialMembersText(const std::vector<FoundingMember>& members);

}  // namespace seshat
