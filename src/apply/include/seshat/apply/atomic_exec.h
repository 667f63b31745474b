// SESHAT.ATOMIC: an error in a later command of its transaction undoes the whole transaction.
// With NX, so does a key that a command expects to be absent.
#pragma once

#include <cstddef>
#include <optional>

#include "seshat/apply/data_command.h"
#include "seshat/resp/reply.h"

namespace seshat {

// Sees each command of one transaction. Threads: a value type.
class AtomicExec {
 public:
  // After SESHAT.ATOMIC, replaces `reply` with OK. False: the transaction must be undone, and
  // `reply` has become that of EXEC.
  bool Accept(const DataCommand& command, Reply& reply);

 private:
  std::optional<std::size_t> count_;  // of the commands after SESHAT.ATOMIC
  bool has_nx_ = false;
};

}  // namespace seshat
