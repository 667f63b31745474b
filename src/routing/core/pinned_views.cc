#include "seshat/routing/pinned_views.h"

#include <chrono>
#include <string_view>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {
namespace {

// All clients may be waiting meanwhile, so a replica that lags is given up soon.
constexpr Duration kPinPatience = std::chrono::milliseconds(500);
constexpr Duration kPinPollInterval = std::chrono::microseconds(500);
constexpr Duration kUnreadPinLifetime = std::chrono::seconds(5);

Future<Reply> PinView(const ShardCalls& calls, const PinnedRead& read) {
  const MonotonicTime until = calls.Now() + kPinPatience;
  const auto info = calls.routing().router.FindReplica(read.group).info;
  while (info != nullptr && calls.Now() < until) {
    const std::shared_ptr<const AppliedState> applied = info->changes.applied();
    if (applied->index < read.index) {
      const MonotonicTime again = calls.Now() + kPinPollInterval;
      co_await calls.SleepUntil(again);
      continue;
    }
    Result<std::unique_ptr<StateView>> view = calls.env().ports.store->View(read.group);
    if (!view) break;
    calls.routing().pinned_views.Put(read, *std::move(view));
    calls.lane().PushAt(calls.Now() + kUnreadPinLifetime,
                        [weak = calls.routing().weak_from_this(), read] {
                          if (const auto routing = weak.lock()) routing->pinned_views.Take(read);
                        });
    co_return Reply::Integer(static_cast<std::int64_t>(applied->revision.value()));
  }
  co_return ReplyOf(TurnedAway::kElsewhere);
}

Reply RunOnView(const Environment& env, const PinnedRead& read, const StateView& view) {
  CommandSpec part = *DataCommandTable().Find(kReadPart);
  part.data.awaited_slots = nullptr;  // the only locks in the view are those of this command
  std::vector<std::string_view> arguments{kReadPart};
  arguments.insert(arguments.end(), read.command.begin(), read.command.end());
  ReplyBudget budget{.bytes_max = env.options.reply_bytes_max};
  Result<ReadOutcome> outcome = ExecuteRead(
      part, arguments,
      {.store = env.ports.store, .group = read.group, .tier = ReadTier::kAnywhere, .view = &view},
      {.database = read.database, .read_time = read.time}, budget);
  if (!outcome) {
    env.ports.fatal->StopNode(std::move(outcome).error().WithContext("read"));
    return Unreadable("this node is stopping");
  }
  return outcome->kind == ReadOutcome::Kind::kReply ? std::move(outcome->reply)
                                                    : ReplyOf(TurnedAway::kElsewhere);
}

Future<Reply> ReadPinnedView(const ShardCalls& calls, const PinnedRead& read) {
  Future<Reply> reply;
  std::unique_ptr<StateView> view = calls.routing().pinned_views.Take(read);
  if (view == nullptr) {
    PromiseOf(reply)(ReplyOf(TurnedAway::kElsewhere));
    return reply;
  }
  calls.env().NextReader().Post(
      [calls, read, view = std::move(view), done = calls.lane().Bind(PromiseOf(reply))]() mutable {
        done(RunOnView(calls.env(), read, *view));
      });
  return reply;
}

}  // namespace

void PinnedViews::Put(const PinnedRead& read, std::unique_ptr<StateView> view) {
  const MutexLock lock(mutex_);
  views_[{read.id, read.group}].swap(view);
}

std::unique_ptr<StateView> PinnedViews::Take(const PinnedRead& read) {
  const MutexLock lock(mutex_);
  auto taken = views_.extract({read.id, read.group});
  return taken ? std::move(taken.mapped()) : nullptr;
}

void PinnedViews::Clear() {
  const MutexLock lock(mutex_);
  views_.clear();
}

Future<Reply> ServePinnedRead(ShardCalls calls, PinnedRead read) {
  const Future<Reply> reply =
      read.command.empty() ? PinView(calls, read) : ReadPinnedView(calls, read);
  co_return co_await reply;
}

}  // namespace seshat
