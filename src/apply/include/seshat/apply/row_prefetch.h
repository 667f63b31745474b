// RowPrefetch: announces the keys of several commands to the store before the commands run.
//
// A lookup among many rows mostly waits for memory, and announced lookups wait together. It is only
// a hint: a wrong or missing key changes no result.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/commands/command_spec.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Threads: owned by its user.
class RowPrefetch {
 public:
  // More rows than this would leave the CPU's cache before they are used.
  static constexpr std::size_t kKeysMax = 64;

  bool IsFull() const { return count_ == kKeysMax; }
  // Adds the keys that have fixed positions in the command, as many as fit.
  void Add(const CommandSpec& spec, Arguments arguments, int place);
  // Announces the keys, and forgets them.
  void Announce(const StateStore& store, GroupId group);

 private:
  std::vector<std::string> keys_;  // the first `count_`; the others are kept for their buffers
  std::size_t count_ = 0;
};

}  // namespace seshat
