#include "seshat/replica/proposal_batch.h"

#include <fmt/format.h>

#include <atomic>
#include <cstddef>
#include <memory>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

// Threads: thread-safe: each waiter writes its own slot, the last one takes all.
struct Batch {
  std::vector<CommandOutcome> outcomes;
  std::atomic<std::size_t> pending{0};
  std::size_t reply_bytes = 0;  // only the group's apply thread brings replies
  std::size_t reply_bytes_max = 0;
  UniqueFunction<void(std::vector<CommandOutcome>)> done;
};

// A lower bound of its size as RESP.
std::size_t WireBytesOf(const Reply& reply) {
  std::size_t bytes = 3 + reply.text.size();
  for (const Reply& item : reply.items) bytes += WireBytesOf(item);
  return bytes;
}

// Threads: as CommandWaiter.
class BatchWaiter final : public CommandWaiter {
 public:
  BatchWaiter(std::shared_ptr<Batch> batch, std::size_t index)
      : batch_(std::move(batch)), index_(index) {}

  // A waiter that nobody answered would leave its client waiting for ever.
  ~BatchWaiter() override {
    if (batch_ == nullptr) return;
    Settle(
        CommandOutcome::Unknown(Error(ErrorCode::kOutcomeUnknown, "the proposal was abandoned")));
  }
  BatchWaiter(const BatchWaiter&) = delete;
  BatchWaiter& operator=(const BatchWaiter&) = delete;

  void OnReply(Reply reply) override {
    DropIfOverLimit(reply, batch_->reply_bytes, batch_->reply_bytes_max);
    Settle({.kind = CommandOutcome::Kind::kApplied,
            .reply = std::move(reply),
            .has_used_share = has_used_share_});
  }
  void OnShareUsed() override { has_used_share_ = true; }
  void OnNotApplied(Error why, NodeId leader) override {
    Settle(CommandOutcome::NotApplied(std::move(why), leader));
  }
  void OnOutcomeUnknown(Error why) override { Settle(CommandOutcome::Unknown(std::move(why))); }

 private:
  void Settle(CommandOutcome outcome) {
    SESHAT_CHECK(batch_ != nullptr);
    const std::shared_ptr<Batch> batch = std::move(batch_);
    batch_ = nullptr;
    batch->outcomes[index_] = std::move(outcome);
    if (batch->pending.fetch_sub(1, std::memory_order_acq_rel) > 1) return;
    batch->done(std::move(batch->outcomes));
  }

  std::shared_ptr<Batch> batch_;
  const std::size_t index_;
  bool has_used_share_ = false;
};

}  // namespace

void DropIfOverLimit(Reply& reply, std::size_t& pipeline_bytes, std::size_t bytes_max) {
  constexpr std::size_t kAlwaysKeptBytes = 4 << 10;
  const std::size_t bytes = WireBytesOf(reply);
  if (bytes <= kAlwaysKeptBytes) return;
  const std::size_t before = std::exchange(pipeline_bytes, pipeline_bytes + bytes);
  if (before == 0 || before + bytes <= bytes_max) return;
  if (reply.IsError()) {
    constexpr std::size_t kEndBytes = kAlwaysKeptBytes / 4;  // both ends can state the outcome
    reply.text.replace(kEndBytes, reply.text.size() - 2 * kEndBytes, "...").shrink_to_fit();
    return;
  }
  [[maybe_unused]] const Reply dropped =
      std::exchange(reply, ReplyDropped(fmt::format("the replies of its pipeline exceed {} bytes "
                                                    "(limits.client_output_hard_bytes_max)",
                                                    bytes_max)));
}

void ProposeBatch(ShardGroup& group, std::vector<std::string> commands, const TraceContext& trace,
                  UniqueFunction<void(std::vector<CommandOutcome>)> done,
                  std::size_t reply_bytes_max) {
  SESHAT_CHECK(!commands.empty());
  const auto batch = std::make_shared<Batch>();
  batch->outcomes.resize(commands.size());
  batch->pending.store(commands.size(), std::memory_order_relaxed);
  batch->reply_bytes_max = reply_bytes_max;
  batch->done = std::move(done);
  std::vector<Proposal> proposals;
  proposals.reserve(commands.size());
  for (std::size_t i = 0; i < commands.size(); ++i) {
    proposals.push_back(
        {.command = std::move(commands[i]), .waiter = std::make_unique<BatchWaiter>(batch, i)});
  }
  proposals.front().trace = trace;
  group.Propose(std::move(proposals));
}

}  // namespace seshat
