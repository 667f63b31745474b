// The data directory before anything runs: whose it is, whether this node may use it, and whether
// this release reads its format.
#pragma once

#include <filesystem>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/config/node_config.h"
#include "seshat/ports/rng.h"
#include "seshat/ports/snapshot_store.h"
#include "seshat/ports/state_store.h"
#include "seshat/storage/identity_file.h"

namespace seshat {

// 32 bytes that are equal on two nodes exactly when name, ids and internal addresses of the
// founding members are; of one member, whatever its address. Peers compare it while they have no
// cluster id. Source: docs/design.md#bootstrap.
std::string BootstrapHash(const std::string& cluster_name,
                          const std::vector<FoundingMember>& members);

// `count` bytes drawn from `rng`.
std::string RandomBytes(Rng& rng, std::size_t count);

inline constexpr std::size_t kClusterIdBytes = 16;
std::string NewStoreId(Rng& rng);
std::string NewClusterId(Rng& rng);

// Makes `data_dir` when it is missing, else looks whether it is Seshat's.
// Errors: kFailedPrecondition: it holds something foreign (named); kIo: it cannot be made, read or
//         written.
Status CheckDataDirectory(const std::filesystem::path& data_dir);

// Removes all access of group and others from the directory. If it belongs to another user, as a
// mounted volume may, removes it from the entries instead. Errors: kIo, naming what stays readable.
Status RestrictToOwner(const std::filesystem::path& data_dir);

// The identity to go on with: the one on disk, or a new one, not written yet, when there is none.
struct IdentityDecision {
  NodeIdentity identity;
  bool is_new = false;
};

// Errors: kFailedPrecondition when the directory is in quarantine, was left half done by an offline
//         command, belongs to another node, was prepared for another list of founding members, or
//         has lost its identity (`has_groups` says that the database holds Raft groups), or when
//         nothing says how to begin.
Result<IdentityDecision> DecideIdentity(const NodeConfig& config,
                                        const std::optional<NodeIdentity>& on_disk, bool has_groups,
                                        Rng& rng);

// False also if the rows cannot be read.
bool HasFormat1(const StateView& rows);

// Errors: kFailedPrecondition if this release cannot open the format. For format 1 the message has
//         the command that converts it. Damage is no error here: the caller will find it.
Status CheckDirectoryFormat(const StateView& rows, const std::filesystem::path& data_dir);
Status CheckSnapshotFormat(const Snapshot& snapshot, const std::filesystem::path& folder);

}  // namespace seshat
