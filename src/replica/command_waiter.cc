#include "seshat/replica/command_waiter.h"

#include <utility>

namespace seshat {
namespace {

// Threads: as CommandWaiter.
class CallbackWaiter final : public CommandWaiter {
 public:
  explicit CallbackWaiter(UniqueFunction<void(CommandOutcome)> done) : done_(std::move(done)) {}

  void OnReply(Reply reply) override { done_(CommandOutcome::Applied(std::move(reply))); }
  void OnNotApplied(Error why, NodeId leader) override {
    done_(CommandOutcome::NotApplied(std::move(why), leader));
  }
  void OnOutcomeUnknown(Error why) override { done_(CommandOutcome::Unknown(std::move(why))); }

 private:
  UniqueFunction<void(CommandOutcome)> done_;
};

}  // namespace

std::unique_ptr<CommandWaiter> MakeCommandWaiter(UniqueFunction<void(CommandOutcome)> done) {
  return std::make_unique<CallbackWaiter>(std::move(done));
}

}  // namespace seshat
