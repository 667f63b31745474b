// CommandSpool: commands that must wait, in memory while they are few and then in a temporary file.
#pragma once

#include <functional>

#include "command_list.h"
#include "files/temporary_file.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user.
class CommandSpool {
 public:
  void Add(const CommandWords& words);
  // Passes them on in order, and forgets them.
  void Drain(const std::function<void(const CommandWords&)>& take);

 private:
  void Spill();

  CommandList recent_;
  StdioFile file_{nullptr, nullptr};
};

}  // namespace seshat
