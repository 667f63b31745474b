#include "archive_flags.h"

#include <fmt/format.h>

#include <utility>

#include "commands.h"
#include "import_command.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/objects/open_store.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/storage/identity_file.h"
#include "store_flags.h"

namespace seshat {

void ArchiveFlags::AddTo(CLI::App& command, const std::string& help_of_from) {
  AddOption(command, "--from", store.url, "DIR|URL", help_of_from)->check(StoreUrl())->required();
  AddOption(command, "--source-cluster", cluster, "ID",
            "the cluster's id or its first digits, if the archive holds several");
  AddStoreFlags(command, store);
}

Result<std::shared_ptr<ObjectStore>> ArchiveFlags::OpenStore() const {
  SESHAT_TRY_ASSIGN(const ObjectStoreSettings settings, WithStoreDefaults(store));
  return OpenObjectStore(settings);
}

Result<ArchiveSource> ArchiveFlags::Open() const {
  SESHAT_TRY_ASSIGN(auto opened, OpenStore());
  return OpenArchive(std::move(opened), cluster);
}

Result<RestoreTime> ParseTimeFlag(const std::string& flag, const std::string& text) {
  Result<RestoreTime> time = ParseRestoreTime(text, SystemClock().WallNow());
  if (time) return time;
  return std::unexpected(std::move(time).error().WithContext(fmt::format("{} {:?}", flag, text)));
}

RestoreOutput RestoreOutputToTerminal() {
  const ImportOutput output = OutputToTerminal();
  return {.progress = output.progress, .notice = output.notice};
}

Result<std::unique_ptr<ScratchDirectory>> MakeRestoreScratch(const std::filesystem::path& parent) {
  const std::filesystem::path folder = (parent.empty() ? "." : parent) / "seshat-restore.partial";
  if (const std::string refusal = OutsideStoredData()(folder.string()); !refusal.empty()) {
    return MakeError(ErrorCode::kInvalidArgument, refusal + "; give another --work-dir");
  }
  auto scratch = ScratchDirectory::Make(folder);
  if (!scratch) return std::unexpected(std::move(scratch).error().WithContext("--work-dir"));
  SESHAT_TRY(MakeDataDirectory((*scratch)->data_dir()));
  return scratch;
}

}  // namespace seshat
