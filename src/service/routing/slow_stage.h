// SlowStage: one command that this node answers itself and that takes its time, such as SAVE. Its
// connection waits for it, nobody else does.
#pragma once

#include <functional>
#include <utility>

#include "routing/stage.h"

namespace seshat {

// Call it once, on any thread.
using SlowReply = std::function<void(Reply reply)>;

// Threads: as Stage.
class SlowStage final : public Stage {
 public:
  using Work = void (*)(ServiceContext& context, SlowReply done);

  SlowStage(StageSetup setup, const CommandSpec& spec, Work work)
      : Stage(std::move(setup)), work_(work) {
    AddOpen(spec);
  }

  bool IsWrite() const override { return false; }
  MonotonicTime deadline() const override { return kNever; }
  void OnDeadline() override {}
  void Retry() override {}

 private:
  void Start() override {
    work_(context(), [self = shared_from_this(), this](Reply reply) {
      lane().Push([self, this, reply = std::move(reply)] { SettleAll(reply); });
    });
  }

  const Work work_;
};

}  // namespace seshat
