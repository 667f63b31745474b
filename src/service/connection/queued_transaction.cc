#include "connection/queued_transaction.h"

#include <array>
#include <optional>

#include "connection/admission.h"
#include "seshat/apply/data_command.h"
#include "seshat/replica/proposal_batch.h"
#include "seshat/routing/node_calls.h"
#include "seshat/routing/stage_messages.h"
#include "seshat/scripting/script_text.h"

namespace seshat {
namespace {

// It stands for a command that the user may not run any more: its argument is the answer.
constexpr CommandSpec kDenied{.full_name = "denied",
                              .serve = [](Session& /*session*/, Arguments arguments) {
                                return Reply::Error(std::string(arguments[0]));
                              }};

Reply RunOwn(Session& session, const ShardCalls& calls, const QueuedCommand& command) {
  const CommandSpec& spec = *command.spec;
  if (spec.node.on_each_node == nullptr) return spec.serve(session, command.arguments.view());
  session.record->may_have_unsent_messages = true;
  Reply reply;
  AskAllNodes(calls, spec, command.arguments.view(), /*awaits_others=*/false).Then([&](Reply here) {
    reply = std::move(here);
  });
  return reply;
}

}  // namespace

std::string EncodeForShard(const Session& session, int database, const CommandSpec& spec,
                           Arguments arguments) {
  return spec.node.encode != nullptr ? spec.node.encode(session, database, arguments)
                                     : EncodeClientCommand(database, arguments);
}

QueuedTransaction EncodeQueued(const Session& session, bool logs_messages) {
  QueuedTransaction transaction;
  std::vector<std::string> commands;
  int database = session.database;
  for (std::size_t i = 0; i < session.multi.commands().size(); ++i) {
    const QueuedCommand& queued = session.multi.commands()[i];
    const CommandSpec& spec = *queued.spec;
    const Arguments arguments = queued.arguments.view();
    std::optional<Reply> denial = DenialInExec(session, queued);
    if (!denial && spec.node.error_in_exec != nullptr)
      denial = Reply::Error(spec.node.error_in_exec);
    if (denial) {
      transaction.own_commands.emplace_back(
          i, QueuedCommand{&kDenied, OwnedArguments(std::array{std::string_view(denial->text)})});
      transaction.only_reads = false;
      continue;
    }
    const bool runs_scripts = Has(spec.flags, CommandFlag::kRunsScripts);
    if (spec.run == nullptr && !runs_scripts && !(logs_messages && IsPublish(spec))) {
      if (spec.node.selects_database) database = ParseDatabase(arguments[1]).value_or(database);
      transaction.own_commands.emplace_back(i, QueuedCommand{&spec, OwnedArguments(arguments)});
      transaction.only_reads = false;
      continue;
    }
    transaction.runs_scripts |= runs_scripts;
    transaction.only_reads &=
        !runs_scripts && !spec.IsWrite() && !Has(spec.flags, CommandFlag::kAlone);
    commands.push_back(EncodeForShard(session, database, spec, arguments));
  }
  transaction.encoded = EncodeTransaction(session.multi.watched.List(), commands);
  return transaction;
}

std::optional<Reply> ExecCompletion::Advance(Session& session, const ShardCalls& calls,
                                             Reply reply) {
  if (std::exchange(has_begun_, true)) {
    replies_.push_back(std::move(reply));
    ++next_own_;
  } else if (reply.type == Reply::Type::kArray) {
    applied_ = std::move(reply.items);
    replies_.reserve(applied_.size() + own_commands_.size());
  } else if (reply.outcome == ReplyOutcome::kReplyDropped) {
    dropped_ = std::move(reply);
  } else {
    return reply;  // not run, or nobody knows
  }
  for (; next_own_ < own_commands_.size(); ++next_own_) {
    const auto& [place, command] = own_commands_[next_own_];
    TakeApplied(place);
    const auto is_async = command.spec->node.is_async_in_exec;
    if (is_async != nullptr && is_async(session, command.arguments.view())) return std::nullopt;
    Reply last = RunOwn(session, calls, command);
    for (Reply& first : std::exchange(session.first_replies, {})) {
      replies_.push_back(std::move(first));
    }
    replies_.push_back(std::move(last));
  }
  if (dropped_) return dropped_;
  const std::size_t count = applied_.size() + own_commands_.size();
  TakeApplied(count);
  // SUBSCRIBE has a reply for each channel. As in Redis, the array still has one element for each
  // command, and the replies that do not fit follow it.
  const auto surplus = replies_.begin() + static_cast<std::ptrdiff_t>(count);
  session.replies_after_exec.assign(surplus, replies_.end());
  replies_.erase(surplus, replies_.end());
  return Reply::Array(std::move(replies_));
}

void ExecCompletion::TakeApplied(std::size_t place) {
  for (; next_applied_ < applied_.size() && next_applied_ + next_own_ < place; ++next_applied_) {
    replies_.push_back(std::move(applied_[next_applied_]));
  }
}

}  // namespace seshat
