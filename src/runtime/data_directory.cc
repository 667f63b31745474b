#include "seshat/runtime/data_directory.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <memory>
#include <string>
#include <string_view>
#include <system_error>

#include "seshat/base/big_endian.h"
#include "seshat/base/check.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/v1/format1.pb.h"

namespace seshat {
namespace {

std::unexpected<Error> Refuse(std::string message) {
  return MakeError(ErrorCode::kFailedPrecondition, std::move(message));
}

// What a node itself leaves in a directory before its IDENTITY is there, and what a freshly made
// file system holds.
bool MayPrecedeIdentity(const std::string& name) {
  constexpr std::string_view kNames[] = {
      "LOCK", "rocksdb", "snapshots", "incoming", "rocksdb-torn-tail", "lost+found", "RESERVE"};
  return name.starts_with("IDENTITY") || name.starts_with("EVENTS") ||
         std::ranges::count(kNames, name) > 0;
}

bool IsUnusedDirectory(const std::filesystem::path& path) {
  if (path.filename() == "lost+found") return true;
  std::error_code error;
  std::filesystem::directory_iterator entry(path, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (entry->path().filename() != "lost+found") return false;
  }
  return !error;
}

Status CheckFormatOfRows(const StateView& rows, const std::filesystem::path& path,
                         std::string_view advice) {
  if (HasFormat1(rows)) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("{} has data format 1, from release 9e89103. {}", path.string(), advice));
  }
  const Result<AppliedState> applied = ReadAppliedState(rows);
  if (applied || applied.error().code() != ErrorCode::kFailedPrecondition) return {};
  return std::unexpected(Error(applied.error()).WithContext(path.string()));
}

}  // namespace

std::string BootstrapHash(const std::string& cluster_name,
                          const std::vector<FoundingMember>& members) {
  std::string text = fmt::format("seshat-bootstrap-1\n{}\n", cluster_name);
  // Who founds alone is compared with nobody, and may move before it has.
  if (members.size() == 1) return Sha256(text + fmt::format("{}\n", members.front().node.value()));
  for (const FoundingMember& member : members) {
    text += fmt::format("{}={}\n", member.node.value(), member.internal_address.ToString());
  }
  return Sha256(text);
}

std::string RandomBytes(Rng& rng, std::size_t count) {
  std::string bytes;
  while (bytes.size() < count) AppendBigEndian64(bytes, rng.Next());
  bytes.resize(count);
  return bytes;
}

std::string NewStoreId(Rng& rng) {
  constexpr std::size_t kStoreIdBytes = 16;
  return RandomBytes(rng, kStoreIdBytes);
}

std::string NewClusterId(Rng& rng) {
  return RandomBytes(rng, kClusterIdBytes);
}

Status CheckDataDirectory(const std::filesystem::path& data_dir) {
  if (const Status made = MakeDataDirectory(data_dir); !made) {
    return MakeError(ErrorCode::kIo, fmt::format("data_dir = \"{}\" cannot be made: {}",
                                                 data_dir.string(), made.error().message()));
  }
  std::error_code error;
  if (!std::filesystem::is_directory(data_dir, error) && !error) {
    return Refuse(fmt::format("data_dir = \"{}\" is not a directory", data_dir.string()));
  }
  if (::access(data_dir.c_str(), R_OK | W_OK | X_OK) != 0) {
    return MakeError(ErrorCode::kIo, fmt::format("data_dir = \"{}\" cannot be written: {}",
                                                 data_dir.string(), std::strerror(errno)));
  }
  // Opening the storage deletes leftovers, so the directory must be known to be ours before that.
  // Other programs have files named IDENTITY too. The first file of a node is LOCK.
  SESHAT_TRY_ASSIGN(const auto identity, ReadIdentity(data_dir));
  if (identity) return {};
  const bool has_lock = std::filesystem::exists(data_dir / "LOCK", error);
  std::filesystem::directory_iterator entry(data_dir, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    const std::string name = entry->path().filename().string();
    if (MayPrecedeIdentity(name) && (has_lock || IsUnusedDirectory(entry->path()))) continue;
    return Refuse(fmt::format(
        "data_dir = \"{}\" is not Seshat's: it holds \"{}\" and no IDENTITY; allowed: an empty "
        "directory, or one that a node has used",
        data_dir.string(), name));
  }
  if (error) {
    return MakeError(ErrorCode::kIo, fmt::format("data_dir = \"{}\" cannot be read: {}",
                                                 data_dir.string(), error.message()));
  }
  return {};
}

