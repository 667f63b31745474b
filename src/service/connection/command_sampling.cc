#include "connection/command_sampling.h"

#include <algorithm>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <ranges>
#include <string_view>
#include <vector>

#include "seshat/apply/bundled_commands.h"

namespace seshat {
namespace {

// The balancer needs samples even if traffic-samples-per-second is 0.
const std::atomic<std::uint64_t> kBalancerSamplesPerSecond{100};
// These bound the cost of a sample.
constexpr std::size_t kCompanionsInspectedMax = 8;
constexpr std::size_t kWatchedInspectedMax = 64;

using SampledKeys = std::vector<std::string_view>;

SampledKeys DataKeysOf(const CommandSpec& spec, Arguments arguments) {
  return Has(spec.flags, CommandFlag::kPubSub) ? SampledKeys() : KeysOf(spec, arguments);
}

bool HasKeyOutside(const SampledKeys& keys, Slot slot) {
  return std::ranges::any_of(keys, [&](std::string_view key) { return SlotOf(key) != slot; });
}

// Tests a few of `all`, from a random place on.
bool AnyInspected(const auto& all, Random& random, const auto& test) {
  const std::size_t start = all.size() > kCompanionsInspectedMax ? random.Below(all.size()) : 0;
  for (std::size_t i = 0; i < std::min(all.size(), kCompanionsInspectedMax); ++i) {
    if (test(all[(start + i) % all.size()])) return true;
  }
  return false;
}

// Whether the command must be ordered with commands of other slots.
bool HasCompanionOutside(const Session& session, const TakenCommand& command, Slot slot,
                         Random& random) {
  const auto is_queued_outside = [&](const QueuedCommand& queued) {
    return HasKeyOutside(DataKeysOf(*queued.spec, queued.arguments.view()), slot);
  };
  if (AnyInspected(session.multi.commands(), random, is_queued_outside)) return true;
  // A client that follows redirections will divide its pipelines by itself.
  const bool is_ordered = !session.OrdersByKey() && !session.WantsRedirection() &&
                          !Has(command.spec->flags, CommandFlag::kAlone);
  if (command.pipeline.size() < 2 || (!is_ordered && !session.multi.is_open())) return false;
  return AnyInspected(command.pipeline, random, [&](Arguments arguments) {
    const auto spec = session.node->env.commands.Resolve(arguments);
    return spec && HasKeyOutside(DataKeysOf(**spec, arguments), slot);
  });
}

void AddWatchedKeys(const MultiState& multi, SampledKeys& keys) {
  if (multi.watched.size() > kWatchedInspectedMax) return;
  for (const WatchedKey& watched : multi.watched.List()) keys.push_back(watched.key);
}

// What the keys have in common, up to a colon; or else the first key up to its first colon, if any.
std::string_view PrefixOfKeys(const SampledKeys& keys) {
  std::string_view common = keys.front();
  for (const std::string_view key : keys) {
    common = {common.begin(), std::ranges::mismatch(common, key).in1};
  }
  const std::size_t colon = common.contains(':') ? common.rfind(':') : keys.front().find(':');
  return colon == std::string_view::npos ? keys.front() : keys.front().substr(0, colon + 1);
}

void CountLoad(const Session& session, const RoutingTable& table, const TakenCommand& command,
               std::uint64_t weight, Random& random) {
  LocalClients& clients = session.node->clients;
  const CommandSpec& spec = *command.spec;
  SampledKeys keys = DataKeysOf(spec, command.arguments);
  if (keys.empty()) {
    // A script that declares no key may use any.
    const bool is_script = Has(spec.flags, CommandFlag::kRunsScripts) && spec.keys.count_at != 0;
    const bool uses_shards =
        Has(spec.flags, CommandFlag::kReadOnly) || Has(spec.flags, CommandFlag::kPubSub);
    if (!is_script && !uses_shards) return;
    const Slot slot(static_cast<Slot::Value>(random.Below(kSlotCount)));
    return clients.load.Add(table.ShardOf(slot), slot,
                            is_script ? &ShardTraffic::spanning : &ShardTraffic::keyless, weight);
  }
  const Slot slot = SlotOf(keys[random.Below(keys.size())]);
  const MultiState& multi = session.multi;
  const bool is_guarded = multi.is_open() && !multi.watched.empty();
  if (is_guarded) AddWatchedKeys(multi, keys);
  const bool spans =
      HasKeyOutside(keys, slot) || (is_guarded && multi.watched.size() > kWatchedInspectedMax);
  TrafficTally::Part part = nullptr;
  if (spans || HasCompanionOutside(session, command, slot, random)) {
    if (!is_guarded && MayBeBundled(spec, command.arguments)) {
      part = &ShardTraffic::bundled;
    } else {
      part = spans || multi.is_open() ? &ShardTraffic::spanning : &ShardTraffic::pipelined;
    }
  }
  clients.load.Add(table.ShardOf(slot), slot, part, weight);
  if (part == &ShardTraffic::spanning && session.node->env.settings.samples_per_second != 0) {
    clients.traffic.AddSpanning(PrefixOfKeys(keys), weight, command.at);
  }
}

}  // namespace

void SampleCommand(const Session& session, const RoutingTable& table, CommandSampler& sampler,
                   const TakenCommand& command) {
  const std::atomic<std::uint64_t>& rate = session.node->env.settings.samples_per_second;
  const bool is_on = rate.load(std::memory_order_relaxed) != 0;
  const std::uint64_t weight = sampler.Next(command.at, is_on ? rate : kBalancerSamplesPerSecond);
  if (weight == 0) return;
  if (is_on) {
    session.node->clients.traffic.Add(*session.record, *command.spec, command.arguments, weight,
                                      sampler.random(), command.at);
  }
  if (!table.shards().empty()) CountLoad(session, table, command, weight, sampler.random());
}

}  // namespace seshat
