// AppendWorkload: the transactions that simulated clients send for the check of append_history.h.
#pragma once

#include <cstdint>
#include <vector>

#include "append_history.h"
#include "connection.h"
#include "seshat/base/random.h"
#include "seshat/resp/reply.h"

namespace seshat {

struct AppendRequest {
  AppendTransaction transaction;
  bool watches =
      false;  // the first read comes before MULTI, and EXEC does nothing if it is outdated
  bool is_script = false;  // which makes its keys up
};

// On three lists at a time, so that clients meet.
// Threads: owned by the simulation's thread.
class AppendWorkload {
 public:
  // `spreads_keys`: the lists lie in different slots.
  explicit AppendWorkload(bool spreads_keys = false) : spreads_keys_(spreads_keys) {}

  AppendRequest Next(Random& random, bool may_append);

 private:
  const bool spreads_keys_;
  std::uint64_t last_value_ = 0;
};

// Up to EXEC, or one EVAL.
std::vector<CommandText> TextOf(const AppendRequest& request);
// Notes the outcome and what was read. False if these are no answers to those commands.
// Pre: one for each command; that to EXEC is no error.
bool TakeReplies(std::vector<Reply> replies, SimTime returned, AppendRequest& request);

}  // namespace seshat