Status RestrictToOwner(const std::filesystem::path& data_dir) {
  const auto restrict_path = [](const std::filesystem::path& path) -> Status {
    using std::filesystem::perms;
    std::error_code failure;
    std::filesystem::permissions(path, perms::group_all | perms::others_all,
                                 std::filesystem::perm_options::remove, failure);
    if (!failure) return {};
    return MakeError(ErrorCode::kIo, fmt::format("other users may be able to read {}: chmod: {}",
                                                 path.string(), failure.message()));
  };
  const Status whole = restrict_path(data_dir);
  if (whole) return {};
  Status entries;
  std::error_code error;
  std::filesystem::directory_iterator entry(data_dir, error);
  for (; !error && entry != std::filesystem::directory_iterator(); entry.increment(error)) {
    if (entry->path().filename() == "lost+found") continue;
    if (const Status one = restrict_path(entry->path()); !one) entries = one;
  }
  return error ? whole : entries;
}

Result<IdentityDecision> DecideIdentity(const NodeConfig& config,
                                        const std::optional<NodeIdentity>& on_disk, bool has_groups,
                                        Rng& rng) {
  const std::string hash = BootstrapHash(config.cluster_name, config.FoundingMembers());
  if (on_disk) {
    if (on_disk->node_id != config.node_id) {
      return Refuse(fmt::format(
          "node_id = {} contradicts data_dir = \"{}\", which belongs to node {}: allowed: node {}, "
          "or another directory",
          config.node_id.value(), config.data_dir, on_disk->node_id.value(),
          on_disk->node_id.value()));
    }
    if (!on_disk->quarantine.empty()) {
      return Refuse(fmt::format(
          "data_dir = \"{}\" is in quarantine: {}; it must not be served again: keep it for an "
          "examination",
          config.data_dir, on_disk->quarantine));
    }
    if (!on_disk->unfinished.empty()) {
      return Refuse(fmt::format(
          "data_dir = \"{}\": `{}` was interrupted in it and left it half done: allowed: the same "
          "command again, which finishes it",
          config.data_dir, on_disk->unfinished));
    }
    if (on_disk->cluster_id.empty() && on_disk->bootstrap_hash != hash) {
      return Refuse(fmt::format(
          "initial_members, join or cluster_name differ from those that data_dir = \"{}\" began to "
          "found or to join a cluster with: allowed: the same as then, or an empty directory",
          config.data_dir));
    }
    return IdentityDecision{*on_disk, false};
  }
  if (has_groups) {
    return Refuse(fmt::format(
        "data_dir = \"{}\" holds data but no IDENTITY: the file was lost; allowed: a directory "
        "that is complete",
        config.data_dir));
  }
  if (!config.initial_members.empty() && !config.bootstrap) {
    return Refuse(fmt::format(
        "data_dir = \"{}\" is empty and bootstrap is off: allowed: bootstrap (--bootstrap) to "
        "found a cluster with initial_members, or the data directory this node had",
        config.data_dir));
  }
  return IdentityDecision{{.node_id = config.node_id,
                           .cluster_id = "",
                           .store_id = NewStoreId(rng),
                           .bootstrap_hash = hash,
                           .quarantine = ""},
                          true};
}

bool HasFormat1(const StateView& rows) {
  const Result<Lookup> row = rows.Get(kAppliedRowKey, ReadTier::kAnywhere);
  v1::Format1AppliedState applied;
  return row && applied.ParseFromString(std::string(row->value)) && applied.version() == 1;
}

Status CheckDirectoryFormat(const StateView& rows, const std::filesystem::path& data_dir) {
  return CheckFormatOfRows(
      rows, data_dir,
      fmt::format("Stop all nodes and convert it with `seshat migrate --data-dir {}`; in a "
                  "cluster, give one --data-dir for each node. See docs/upgrading.md.",
                  data_dir.string()));
}

Status CheckSnapshotFormat(const Snapshot& snapshot, const std::filesystem::path& folder) {
  const std::string advice =
      fmt::format("Convert it with `seshat migrate --snapshot {} --to NEW-DIR`, then use NEW-DIR.",
                  folder.string());
  Result<std::unique_ptr<StateView>> rows;  // keeps the files open from one group to the next
  for (const GroupSnapshot& group : snapshot.groups()) {
    rows = snapshot.View(group.group);
    if (rows) SESHAT_TRY(CheckFormatOfRows(**rows, folder, advice));
  }
  return {};
}

}  // namespace seshat
