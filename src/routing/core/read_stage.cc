#include "seshat/routing/read_stage.h"

#include <fmt/format.h>

#include <array>
#include <chrono>
#include <functional>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/user_digests.h"
#include "seshat/base/check.h"
#include "seshat/ports/fatal.h"
#include "seshat/ports/time_slice.h"
#include "seshat/routing/request_traces.h"

namespace seshat {
namespace {

constexpr std::size_t kShortBytesMax = 4 << 10;
// Then its caller asks again: it may have gone, or this replica may have lost its leader.
constexpr Duration kAwaitingMax = std::chrono::milliseconds(500);

std::size_t RoomToTake(const Reply& reply) {
  const std::size_t bytes = RoomOf(reply);
  return bytes > kSmallReplyBytesMax ? bytes : 0;
}

}  // namespace

std::string EncodeRead(int database, const CommandSpec& spec, Arguments arguments) {
  return spec.run == ReadTransaction ? std::string(arguments[1])
                                     : EncodeClientCommand(database, arguments);
}

Reply NoRoomForReply(const Environment& env, std::size_t bytes) {
  return Reply::Error(
      fmt::format("OOM no room for a reply of {} bytes within {} (mem_clients_limit)", bytes,
                  InSeconds(env.options.request_timeout)));
}

ReadStage::ReadStage(StageSetup its_setup, std::shared_ptr<const RoutingTable> table,
                     const ShardRoute& to)
    : Stage(std::move(its_setup), to.id),
      LeaderClient(routing(), lane(), std::move(table), to),
      budget_{.bytes_max = env().options.reply_bytes_max},
      peer_memory_(setup().is_for_peer ? std::make_unique<ClientMemory>(env().ports.memory)
                                       : nullptr),
      memory_(client() != nullptr ? &client()->memory : peer_memory_.get()) {}

void ReadStage::Add(const CommandSpec& spec, Arguments arguments, const ReadOptions& options,
                    bool is_long) {
  is_long_ |= is_long;
  open_.push_back({AddOpen(spec), OwnedArguments(arguments), options});
}

void ReadStage::AddEncoded(std::string_view command) {
  DataCommand decoded;
  SESHAT_CHECK(DecodeDataCommand(command, decoded).has_value());
  const ReadOptions options{.database = decoded.database,
                            .random_seed = env().NextSeed(),
                            .encodings = env().settings.Encodings(),
                            .level = table().state().feature_level};
  const bool is_long = command.size() > kShortBytesMax;
  if (decoded.kind == DataCommand::Kind::kTransaction) {
    const CommandSpec& exec = *env().commands.Find("exec");
    return Add(exec, std::array{exec.full_name, command}, options, is_long);
  }
  Add(**DataCommandTable().Resolve(decoded.arguments), decoded.arguments, options, is_long);
}

std::string ReadStage::Encode(const Open& open) const {
  return EncodeRead(open.options.database, *answers_[open.index].spec, open.arguments.view());
}

bool ReadStage::AdmitReply(std::size_t bytes) {
  // Parts of transactions across shards hold locks, so they must not wait.
  const bool may_wait = memory_ != nullptr &&
                        !Has(answers_[open_[next_].index].spec->flags, CommandFlag::kBetweenNodes);
  if (!std::exchange(has_reserved_, false) && may_wait && !memory_->Admit(bytes)) {
    expected_bytes_ = bytes;
    return false;
  }
  reply_bytes_ += bytes;
  reply_charge_.Set(reply_bytes_);
  return true;
}

bool ReadStage::ReserveExpected() {
  if (expected_bytes_ == 0) return true;
  if (!memory_->Admit(expected_bytes_)) return false;
  reply_charge_.Set(reply_bytes_ + std::exchange(expected_bytes_, 0));
  has_reserved_ = true;
  return true;
}

bool ReadStage::ServeHere() {
  if (expected_bytes_ > 0 && abandoned()) {
    SettleAll(Unreadable("the client has gone"));
  } else if (!ReserveExpected()) {
    RetrySoon();
  } else if (ShouldBypassReplica() && MayBeForwarded()) {
    permit_.reset();
    return false;
  } else if (permit_.has_value()) {
    Continue();
  } else if (replica() != nullptr && (setup().is_for_peer || LeadsHere() ||
                                      HasCurrentReplica(route(), env().options.node))) {
    AskPermit();
  } else if (group() == kFirstDataGroup || setup().is_for_peer) {
    // It is being opened, as after a start.
    OnPermit(MakeError(ErrorCode::kUnavailable,
                       fmt::format("this node has no replica of shard {} yet", group().value())));
  } else {
    permit_error_.clear();
    return false;
  }
  return true;
}

bool ReadStage::MayBeForwarded() const {
  // After the other reads between nodes, their caller relies on the local replica being current.
  const CommandSpec& spec = *answers_[open_.front().index].spec;
  if (spec.full_name == kReadUserDigests || setup().may_bypass_replica) return !setup().is_for_peer;
  const bool is_of_client =
      !Has(spec.flags, CommandFlag::kBetweenNodes) || spec.full_name == kReadPart;
  return is_of_client && !setup().is_for_peer && !is_turned_away_ && !env().options.reads_are_stale;
}

void ReadStage::AskPermit() {
  const bool is_of_client =
      !Has(answers_[open_.front().index].spec->flags, CommandFlag::kBetweenNodes);
  if (env().options.reads_are_stale && is_of_client) {
    return OnPermit(ReadPermit{replica()->CurrentStamp(), replica()->AppliedIndex()});
  }
  if (ReadPermit permit; client() == nullptr && replica()->TryLeaseRead(permit)) {
    return OnPermit(permit);
  }
  asked_at_ = env().Now();
  auto on_permit = std::bind_front(&ReadStage::OnPermit, Share(this));
  const std::shared_ptr<ShardGroup>& group = route().replica.group;
  if (!MayBeForwarded()) return lane().RequestRead(group, std::move(on_permit));
  lane().RequestRead(group, AwaitReplica(std::move(on_permit)));
}

void ReadStage::OnPermit(Result<ReadPermit> permit) {
  if (finished()) return;
  if (permit) {
    if (asked_at_ != MonotonicTime()) {
      TracePart(env(), trace(), RequestPart::kReadIndex, "read index", asked_at_);
    }
    permit_ = *permit;
    return Continue();
  }
  // The node that asked may find a better replica.
  if (setup().is_for_peer) return SettleAll(ReplyOf(TurnedAway::kElsewhere));
  const bool has_moved = replica() != nullptr && route().replica.info->hints.is_closed();
  if (permit.error().code() != ErrorCode::kUnavailable && !has_moved) return GiveUp(permit.error());
  permit_error_ = permit.error().message();
  WaitForLeader();
}

std::string ReadStage::WhyNoLeader() const {
  if (!permit_error_.empty()) return permit_error_;
  return fmt::format("no replica of shard {} can serve reads", group().value());
}

void ReadStage::OnShardRemoved() {
  for (const Open& open : std::span(open_).subspan(next_)) {
    Settle(open.index, ReplyOf(TurnedAway::kElsewhere));
    OnSettled(open);
  }
  Finish();
}

std::size_t ReadStage::ForwardedRoom() const {
  if (client() == nullptr || table().state().feature_level < kFeatureLevelKeptReplies) return 0;
  return std::max(client()->reply_room.bytes(), first_reply_bytes_);
}

ForwardRequest ReadStage::BeginForward() {
  ForwardRequest request{.group = group(),
                         .version = setup().version,
                         .kind = ForwardKind::kReads,
                         .reply_room = ForwardedRoom()};
  for (const Open& open : std::span(open_).subspan(next_)) request.commands.push_back(Encode(open));
  return request;
}

void ReadStage::OnForwarded(NodeId /*from*/, ForwardReply reply) {
  if (reply.status == ForwardReply::Status::kRefused) return SettleAll(Reply::Error(reply.message));
  if (reply.replies.size() != open_.size() - next_) return WaitForLeader();
  std::size_t bytes = 0;
  for (const std::string& encoded : reply.replies) bytes += encoded.size();
  if (!AdmitReply(bytes)) return RetrySoon();
  const std::size_t room = ForwardedRoom();
  if (room != 0) client()->reply_room.OnFit(bytes);
  for (std::string& encoded : reply.replies) {
    const Open& open = open_[next_++];
    answers_[open.index].needs_log =
        encoded.empty() && Has(answers_[open.index].spec->flags, CommandFlag::kAlone);
    SettleEncoded(open.index, std::move(encoded));
    if (const std::size_t needed = RoomNeededBy(answers_[open.index].reply);
        needed > 0 && room != 0) {
      client()->reply_room.OnShortage(room, needed, open.index, answers_.size());
    }
    OnSettled(open);
  }
  Finish();
}

Result<ReadOutcome> ReadStage::ExecuteNext(const ReadableRows& rows, bool is_slice_used) {
  if (is_turned_away_) return ReadOutcome{.reply = ReplyOf(TurnedAway::kBehind)};
  // A node that has named no room cannot go on from a part, so its replies share one limit.
  const bool may_end_early = client() != nullptr || peer_room_ != 0;
  if ((client() != nullptr && reply_bytes_ >= kStageReplyBytesTarget) ||
      (may_end_early && is_slice_used)) {
    return ReadOutcome{.reply = ReplyOf(TurnedAway::kNoRoom)};
  }
  if (may_end_early) budget_.bytes = 0;
  const Open& open = open_[next_];
  Result<ReadOutcome> outcome =
      ExecuteRead(*answers_[open.index].spec, open.arguments.view(), rows, open.options, budget_);
  if (outcome && peer_room_ != 0 && RoomToTake(outcome->reply) > peer_room_ - used_room_) {
    outcome->reply = NoRoomFor(RoomOf(outcome->reply));
  }
  return outcome;
}

ReadStage::Walk ReadStage::Execute(ReadTier tier) {
  const ReadableRows rows{.store = env().ports.store, .group = group(), .tier = tier};
  CommandReadAhead ahead(env().commands, next_, open_.size(),
                         [this](CommandRows& wanted, std::size_t i) { AddRows(wanted, i); });
  const MonotonicTime slice_end = env().Now() + kTimeSlice;
  for (const std::size_t first = next_; next_ < open_.size(); ++next_) {
    Open& open = open_[next_];
    open.options.read_time = permit_->leader_time;
    open.options.lookups = &route().replica.info->lookups;
    open.options.hints = &route().replica.info->hints;
    open.options.changes = &route().replica.info->changes;
    open.options.awaited_locks = &open.awaited_locks;
    const LogIndex applied_before = replica()->AppliedIndex();
    const ReplyBudget budget_before = budget_;
    Result<ReadOutcome> outcome = ExecuteNext(rows, next_ > first && env().Now() >= slice_end);
    if (!outcome) {
      env().ports.fatal->StopNode(std::move(outcome).error().WithContext("read"));
      return {.pause = Pause::kFailed};
    }
    switch (outcome->kind) {
      case ReadOutcome::Kind::kReply:
        if (!AdmitReply(ReplyMemoryBytes(outcome->reply))) {
          budget_ = budget_before;
          return {.pause = Pause::kNoMemory};
        }
        if (peer_room_ != 0) used_room_ += RoomToTake(outcome->reply);
        Settle(open.index, std::move(outcome->reply));
        OnSettled(open);
        break;
      case ReadOutcome::Kind::kWouldBlock:
        SESHAT_CHECK(tier == ReadTier::kMemory);
        return {.pause = Pause::kWouldBlock};
      case ReadOutcome::Kind::kKeyDue:
        return {.pause = Pause::kKeyDue,
                .applied_before = applied_before,
                .due = std::move(outcome->due)};
      case ReadOutcome::Kind::kNotYet:
        return {.pause = Pause::kNotYet, .applied_before = applied_before};
      case ReadOutcome::Kind::kNeedsLog:
        answers_[open.index].needs_log = true;
        Settle(open.index, {});
        break;
    }
  }
  return {};
}

void ReadStage::OnSettled(const Open& open) {
  if (answers_[open.index].reply.turned_away) {
    is_turned_away_ = true;
    answers_[open.index].unsent = std::make_unique<UnsentCommand>(
        UnsentCommand{.encoded = Encode(open), .kind = ForwardKind::kReads});
  }
  if (is_turned_away_ || client() == nullptr) return;
  const CommandSpec& spec = *answers_[open.index].spec;
  if (Has(spec.flags, CommandFlag::kBetweenNodes)) return;
  if (spec.node.runs_queue) {
    clients().NoteIfSlow(*client(), open.arguments.view()[1], age());
  } else {
    clients().NoteIfSlow(*client(), spec, open.arguments.view(), age());
  }
}

void ReadStage::Continue() {
  if (is_long_) return ContinueOnPool();
  if (std::exchange(has_missed_, false)) return OnMiss();
  OnWalked(Execute(ReadTier::kMemory));
}

void ReadStage::AddRows(CommandRows& rows, std::size_t i) const {
  rows.Add(open_[i].options.database, *answers_[open_[i].index].spec, open_[i].arguments.view());
}

// The reader's many threads only load rows, because each command that runs may take a whole budget.
void ReadStage::OnMiss() {
  ParallelReader* const reader = env().ports.store->ReaderIfDiskBound();
  const KeyPositions& keys = answers_[open_[next_].index].spec->keys;
  const bool has_keys = keys.first != 0 || keys.count_at != 0;
  if (reader == nullptr || !has_keys || std::exchange(has_read_ahead_, true)) {
    return ContinueOnPool();
  }
  on_pool_ = true;
  auto done = lane().Bind(std::bind_front(&ReadStage::OnWalked, Share(this)));
  reader->Post([this, done = std::move(done)]() mutable {
    {
      CommandRows rows(*env().ports.store, env().commands, group());
      for (std::size_t i = next_; i < open_.size() && !rows.IsFull(); ++i) AddRows(rows, i);
      rows.Load();
    }
    done(Walk{.pause = Pause::kLoaded});
  });
}

void ReadStage::ContinueOnPool() {
  on_pool_ = true;
  auto done = lane().Bind(std::bind_front(&ReadStage::OnWalked, Share(this)));
  env().NextReader().Post(
      [this, done = std::move(done)]() mutable { done(Execute(ReadTier::kAnywhere)); });
}

void ReadStage::OnWalked(Walk walk) {
  on_pool_ = false;
  if (finished()) return;
  switch (walk.pause) {
    case Pause::kNone:
      return Finish();
    case Pause::kWouldBlock:
      return OnMiss();
    case Pause::kLoaded:
      return Continue();
    case Pause::kKeyDue:
    case Pause::kNotYet:
      return WaitForMore(std::move(walk));
    case Pause::kNoMemory:
      awaits_change_ = false;
      return RetrySoon();
    case Pause::kFailed:
      return SettleAll(Unreadable("this node is stopping"));
  }
}

void ReadStage::WaitForMore(Walk walk) {
  awaits_change_ = walk.pause == Pause::kNotYet;
  if (env().Now() >= deadline()) return OnDeadline();
  if (const auto& expiry = route().replica.expiry; expiry != nullptr && !awaits_change_) {
    expiry->ExpireNow(std::move(walk.due));
  }
  // An idle shard keeps the callback for long. The lane keeps the stage until it has finished.
  auto go_on = [weak = weak_from_this(), this, before = walk.applied_before] {
    if (const auto alive = weak.lock(); alive && !finished()) {
      // Called early, because too many wait or the group has stopped: do not spin.
      replica()->AppliedIndex() <= before ? RetrySoon() : Continue();
    }
  };
  replica()->WhenAppliedPast(walk.applied_before, [weak = lane().weak_from_this(), go_on] {
    if (const auto alive = weak.lock()) alive->Push(go_on);
  });
}

MonotonicTime ReadStage::deadline() const {
  return awaits_change_ ? started_at() + kAwaitingMax
                        : started_at() + env().options.request_timeout;
}

void ReadStage::OnDeadline() {
  if (on_pool_) return;  // the disk answers, or its failure stops the node
  if (awaits_change_) {
    for (const Open& open : std::span(open_).subspan(next_)) {
      Settle(open.index, ReplyOf(is_turned_away_ ? TurnedAway::kBehind : TurnedAway::kNotYet));
      OnSettled(open);
    }
    return Finish();
  }
  if (expected_bytes_ > 0) return SettleAll(NoRoomForReply(env(), expected_bytes_));
  const std::string limit = InSeconds(env().options.request_timeout);
  SettleAll(Unreadable(fmt::format("not possible within {}", limit)));
}

}  // namespace seshat
