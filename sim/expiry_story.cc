#include "expiry_story.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

namespace seshat {
namespace {

constexpr std::ptrdiff_t kUnansweredPerKeyMax = 5;
// A read across shards computes a TTL by a follower's clock. That may lag by this much, plus the
// duration of the read.
constexpr std::chrono::milliseconds kFollowerClockLagMax{100};

constexpr const char* kRunAfterKeys =
    "redis.call('EXISTS', KEYS[2]) return redis.call(unpack(ARGV))";

std::string ExpiryKeyName(std::size_t key) {
  return fmt::format("ttl:{}", key);
}

ExpiryCommand DrawExpiryCommand(Random& random, bool may_write) {
  using enum ExpiryCommand::Kind;
  constexpr std::array kReads = {kGet, kPTtl, kPExpireTime};
  constexpr std::array kWrites = {kSetPx,      kSetPx,   kSetPxNx, kSetPxNx, kSetPxNx,
                                  kPExpire,    kPExpire, kGetEx,   kAppend,  kPersist,
                                  kSetKeepTtl, kSet,     kDel};
  if (!may_write || random.Chance(3, 5)) return {.kind = kReads.at(random.Below(kReads.size()))};
  // Some TTLs end before the next command, and some outlast an election.
  return {.kind = kWrites.at(random.Below(kWrites.size())),
          .ttl_ms = 1 + static_cast<std::int64_t>(random.Below(50U << random.Below(7)))};
}

}  // namespace

std::size_t ExpiryHistories::ChooseKey(Random& random) {
  std::size_t& key = in_use_.at(random.Below(in_use_.size()));
  const auto unanswered = std::ranges::count_if(
      by_key_[key], [](const auto& operation) { return operation && !operation->returned; });
  if (by_key_[key].size() == kExpiryOperationsMax || unanswered == kUnansweredPerKeyMax) {
    key = by_key_.size();
    by_key_.emplace_back();
  }
  return key;
}

std::size_t ExpiryHistories::Add(std::size_t key, ExpiryOperation operation) {
  by_key_[key].emplace_back(std::move(operation));
  return by_key_[key].size() - 1;
}

std::optional<std::string> ExpiryHistories::FindAnomaly() const {
  for (std::size_t key = 0; key < by_key_.size(); ++key) {
    std::vector<ExpiryOperation> history;
    for (const auto& operation : by_key_[key]) {
      if (operation) history.push_back(*operation);
    }
    if (auto anomaly = FindExpiryAnomaly(ExpiryKeyName(key), history)) return anomaly;
  }
  return std::nullopt;
}

std::uint64_t ExpiryHistories::CountAnswered() const {
  std::uint64_t count = 0;
  for (const History& history : by_key_) {
    for (const auto& operation : history) count += operation && operation->returned ? 1 : 0;
  }
  return count;
}

std::vector<CommandText> ExpiryStory::NextCommands(Random& random, std::size_t client) {
  ExpiryOperation operation{.command = DrawExpiryCommand(random, may_write_),
                            .called = scheduler_.now(),
                            .where = fmt::format("client {}", client)};
  operation.command.value = fmt::format("v{}.{}", client, ++commands_sent_);
  key_ = histories_.ChooseKey(random);
  const std::string key = ExpiryKeyName(key_);
  // The other key never exists. Its slot is one that other clients lock.
  const bool spans_slots = has_shards_ && random.Chance(1, 2);
  const std::string other = spans_slots ? "never{ma}" : key;
  const CommandText text = operation.command.Text(key);
  std::vector<CommandText> commands = {text};
  if (random.Chance(1, 6)) {
    commands = {{"MULTI"}, {"EXISTS", other}, text, {"EXEC"}};
    operation.where += spans_slots ? ", EXEC on two slots" : ", EXEC";
  } else if (random.Chance(1, 5)) {
    commands.front() = {"EVAL", kRunAfterKeys, "2", key, other};
    commands.front().insert(commands.front().end(), text.begin(), text.end());
    operation.where += spans_slots ? ", script on two slots" : ", script";
  }
  place_ = histories_.Add(key_, std::move(operation));
  first_sample_ = clocks_.Sample();
  replies_awaited_ = commands.size();
  return commands;
}

std::optional<std::string> ExpiryStory::OnReply(const Reply& reply) {
  if (--replies_awaited_ > 0) return std::nullopt;
  std::optional<ExpiryOperation>& operation = histories_.At(key_, place_);
  if (SaysUnknown(reply)) {
    GiveUp();
  } else if (SaysNotApplied(reply)) {
    operation.reset();
  } else {
    operation->returned = scheduler_.now();
    operation->reply = reply.items.empty() ? reply : reply.items.back();
    operation->clock = clocks_.Since(first_sample_);
    operation->offset = clocks_.Offset();
    if (has_shards_ && operation->command.kind == ExpiryCommand::Kind::kPTtl) {
      // Twice the duration covers the drift of the clock that measures it.
      const Duration lag = kFollowerClockLagMax + 2 * (scheduler_.now() - operation->called);
      operation->clock.low -= std::chrono::ceil<std::chrono::milliseconds>(lag).count();
    }
  }
  return std::nullopt;
}

void ExpiryStory::GiveUp() {
  replies_awaited_ = 0;
  std::optional<ExpiryOperation>& operation = histories_.At(key_, place_);
  if (operation->command.IsRead()) operation.reset();
}

}  // namespace seshat
