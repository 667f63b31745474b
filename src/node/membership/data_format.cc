#include "seshat/node/data_format.h"

#include <fmt/format.h>

#include <memory>
#include <string>
#include <string_view>

#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/v1/format1.pb.h"

namespace seshat {
namespace {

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

bool HasFormat1(const StateView& rows) {
  const Result<Lookup> row = rows.Get(kAppliedRowKey, ReadTier::kAnywhere);
  v1::Format1AppliedState applied;
  return row && applied.ParseFromString(row->value) && applied.version() == 1;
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
