// CommandFilter: reduces a command of the source to its effect on the keys that are copied.
//
// The target lacks the other keys. So a command that carries their data into a copied key cannot be
// replayed, and is refused.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "command_list.h"
#include "filter/import_filter.h"
#include "import_report.h"

namespace seshat {

// Whether the command, in lower case, writes only keys of a type that a target may lack.
bool IsCommandOfForeignType(std::string_view name);

// For one command. Threads: owned by its user. Lifetime: its arguments outlive it.
class CommandFilter {
 public:
  CommandFilter(const ImportFilter& filter, std::uint64_t database, CommandWords& words,
                ImportReport& report)
      : filter_(filter), database_(database), words_(words), report_(report) {}

  // May rewrite the words. False: nothing is to be sent. `name` is in lower case. Where the keys
  // are is known only if the target has the command. Pre: the source has run it with success.
  bool Apply(std::string_view name, bool target_has_it);
  // Why it cannot be replayed, to follow "the command NAME". Empty if it can.
  const std::string& refusal() const { return refusal_; }

 private:
  // Each returns as Apply.
  bool OnKeys(std::string_view name);
  bool OnForeignType(std::string_view name);
  bool OnSwap();
  bool OnCopy();
  bool OnSort();
  bool OnGeoRadius(std::size_t first_option);
  // Keeps the copied keys among the words [first, end), each with its `step` - 1 values.
  bool OnEach(std::size_t first, std::size_t end, std::size_t step);
  // The keys at [first, end) are read, and the one at `destination` is written.
  bool OnStore(std::size_t destination, std::size_t first, std::size_t end);
  // Data leaves the first key. `removal` is that half of the command.
  bool OnMove(std::uint64_t to_database, const std::string& to, CommandWords removal);

  // Whether a written key is copied. If not, it is listed.
  bool Writes(std::uint64_t database, const std::string& name);
  // Whether the key at `index` is copied. If not, the command is refused.
  bool Reads(std::size_t index);
  bool Refuse(std::string why);
  // Empty, or 0, beyond the last word.
  const std::string& Word(std::size_t index) const;
  std::uint64_t Number(std::size_t index) const;

  const ImportFilter& filter_;
  const std::uint64_t database_;
  CommandWords& words_;
  ImportReport& report_;
  std::string refusal_;
};

}  // namespace seshat
