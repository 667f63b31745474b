#include "seshat/clients/sampled_traffic.h"

#include <algorithm>
#include <chrono>
#include <cmath>
#include <utility>
#include <vector>

#include "seshat/base/host_port.h"
#include "seshat/clients/console_address.h"
#include "seshat/clients/users.h"
#include "seshat/commands/command_table.h"
#include "seshat/v1/top.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kSampledKeysMax = 8;  // of one command
// More than are shown, because the rows of all nodes are added up first.
constexpr std::size_t kTrafficRowsMax = 256;

template <typename Id, typename Row>
void ListBusiest(std::map<Id, Row>& rows, google::protobuf::RepeatedPtrField<Row>& list) {
  for (auto& [id, row] : rows) {
    if (row.calls() > 0) list.Add(std::move(row));
  }
  KeepHeaviest(list, kTrafficRowsMax, &Row::calls);
}

}  // namespace

SampledTraffic::OneSecond& SampledTraffic::SecondAt(MonotonicTime now) {
  const std::int64_t number = now.since_boot / std::chrono::seconds(1);
  OneSecond& second = seconds_[static_cast<std::size_t>(number) % seconds_.size()];
  if (second.number < number) second = {.number = number};
  return second;
}

SampledTraffic::OneSecond SampledTraffic::CopyOfSecond(std::size_t index) const {
  MutexLock lock(mutex_);
  return seconds_[index];
}

void SampledTraffic::Add(const ClientRecord& client, const CommandSpec& spec, Arguments arguments,
                         std::uint64_t weight, Random& random, MonotonicTime now) {
  if (client.address.local == kConsoleAddress) return;
  // Questions about a key's use are no use of it. `redis-cli --hotkeys` asks them about every key.
  if (!Has(spec.flags, CommandFlag::kPubSub) && spec.node.on_each_node == nullptr) {
    const std::vector<std::string_view> keys = KeysOf(spec, arguments);
    const std::size_t step =
        std::max<std::size_t>(1, (keys.size() + kSampledKeysMax - 1) / kSampledKeysMax);
    for (std::size_t i = random.Below(step); i < keys.size(); i += step) {
      AddKey(client, spec, keys[i], weight * step, now);
    }
  }
  const std::shared_ptr<const User> user = client.GetUser();
  ClientDetails details{.address = client.address.remote,
                        .user = user ? user->name.substr(0, kReportedNameBytesMax) : "",
                        .name = client.GetNames().name.substr(0, kReportedNameBytesMax)};
  // Without the port, so that pools and short connections add up.
  const std::uint64_t id =
      HashOfKey(0, SplitHostPort(details.address).host + ' ' + details.user + ' ' + details.name);
  MutexLock lock(mutex_);
  OneSecond& second = SecondAt(now);
  second.commands[spec.full_name] += weight;
  second.clients.Add(id, weight) = std::move(details);
}

void SampledTraffic::AddKey(const ClientRecord& client, const CommandSpec& spec,
                            std::string_view key, std::uint64_t weight, MonotonicTime now) {
  using enum CommandFlag;
  const int database = client.database.load(std::memory_order_relaxed);
  const std::uint64_t hash = HashOfKey(database, key);
  const Slot slot = SlotOf(key);
  if (!Has(spec.flags, kNoTouch) && (!client.no_touch || Has(spec.flags, kWrite | kTouches))) {
    frequencies_.Add(hash, weight, now);
  }
  MutexLock lock(mutex_);
  KeyDetails& details = SecondAt(now).keys.Add(hash, weight);
  details.name = key.substr(0, kReportedNameBytesMax);
  details.name_bytes = key.size();
  details.database = database;
  details.slot = slot;
  if (Has(spec.flags, kWrite | kRunsScripts) && !Has(spec.flags, kReadOnly))
    details.writes += weight;
}

void SampledTraffic::AddSpanning(std::string_view prefix, std::uint64_t weight, MonotonicTime now) {
  const std::string name(prefix.substr(0, kReportedNameBytesMax));
  MutexLock lock(mutex_);
  SecondAt(now).spanning_prefixes.Add(name, weight);
}

v1::TrafficReport SampledTraffic::Report(MonotonicTime now) const {
  const double window_start =
      std::chrono::duration<double>(now.since_boot - std::chrono::seconds(kWindowSeconds)).count();
  v1::TrafficReport report;
  report.set_window_ms(kWindowSeconds * 1000);
  std::map<std::uint64_t, v1::KeyTraffic> keys;
  std::map<std::uint64_t, v1::ClientTraffic> clients;
  std::map<std::string_view, v1::CommandTraffic> commands;
  std::map<std::string, v1::PrefixTraffic> prefixes;
  for (std::size_t index = 0; index <= kWindowSeconds; ++index) {
    const OneSecond second = CopyOfSecond(index);
    const double share = std::min(1.0, static_cast<double>(second.number + 1) - window_start);
    if (share <= 0) continue;
    const auto in_window = [share](std::uint64_t calls) {
      return static_cast<std::uint64_t>(std::llround(share * static_cast<double>(calls)));
    };
    for (const auto& [hash, key] : second.keys.items()) {
      v1::KeyTraffic& row = keys[hash];
      row.set_key(key.details.name);
      row.set_key_bytes(key.details.name_bytes);
      row.set_key_hash(hash >> 32);
      row.set_database(static_cast<std::uint64_t>(key.details.database));
      row.set_slot(key.details.slot.value());
      row.set_calls(row.calls() + in_window(key.weight));
      row.set_writes(row.writes() + in_window(key.details.writes));
    }
    for (const auto& [id, client] : second.clients.items()) {
      v1::ClientTraffic& row = clients[id];
      row.set_host(SplitHostPort(client.details.address).host);
      row.set_user(client.details.user);
      row.set_name(client.details.name);
      row.set_address(client.details.address);
      row.set_calls(row.calls() + in_window(client.weight));
    }
    for (const auto& [prefix, counted] : second.spanning_prefixes.items()) {
      v1::PrefixTraffic& row = prefixes[prefix];
      row.set_prefix(prefix);
      row.set_calls(row.calls() + in_window(counted.weight));
    }
    for (const auto& [name, calls] : second.commands) {
      v1::CommandTraffic& row = commands[name];
      row.set_command(std::string(name));
      row.set_calls(row.calls() + in_window(calls));
      report.set_calls(report.calls() + in_window(calls));
    }
  }
  ListBusiest(keys, *report.mutable_keys());
  ListBusiest(clients, *report.mutable_clients());
  ListBusiest(commands, *report.mutable_commands());
  ListBusiest(prefixes, *report.mutable_spanning_prefixes());
  return report;
}

}  // namespace seshat
