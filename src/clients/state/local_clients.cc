#include "seshat/clients/local_clients.h"

#include <cstddef>
#include <functional>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/base/check.h"
#include "seshat/clients/client_audit.h"
#include "seshat/clients/console_address.h"
#include "seshat/v1/forward.pb.h"

namespace seshat {

LocalClients::LocalClients(const Environment& env)
    : metrics(*env.ports.metrics, env.options.node, env.commands),
      registry(env.options.clients_max, env.ports.memory, env.options.node,
               env.options.first_session),
      users(env.commands, env.options.password, env.options.raw_password,
            env.options.default_user_recovery, std::bind_front(&LocalClients::OnUserChanged, this)),
      access_times(env.started_at),
      traffic(env.started_at),
      env_(env) {}

void LocalClients::OnUserChanged(const User& user, bool must_disconnect) const {
  for (const auto& client : registry.All()) {
    if (client->GetUser().get() != &user) continue;
    client->Give(must_disconnect ? ClientOrder::kCloseAfterReply
                                 : ClientOrder::kCheckSubscriptions);
  }
}

void LocalClients::ReadUsers(GroupId group) {
  if (group != kFirstDataGroup) return;
  if (const Status read = users.Read(*env_.ports.store, group); !read) {
    env_.ports.fatal->StopNode(Error(read.error()).WithContext("users"));
  }
}

void LocalClients::NoteIfSlow(const ClientRecord& client, const CommandSpec& spec,
                              Arguments arguments, Duration took) {
  const RuntimeSettings& settings = env_.settings;
  if (settings.IsLate(took)) latency.Add("command", env_.ports.clock->WallNow(), took);
  // The console polls, and would push the entries that it is to show out of the log.
  if (!settings.IsSlow(took) || client.address.local == kConsoleAddress) return;
  slow_log.Add({.at = env_.ports.clock->WallNow(),
                .took = took,
                .address = client.address.remote,
                .client_name = client.GetNames().name},
               spec, arguments, settings.slow_log_entries.load(std::memory_order_relaxed));
}

void LocalClients::NoteIfSlow(const ClientRecord& client, std::string_view data_command,
                              Duration took) {
  if (!env_.settings.IsSlow(took) && !env_.settings.IsLate(took)) return;  // saves decoding it
  DataCommand command;
  SESHAT_CHECK(DecodeDataCommand(data_command, command).has_value());
  for (const std::string_view one : command.commands) NoteIfSlow(client, one, took);
  if (command.kind != DataCommand::Kind::kClient) return;
  if (const auto spec = env_.commands.Resolve(command.arguments)) {
    NoteIfSlow(client, **spec, command.arguments, took);
  }
}

void LocalClients::NoteRefusal(RefusedAccess refused) {
  for (std::size_t i = 0; i < refusals.size(); ++i) {
    if (kRefusalReasons[i].first == refused.reason) ++refusals[i];
  }
  refused.at = env_.ports.clock->WallNow();
  access_log.Add(std::move(refused), env_.settings.access_log_entries.load());
}

void LocalClients::ReportScriptCalls(const std::string& encoded, const ClientRecord* client,
                                     ScriptEffects& effects) {
  if (encoded.empty()) return;
  v1::ScriptCalls calls;
  if (!calls.ParseFromString(encoded)) return;
  for (const v1::ScriptCalls::Total& total : calls.totals()) {
    if (total.calls() == 0 || total.nanoseconds() < 0) continue;
    const CommandSpec* const spec = env_.commands.FindByFullName(total.command());
    metrics.Record(spec, total.is_error(), Duration(total.nanoseconds()) / total.calls(),
                   total.calls());
    effects.publishes |= spec != nullptr && Has(spec->flags, CommandFlag::kPubSub);
    if (spec == nullptr || !Has(spec->flags, CommandFlag::kAudited) || client == nullptr) continue;
    AuditEvent event = AuditEventOf(*client, spec->full_name);
    event.via = "script";
    event.object = total.audited_object();
    event.count = total.calls();
    if (total.is_error())
      SetAuditedError(Reply::Error(total.is_denied() ? "NOPERM" : "ERR"), event);
    env_.Audit(std::move(event));
  }
  for (const std::string& line : calls.lines()) monitors.Tell(line);
  effects.lists_reads |= calls.lists_reads();
  effects.omits_reads |= calls.omits_reads();
  effects.read_keys.insert(effects.read_keys.end(), calls.read_keys().begin(),
                           calls.read_keys().end());
}

void LocalClients::ResumeClients() const {
  for (const auto& client : registry.All()) client->Give(ClientOrder::kGoOn);
}

void LocalClients::DisconnectSubscribers(MonotonicTime time) const {
  if (subscriptions.empty()) return;
  for (const auto& client : registry.All()) {
    if (client->IsSubscribed() && client->subscribed_at.load() <= time) {
      CloseForLostMessages(*client);
    }
  }
}

void LocalClients::CloseForLostMessages(const ClientRecord& client) const {
  const std::shared_ptr<Inbox> inbox = client.GetInbox();
  if (inbox == nullptr) return;
  subscriptions.Mute(*inbox);
  inbox->Put(ClientOrder::kCloseForLostMessages);
}

std::optional<Reply> LocalClients::BusyReply() const {
  if (!running_script.runs()) return std::nullopt;  // called for each command: read no clock
  return running_script.BusyReply(env_.Now(), env_.settings.BusyThreshold());
}

}  // namespace seshat
