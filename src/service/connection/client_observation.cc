// ClientConnection: MONITOR, SLOWLOG, CLIENT PAUSE and CLIENT TRACKING.
#include <algorithm>
#include <array>
#include <utility>

#include "connection/admission.h"
#include "connection/client_connection.h"
#include "handlers/node_commands.h"
#include "routing/request_traces.h"
#include "seshat/apply/command_scope.h"

namespace seshat {

void ClientConnection::Observe(const CommandSpec& spec, Arguments arguments) {
  if (context_->monitors.any() && !Has(spec.flags, CommandFlag::kAdmin)) {
    context_->monitors.Tell(Monitors::Line(context_->ports.clock->WallNow(), session_.database,
                                           session_.record->address.remote, spec, arguments));
  }
  if (session_.in_transaction) return;
  if (!spec.full_name.starts_with("client|")) session_.caching_is_said = false;
  if (stage_ != nullptr) return;  // which notes it when it is answered
  const MonotonicTime now = context_->ports.clock->Now();
  TraceCommand(*context_, spec, taken_at_, now);
  const Duration took = now - std::exchange(taken_at_, now);
  if (spec.full_name != "exec") NoteIfSlow(*context_, *session_.record, spec, arguments, took);
}

bool ClientConnection::KeepsAccess() const {
  if (login_.IsRevoked() || !MayListen(session_)) return false;
  const std::shared_ptr<const UserRules> rules = session_.user->rules();
  const CommandSpec& monitor = *AllCommands().Find("monitor");
  if (session_.is_monitor && rules->Check(monitor, std::array{monitor.full_name})) return false;
  const bool is_blocked = last_blocking_ && (may_wait_ || IsWaiting());
  return !is_blocked || !rules->Check(*last_blocking_->spec, last_blocking_->arguments.view());
}

bool ClientConnection::IsPaused(const CommandSpec& spec, Arguments arguments) const {
  const TrafficPause& pause = context_->pause;
  if (!pause.IsOn(now_) || spec.full_name == "client|unpause") return false;
  if (pause.pauses_reads()) return true;
  return spec.full_name == "exec"
             ? std::ranges::any_of(session_.queued,
                                   [](const QueuedCommand& queued) {
                                     return MayWrite(*queued.spec, queued.arguments.view());
                                   })
             : MayWrite(spec, arguments);
}

bool ClientConnection::BeginsToSleep(Arguments arguments) {
  if (session_.has_slept) return false;
  const Duration time = SleepOf(session_, arguments);
  if (time <= Duration::zero()) return false;
  session_.has_slept = true;
  context_->pause.Begin(now_, time, /*only_writes=*/false);
  WaitForPauseToEnd();
  return true;
}

void ClientConnection::WaitForPauseToEnd() {
  session_.record->is_waiting.store(true, std::memory_order_relaxed);
  lane_->PushAt(context_->pause.until(), [weak = std::weak_ptr(session_.inbox)] {
    if (const auto inbox = weak.lock()) inbox->Put(ClientOrder::kGoOn);
  });
}

void ClientConnection::GoOn() {
  if (stage_ != nullptr || waiting_ != nullptr) return;
  const bool paused_before = !WantsMore();
  BeginTurn();
  session_.record->is_waiting.store(false, std::memory_order_relaxed);
  TakeBlocked();
  Flush();
  if (paused_before && !closed_ && WantsMore()) sink_.ResumeReading();
}

bool ClientConnection::TracksReads() const {
  using Choice = TrackingOptions::Choice;
  const std::optional<TrackingOptions>& tracking = session_.tracking;
  if (!tracking || tracking->broadcasts) return false;
  return tracking->choice == Choice::kAllReads ||
         (tracking->choice == Choice::kOptIn) == session_.caching_is_said;
}

void ClientConnection::RememberKeys(const CommandSpec& spec, Arguments arguments) {
  if (!TracksReads() || !Has(spec.flags, CommandFlag::kReadOnly) ||
      Has(spec.flags, CommandFlag::kRunsScripts)) {
    return;
  }
  const std::vector<std::string_view> keys = KeysOf(spec, arguments);
  if (keys.empty()) return;
  context_->tracking.Remember(session_.record->id, keys,
                              context_->settings.tracked_keys_max.load());
}

void ClientConnection::RememberKeysOfScript(const CommandSpec& spec, Arguments arguments) {
  if (!TracksReads() || writes_ == nullptr || !Has(spec.flags, CommandFlag::kRunsScripts)) return;
  context_->tracking.RememberIfRead(session_.record->id, writes_->last(), KeysOf(spec, arguments));
}

void ClientConnection::RememberKeysOfScripts(const UnsentCommand& unsent) {
  DataCommand command;
  if (!TracksReads() || !unsent.runs_scripts || !DecodeDataCommand(unsent.encoded, command)) return;
  ForEachCommand(command, AllCommands(), [&](const CommandSpec& spec, const DataCommand& one) {
    context_->tracking.Remember(session_.record->id, KeysOf(spec, one.arguments),
                                context_->settings.tracked_keys_max.load());
  });
}

}  // namespace seshat
