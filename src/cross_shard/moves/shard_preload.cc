#include "moves/shard_preload.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <deque>
#include <map>
#include <memory>
#include <ranges>
#include <string>
#include <utility>

#include "moves/move_pace.h"
#include "seshat/apply/preload_rows.h"
#include "seshat/cluster/shard_changes.h"
#include "seshat/cross_shard/shard_transaction.h"
#include "seshat/raft/group_preload.h"

namespace seshat {
namespace {

// No client waits for these chunks, so they are larger than those in a log.
constexpr std::size_t kChunkFactor = 4;
// Enough to overlap reading, sending and writing.
constexpr std::size_t kRequestsInFlightMax = 8;
// A founder's worker may be taking a snapshot.
constexpr Duration kRequestTimeout = std::chrono::seconds(10);
// For founders to hear of the attempt. One that is left out has to fetch a snapshot later.
constexpr Duration kOpeningWait = std::chrono::seconds(1);
// For the new shard to be in this node's map and to elect a leader.
constexpr Duration kFoundingWait = std::chrono::seconds(10);
constexpr Duration kRetryDelay = std::chrono::milliseconds(10);

// Threads: owned by the lane's executor. Chunks are read on the bulk executor.
class Preloader {
 public:
  Preloader(const ShardCalls& calls, const SlotMove& move, const GroupReplica& source)
      : calls_(calls), move_(move), source_(source) {}

  Future<Reply> Run(const TransactionId& importing, const DatabasePlaces& places, SlotCopy& copy) {
    if (const auto view = FindPinnedView()) SESHAT_CO_TRY(co_await BeginAttempt(view));
    const bool continues = ChooseFoundersThatContinue();
    if (continues) {
      calls_.env().LogOfShard(
          LogLevel::kInfo, move_.from,
          fmt::format("continuing the copy that the nodes of shard {} have", move_.to.value()));
    } else {
      SESHAT_CO_TRY(co_await BeginWithNewView());
    }
    PreloadRows rows(*view_, applied_, move_.slots,
                     {.index = id_.attempt, .term = kPreloadTerm, .importing = importing});
    SESHAT_CO_TRY(co_await SendRows(rows));
    // Only then does `copy` know all that has changed since the view.
    if (!continues && applied_.places == places) copy.SkipSweep(rows.TakeTrees());
    co_return co_await Found(importing);
  }

 private:
  using Replies = std::map<NodeId, Future<Result<std::string>>>;

  std::shared_ptr<const StateView> FindPinnedView() const {
    const std::shared_ptr<const PinnedView> pinned = source_.info->pinned.Load();
    return pinned != nullptr && pinned->move == move_.id ? pinned->view : nullptr;
  }

  Future<Reply> BeginWithNewView() {
    if (!pins_views_) {
      Result<std::unique_ptr<StateView>> view = calls_.env().ports.store->View(move_.from);
      if (!view) co_return Reply::Error(view.error().message());
      co_return co_await BeginAttempt(*std::move(view));
    }
    source_.info->pinned.Store(nullptr);
    const std::string move = std::to_string(move_.id);
    const std::array<std::string_view, 2> pin = {kPinView, move};
    SESHAT_CO_TRY(ToReply(co_await calls_.Request(move_.from, ForwardKind::kUpkeep, pin)));
    SESHAT_CO_TRY(ToReply(co_await calls_.CatchUp(move_.from)));
    const std::shared_ptr<const StateView> view = FindPinnedView();
    if (view == nullptr) co_return Reply::Error("this node has no view of the shard");
    co_return co_await BeginAttempt(view);
  }

  Future<Reply> BeginAttempt(std::shared_ptr<const StateView> view) {
    view_ = std::move(view);
    Result<AppliedState> applied = ReadAppliedState(*view_);
    if (!applied) co_return Reply::Error(applied.error().message());
    applied_ = *std::move(applied);
    const Reply attempt = co_await Propose(ShardChange::Kind::kBeginPreload);
    SESHAT_CO_TRY(attempt);
    id_ = {.group = move_.to, .attempt = LogIndex(static_cast<std::uint64_t>(attempt.integer))};
    co_return co_await Open();
  }

  // If a majority has a part of the view, leaves out the others, and sets `sent_up_to_`.
  bool ChooseFoundersThatContinue() {
    // The group's own rows name the attempt, so they cannot be an earlier one's.
    std::erase_if(founders_, [](const auto& founder) {
      return founder.second.empty() || founder.second >= kGroupRowPrefix;
    });
    if (2 * founders_.size() <= move_.founders.size()) return false;
    sent_up_to_ = std::ranges::min(founders_ | std::views::values);
    return true;
  }

  Future<Reply> Propose(ShardChange::Kind kind) const {
    return calls_.ProposeToSystem(
        EncodeShardChange({.kind = kind, .move = move_.id, .preload = id_.attempt.value()}));
  }

  Future<Reply> Open() {
    const std::string request =
        EncodePreloadRequest({.id = id_, .view = pins_views_ ? applied_.index : LogIndex()});
    const MonotonicTime deadline = calls_.Now() + kOpeningWait;
    for (;;) {
      for (const NodeId node : move_.founders) founders_[node].clear();
      const Reply opened = co_await Await(Send(request));
      if (founders_.size() == move_.founders.size() || calls_.Now() >= deadline) co_return opened;
      co_await calls_.SleepUntil(calls_.Now() + kRetryDelay);
    }
  }

