// ServedReplyStage: reads the large reply of a blocked client from the shard that keeps it, once
// the client has room for it. The command has been applied, so the stage waits for memory without a
// limit.
#pragma once

#include <cstddef>
#include <utility>

#include "connection/blocked_command.h"
#include "seshat/routing/stage.h"

namespace seshat {

// Threads: as Stage.
class ServedReplyStage final : public Stage {
 public:
  ServedReplyStage(StageSetup its_setup, BlockedCommand::InShard wait, std::size_t reply_bytes)
      : Stage(std::move(its_setup), wait.group), wait_(std::move(wait)), reply_bytes_(reply_bytes) {
    AddOpen(*wait_.spec);
  }

 private:
  void Start() override;
  void OnFinished() override { wait_.queue->Confirm(wait_.number); }
  void OnRead(Answer answer);
  void StartSoon();

  const BlockedCommand::InShard wait_;
  const std::size_t reply_bytes_;
  MemoryCharge charge_of_reply_{&client()->memory, MemoryUse::kReads};
  MonotonicTime gives_up_at_ = kNever;  // set when there is room
};

}  // namespace seshat
