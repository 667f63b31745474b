// ImportFilter: which keys an import copies, by their names and databases.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "import_report.h"
#include "seshat/base/size_limits.h"
#include "seshat/import/key_selection.h"

namespace seshat {

// Threads: a value type.
struct ImportFilter {
  KeySelection selection = {};
  // The target's limits, for `skips_unsupported`.
  std::uint64_t database_count = 16;
  std::size_t key_bytes_max = kDefaultKeyBytesMax;

  bool IncludesAll() const {
    return !HasPatterns() && !selection.database && !selection.skips_unsupported;
  }
  bool HasPatterns() const { return !selection.matches.empty() || !selection.excludes.empty(); }
  bool IncludesDatabase(std::uint64_t database) const;
  // Why the key is left out, to follow "key NAME". Empty if it is copied.
  std::string_view WhyLeftOut(std::uint64_t database, std::string_view name) const;
  bool Includes(std::uint64_t database, std::string_view name) const {
    return WhyLeftOut(database, name).empty();
  }
  // As Includes, and lists the key if it is left out.
  bool Admit(std::uint64_t database, const std::string& name, ImportReport& report) const;

  // The flags as one line. Filters that differ have different lines; empty if IncludesAll.
  std::string Flags() const;
};

}  // namespace seshat