  Future<Reply> SendRows(PreloadRows& rows) {
    PreloadWriter writer(id_, chunk_bytes_, /*continues=*/!sent_up_to_.empty());
    std::deque<Replies> in_flight;
    while (!writer.is_done()) {
      if (calls_.is_stopping() || !source_.group->IsLeader() || source_.info->hints.is_closed()) {
        co_return Reply::Error("this node leads no more");
      }
      if (!calls_.env().Cluster()->Wants(move_)) co_return Reply::Error("the move is canceled");
      const MonotonicTime begun_at = calls_.Now();
      const Result<std::string> request = co_await ReadRequest(rows, writer);
      if (!request) co_return Reply::Error(request.error().message());
      in_flight.push_back(Send(*request));
      source_.info->keys_moved = rows.key_count();
      while (in_flight.size() >= (writer.is_done() ? 1 : kRequestsInFlightMax)) {
        SESHAT_CO_TRY(co_await Await(std::move(in_flight.front())));
        in_flight.pop_front();
      }
      co_await PaceMove(calls_, move_, source_, begun_at, std::exchange(bytes_read_, 0));
    }
    co_return Reply::Ok();
  }

  // The promise keeps the caller, and so the arguments, alive.
  Future<Result<std::string>> ReadRequest(PreloadRows& rows, PreloadWriter& writer) {
    const Environment& env = calls_.env();
    const Future<Result<std::string>> request;
    Executor& executor = env.ports.bulk != nullptr ? *env.ports.bulk : calls_.lane().executor();
    executor.Post([this, &rows, &writer, done = calls_.lane().Bind(PromiseOf(request))]() mutable {
      const auto add = [&](std::string_view row_key, std::string_view row) {
        if (row_key <= sent_up_to_) return;  // it was only read to be counted
        writer.Add(row_key, row);
        bytes_read_ += row_key.size() + row.size();
      };
      const Status read = writer.HasRequest() ? Status() : rows.Read(chunk_bytes_, add);
      if (!read) return done(std::unexpected(read.error()));
      done(writer.TakeRequest(rows.is_done()));
    });
    return request;
  }

  Replies Send(const std::string& request) const {
    const Environment& env = calls_.env();
    Replies replies;
    for (const NodeId node : founders_ | std::views::keys) {
      auto done = calls_.lane().Bind(
          [promise = PromiseOf(replies[node])](const Result<std::string>& reply) mutable {
            promise(reply ? DecodePreloadReply(*reply) : std::unexpected(reply.error()));
          });
      if (node == env.options.node) {
        env.ports.preload_here(request, std::move(done));
      } else {
        env.ports.transport->Call(node, CallKind::kSnapshot, request,
                                  calls_.Now() + kRequestTimeout, std::move(done));
      }
    }
    return replies;
  }

  // Leaves out the founders that fail. An error if the others are no majority.
  Future<Reply> Await(Replies replies) {
    Reply result = Reply::Ok();
    for (const auto& call : replies) {
      if (!founders_.contains(call.first)) continue;
      const Result<std::string> taken = co_await call.second;
      if (taken) {
        founders_[call.first] = *taken;
        continue;
      }
      founders_.erase(call.first);
      if (2 * founders_.size() > move_.founders.size()) continue;
      result =
          Reply::Error(fmt::format("node {}: {}", call.first.value(), taken.error().message()));
    }
    co_return result;
  }

  Future<Reply> Found(const TransactionId& importing) {
    const Reply founded = co_await Repeat([this] { return Propose(ShardChange::Kind::kFound); });
    if (founded.IsError()) co_return founded;
    if (founded.integer == 0) co_return Reply::Error("another attempt has begun");
    co_return co_await Repeat([&] { return PingTarget(importing); });
  }

  Future<Reply> PingTarget(const TransactionId& importing) const {
    v1::ShardStep nothing = StepOf(importing);
    nothing.set_forget(true);
    co_return ToReply(co_await calls_.Step(move_.to, nothing));
  }

  // Until it succeeds, or kFoundingWait has passed.
  template <typename Call>
  Future<Reply> Repeat(Call call) {
    const MonotonicTime deadline = calls_.Now() + kFoundingWait;
    for (;;) {
      const Reply reply = co_await call();
      if (!reply.IsError() || calls_.is_stopping() || calls_.Now() >= deadline) co_return reply;
      co_await calls_.SleepUntil(calls_.Now() + kRetryDelay);
    }
  }

  const ShardCalls& calls_;
  const SlotMove& move_;
  const GroupReplica& source_;
  const std::size_t chunk_bytes_ = kChunkFactor * calls_.env().options.move_chunk_bytes;
  const bool pins_views_ = calls_.env().Cluster()->feature_level >= kFeatureLevelKeptReplies;
  std::shared_ptr<const StateView> view_;
  AppliedState applied_;  // of the view
  PreloadId id_;
  std::map<NodeId, std::string> founders_;  // those that have taken every request; their last reply
  std::string sent_up_to_;                  // the last key that all have from an earlier attempt
  std::uint64_t bytes_read_ = 0;            // and not yet paid for by a pause
};

}  // namespace

Future<Reply> PreloadShard(const ShardCalls& calls, const SlotMove& move,
                           const GroupReplica& source, const TransactionId& importing,
                           const DatabasePlaces& places, SlotCopy& copy) {
  Preloader preloader(calls, move, source);
  co_return co_await preloader.Run(importing, places, copy);
}

}  // namespace seshat
