#include "script_lease_check.h"

#include <algorithm>
#include <utility>

namespace seshat {

ScriptLeaseCheck::ScriptLeaseCheck(std::function<LogIndex()> highest_committed,
                                   std::function<void(std::string)> fail)
    : highest_committed_(std::move(highest_committed)), fail_(std::move(fail)) {}

void ScriptLeaseCheck::Probe(std::span<SimNode* const> nodes) {
  const auto leader =
      std::ranges::find_if(nodes, [](SimNode* node) { return node->Leads(kSimGroup); });
  if (leader == nodes.end()) return;
  const auto on_reply = [this, before = highest_committed_()](const Reply& reply) {
    if (reply.IsError() || highest_committed_() > before) return;
    fail_("a script is answered with neither a lease nor a log entry");
  };
  if (connection_ != nullptr) connection_->HangUp();
  connection_ = (*leader)->Connect({.on_reply = on_reply, .on_broken = {}});
  if (connection_ == nullptr) return;
  const CommandText script = {"EVAL", "return redis.call('GET', KEYS[1])", "1", "absent"};
  connection_->Send({script});
}

}  // namespace seshat
