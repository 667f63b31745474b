#include "connection/session.h"

#include "seshat/apply/command_scope.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {

std::string_view Session::ModeName() const {
  if (talks_to_sentinel) return "sentinel";
  return IsCluster(node->env.options.redis_mode) ? "cluster" : "standalone";
}

void Session::EndSubscriptions() {
  subscription_bytes = 0;
  for (std::size_t kind = 0; kind < kChannelKinds; ++kind) {
    record->subscriptions[kind] = 0;
    for (const std::string& name : std::exchange(subscriptions[kind], {})) {
      node->clients.subscriptions.Remove(static_cast<ChannelKind>(kind), name, inbox);
    }
  }
}

void Session::EndTracking() {
  if (!tracking) return;
  tracking.reset();
  caching_is_said = false;
  node->clients.tracking.End(record->id);
  node->feeds.Refresh();
}

void Session::EndMonitoring() {
  if (std::exchange(is_monitor, false)) node->clients.monitors.Remove(inbox);
}

bool Session::MayListen() const {
  const std::shared_ptr<const UserRules> rules = user->rules();
  for (std::size_t kind = 0; kind < kChannelKinds; ++kind) {
    const bool is_pattern = static_cast<ChannelKind>(kind) == ChannelKind::kPattern;
    for (const std::string& name : subscriptions[kind]) {
      if (!rules->AllowsChannel(name, is_pattern)) return false;
    }
  }
  return true;
}

bool Session::TracksReads() const {
  using Choice = TrackingOptions::Choice;
  if (!tracking || tracking->broadcasts) return false;
  return tracking->choice == Choice::kAllReads ||
         (tracking->choice == Choice::kOptIn) == caching_is_said;
}

void Session::TrackRead(const CommandSpec& spec, Arguments arguments) const {
  if (!TracksReads() || !Has(spec.flags, CommandFlag::kReadOnly) ||
      Has(spec.flags, CommandFlag::kRunsScripts))
    return;
  const std::vector<std::string_view> keys = KeysOf(spec, arguments);
  if (keys.empty()) return;
  node->clients.tracking.Remember(record->id, keys, node->env.settings.tracked_keys_max.load());
}

std::expected<int, Reply> ParseDatabase(std::string_view number) {
  const std::optional<std::int64_t> parsed = ParseInteger(number);
  if (!parsed) return std::unexpected(NotAnInteger());
  if (*parsed < 0 || *parsed >= kDatabaseCount) {
    return std::unexpected(Reply::Error("ERR DB index is out of range"));
  }
  return static_cast<int>(*parsed);
}

}  // namespace seshat
