#include "import_fence.h"

#include <algorithm>
#include <string_view>

#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"

namespace seshat {
namespace {

// FLUSHALL ends the import. Only the commands of clients have an ACL category.
bool ChangesImportedData(const CommandSpec& spec, Arguments arguments) {
  const std::string_view name = spec.full_name;
  if (name == "seshat.settext" || name == "seshat.cleartexts") return arguments[1] == "LIBRARY";
  return spec.IsWrite() && spec.categories != AclCategory::kNone && name != "flushall" &&
         name != "seshat.atomic" && name != "seshat.expiry";
}

}  // namespace

bool IsOfImporter(const DataCommand& command) {
  return std::ranges::any_of(command.watched, [](const WatchedKey& watched) {
    return watched.database == 0 && watched.key.starts_with("seshat:import");
  });
}

bool IsFenced(const DataCommand& command, const Keyspace& rows) {
  if (!rows.applied().holds_expiry || IsOfImporter(command)) return false;
  bool writes = false;
  ForEachCommand(command, DataCommandTable(), [&](const CommandSpec& spec, const DataCommand& one) {
    writes |= ChangesImportedData(spec, one.arguments);
  });
  return writes;
}

Reply FencedReply() {
  return Reply::Error(
      "READONLY an import is in progress; finish it with seshat import --cutover, or abandon it "
      "with SESHAT.EXPIRY RELEASE; not applied");
}

}  // namespace seshat
