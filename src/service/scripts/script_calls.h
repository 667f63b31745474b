// ScriptCalls: the commands that a run of a script has called. They travel with its reply, so that
// MONITOR and the statistics show them once, on the node of the script's client.
#pragma once

#include <cstddef>
#include <string>

#include "seshat/base/time.h"
#include "seshat/commands/command_spec.h"
#include "seshat/v1/forward.pb.h"

namespace seshat {

// Threads: owned by its user.
class ScriptCalls {
 public:
  void Count(const CommandSpec& spec, bool is_error, Duration took);
  // For MONITOR. Lines beyond 1 MiB since BeginRound are left out.
  void AddLine(std::string line);

  void BeginRound() { line_bytes_ = 0; }
  // What was added since the last call, encoded. Two encodings in a row are the encoding of both.
  std::string Take();

 private:
  v1::ScriptCalls calls_;
  std::size_t line_bytes_ = 0;
};

}  // namespace seshat
