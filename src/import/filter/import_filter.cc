#include "filter/import_filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <set>

#include "checkpoint.h"
#include "seshat/base/glob_pattern.h"

namespace seshat {

std::string_view KeySelection::WhyLeftOut(std::uint64_t key_database, std::string_view name) const {
  if (database && database != key_database) return "is in another database";
  const auto fits = [&](const std::string& pattern) {
    return pattern == "*" || MatchesGlob(pattern, name, LetterCase::kExact);
  };
  if (!matches.empty() && std::ranges::none_of(matches, fits)) {
    return "matches no --match";
  }
  if (std::ranges::any_of(excludes, fits)) return "matches --exclude";
  return "";
}

bool ImportFilter::IncludesDatabase(std::uint64_t database) const {
  if (selection.database) return database == *selection.database;
  return !selection.skips_unsupported || database < database_count;
}

// What is decided by name holds in every database, so that MOVE and SWAPDB cannot change it.
std::string_view ImportFilter::WhyLeftOut(std::uint64_t database, std::string_view name) const {
  if (!IncludesDatabase(database)) return "is in a database that is not copied";
  const std::string_view why = selection.WhyLeftOut(database, name);
  if (!why.empty() || !selection.skips_unsupported) return why;
  if (name.size() > key_bytes_max) return "has a name longer than --key-bytes-max";
  return name.starts_with(kCheckpointKey) ? "has a name that is reserved for the import" : "";
}

bool ImportFilter::Admit(std::uint64_t database, const std::string& name,
                         ImportReport& report) const {
  const std::string_view why = WhyLeftOut(database, name);
  if (!why.empty()) report.LeftOut(database, name, why);
  return why.empty();
}

std::string ImportFilter::Flags() const {
  std::set<std::string> flags;
  if (selection.database) flags.insert(fmt::format("--database {}", *selection.database));
  for (const std::string& each : selection.matches) flags.insert(fmt::format("--match {:?}", each));
  for (const std::string& each : selection.excludes)
    flags.insert(fmt::format("--exclude {:?}", each));
  if (selection.skips_unsupported) {
    flags.insert("--skip-unsupported");
    if (key_bytes_max != kDefaultKeyBytesMax) {
      flags.insert(fmt::format("--key-bytes-max {}", key_bytes_max));
    }
  }
  return fmt::format("{}", fmt::join(flags, " "));
}

}  // namespace seshat
