#include "connection/multi_state.h"

#include <fmt/format.h>

namespace seshat {

Reply MultiState::Queue(const CommandSpec& spec, Arguments arguments, std::size_t bytes_max) {
  if (Has(spec.flags, CommandFlag::kNoMulti) || spec.node.on_leader != nullptr) {
    Break();
    return Reply::Error("ERR Command not allowed inside a transaction");
  }
  bytes_ += BytesOf(arguments);
  if (bytes_ > bytes_max) {
    Break();
    commands_.clear();
    return Reply::Error(fmt::format("ERR a transaction has at most {} bytes", bytes_max));
  }
  if (!is_broken_) {
    commands_.push_back({&spec, OwnedArguments(arguments)});
    overhead_bytes_ += commands_.back().arguments.overhead_bytes();
  }
  shown_count_.fetch_add(1, std::memory_order_relaxed);
  return Reply::Simple("QUEUED");
}

void MultiState::End() {
  is_open_ = is_broken_ = false;
  commands_ = std::vector<QueuedCommand>();
  bytes_ = overhead_bytes_ = 0;
  watched.clear();
  shown_count_.store(-1, std::memory_order_relaxed);
}

}  // namespace seshat
