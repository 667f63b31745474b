#include "connection/connection_audit.h"

#include <algorithm>
#include <string_view>
#include <utility>

#include "seshat/clients/client_audit.h"

namespace seshat {

ConnectionAudit::PendingAudit& ConnectionAudit::Expect(const CommandSpec& spec, Arguments arguments,
                                                       int database) {
  PendingAudit pending{.request = requests_,
                       .event = AuditEventOf(*session_.record, spec.full_name)};
  if (!session_.IsAuthenticated()) pending.event.user = kAuditedAnonymous;
  if (session_.multi.is_open()) pending.event.via = "multi";
  if (spec.node.audited_object != nullptr) {
    AuditedCall call{.arguments = arguments, .database = database, .session = &session_};
    pending.event.object = spec.node.audited_object(call);
    call.has_succeeded = true;
    pending.object_if_ok = spec.node.audited_object(call);
  }
  return pending_.emplace_back(std::move(pending));
}

void ConnectionAudit::ExpectCommand(const CommandSpec& spec, Arguments arguments) {
  PendingAudit& pending = Expect(spec, arguments, session_.database);
  if (!session_.multi.is_open()) return;
  may_have_queued_ = true;
  pending.is_queued = true;
  pending.is_discarded = session_.multi.drops_commands();
}

void ConnectionAudit::ExpectTransaction() {
  int database = session_.database;
  std::size_t place = 0;
  for (const auto& [spec, arguments] : session_.multi.commands()) {
    if (spec->node.selects_database) {
      database = ParseDatabase(arguments.view()[1]).value_or(database);
    }
    if (Has(spec->flags, CommandFlag::kAudited)) {
      Expect(*spec, arguments.view(), database).place = place;
    }
    ++place;
  }
}

void ConnectionAudit::RecordStarts() const {
  const auto is_earlier = [&](const PendingAudit& pending) { return pending.request != requests_; };
  const auto first = std::find_if(pending_.rbegin(), pending_.rend(), is_earlier).base();
  for (auto pending = first; pending != pending_.end(); ++pending) {
    if (pending->is_queued) continue;
    AuditEvent event = pending->event;
    event.outcome = AuditOutcome::kStarted;
    session_.node->env.Audit(std::move(event));
  }
}

void ConnectionAudit::OnPostponed() {
  while (!pending_.empty() && pending_.back().request == requests_) pending_.pop_back();
}

void ConnectionAudit::OnClosed(const Stage* stage) {
  for (std::size_t i = 0; !pending_.empty() && replies_ <= requests_; ++i, ++replies_) {
    const Stage::Answer* const answer =
        stage != nullptr && i < stage->answers().size() ? &stage->answers()[i] : nullptr;
    const bool is_refused = answer != nullptr && answer->settled && answer->reply.IsError() &&
                            !answer->reply.turned_away;
    // The stage may hold only a late step of EXEC, whose error says nothing about the others.
    const bool is_step = is_refused && pending_.front().place &&
                         (answer->spec == nullptr || !answer->spec->node.runs_queue);
    Conclude(is_refused && !is_step ? &answer->reply : nullptr);
  }
}

void ConnectionAudit::Conclude(const Reply* reply) {
  for (; IsAwaited(); pending_.pop_front()) {
    PendingAudit& pending = pending_.front();
    if (reply == nullptr || !pending.place || reply->type != Reply::Type::kArray) {
      Record(pending, reply);
      continue;
    }
    // A queued SUBSCRIBE with several channels shifts the replies.
    const bool is_in_place =
        session_.replies_after_exec.empty() && *pending.place < reply->items.size();
    Record(pending, is_in_place ? &reply->items[*pending.place] : nullptr);
  }
}

void ConnectionAudit::Record(PendingAudit& pending, const Reply* reply) const {
  AuditEvent& event = pending.event;
  // A command that closes its connection has an empty reply, whose text may be an error.
  if (reply != nullptr &&
      (reply->IsError() || (reply->type == Reply::Type::kNone && !reply->text.empty()))) {
    SetAuditedError(*reply, event);
  } else if (pending.is_discarded) {
    SetAuditedError(Reply::Error("EXECABORT"), event);
  } else if (pending.is_queued) {
    return;
  } else if (reply == nullptr) {
    event.outcome = AuditOutcome::kUnknown;
  } else if (reply->type == Reply::Type::kNullArray || reply->type == Reply::Type::kNull) {
    SetAuditedError(Reply::Error("WATCH"), event);
  } else {
    event.object = std::move(pending.object_if_ok);
  }
  session_.node->env.Audit(std::move(event));
}

}  // namespace seshat
