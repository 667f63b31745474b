// ReplyRoom: how much room the next stage of a client reserves for its replies.
//
// The size of a reply is not known before its command has run. A stage begins with a small room. If
// a reply does not fit, the shard turns the command away and names the size, and the next stage
// reserves more. The room shrinks again while it is not used, so a client whose replies are alike
// needs one round for each stage. Source: docs/design.md#retries.
#pragma once

#include <algorithm>
#include <cstddef>

#include "seshat/apply/data_command.h"

namespace seshat {

// A stage ends once its replies have this size, so that the client can begin to read them.
inline constexpr std::size_t kStageReplyBytesTarget = 4 << 20;

// Threads: owned by its client's executor.
class ReplyRoom {
 public:
  static constexpr std::size_t kCommandsMax = 512;

  std::size_t bytes() const { return bytes_; }
  // True: the last stage was cut short, so the next one must wait for this room. Otherwise the room
  // is a guess, which nobody waits for.
  bool is_needed() const { return is_needed_; }
  // Commands beyond the room, or beyond the stage's share of work, would go through the log only to
  // be turned away.
  std::size_t commands_max() const { return std::min(commands_max_, commands_in_share_); }

  // All replies of a stage have fit, and have taken `used` bytes.
  void OnFit(std::size_t used) {
    is_needed_ = false;
    commands_max_ = std::min(2 * commands_max_, kCommandsMax);
    commands_in_share_ = std::min(commands_in_share_ + 1 + (commands_in_share_ / 4), kCommandsMax);
    if (used > bytes_ / 2) return;
    const std::size_t shrunk = bytes_ > kStageReplyBytesTarget ? bytes_ / 2 : bytes_ - bytes_ / 8;
    bytes_ = std::max(shrunk, kDefaultReplyRoom);
  }

  // A stage of `commands` has answered `answered` of them within `room`. The next reply would have
  // taken `needed` bytes.
  void OnShortage(std::size_t room, std::size_t needed, std::size_t answered,
                  std::size_t commands) {
    constexpr std::size_t kCommandsMin = 8;
    const std::size_t for_rest = std::max(2 * room, needed * (commands - answered));
    bytes_ = std::max(std::min(for_rest, kStageReplyBytesTarget), needed + needed / 4);
    is_needed_ = true;
    const std::size_t expected = std::max(answered * bytes_ / room, bytes_ / needed);
    commands_max_ = std::clamp(2 * expected, kCommandsMin, kCommandsMax);
  }

  // The shard has ended a stage after `answered` commands, because of their work (kStageWorkMax).
  void OnShareUsed(std::size_t answered) {
    commands_in_share_ = std::max<std::size_t>(answered, 1);
  }

 private:
  std::size_t bytes_ = kDefaultReplyRoom;
  std::size_t commands_max_ = kCommandsMax;
  std::size_t commands_in_share_ = kCommandsMax;
  bool is_needed_ = false;
};

}  // namespace seshat
