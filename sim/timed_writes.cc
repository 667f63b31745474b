#include "timed_writes.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include <fmt/format.h>

namespace seshat {
namespace {

constexpr std::size_t kTimedClients = 2;
constexpr std::size_t kTimedKeys = 8;
constexpr std::size_t kWritesPerTimedKey = 2048;  // so that a value fits one row

std::string TimedKey(std::size_t key) {
  return fmt::format("timed:{}", key);
}

std::string KeyOfMSet(std::size_t key, std::size_t number) {
  return fmt::format("{{{}}}:{}", TimedKey(key), number);
}

bool HasBit(const std::string& value, std::size_t bit) {
  return bit / 8 < value.size() && (value[bit / 8] & (0x80 >> bit % 8)) != 0;
}

}  // namespace

void TimedWrites::Start(std::vector<SimNode*> nodes, bool uses_mset) {
  nodes_ = std::move(nodes);
  uses_mset_ = uses_mset;
  for (std::size_t i = 0; i < kTimedClients; ++i) SendSoon();
}

void TimedWrites::SendSoon() {
  scheduler_.After(scheduler_.Between(Duration(0), std::chrono::milliseconds(30)), [this] {
    if (!is_stopped_) Send();
  });
}

void TimedWrites::Send() {
  Random& random = scheduler_.random();
  const std::size_t number = writes_.size();
  const auto on_reply = [this, number](const Reply& reply) {
    if (--writes_[number].replies_awaited > 0) return;
    if (!reply.IsError()) writes_[number].acknowledged = clock_.WallNow();
    scheduler_.After(Duration(0), [this, number] { End(number); });
  };
  auto connection = nodes_[random.Below(nodes_.size())]->Connect({on_reply, [] {}});
  if (connection == nullptr) return SendSoon();

  Write write{.sent = clock_.WallNow(), .connection = std::move(connection)};
  std::vector<CommandText> commands;
  if (random.Chance(1, 50)) {
    commands.push_back({"SET", std::string(kKeyBytesMax + 1, 'k'), "refused"});
  }
  write.keys.resize(1 + random.Below(2));
  for (std::size_t& key : write.keys)
    key = number / kWritesPerTimedKey * kTimedKeys + random.Below(kTimedKeys);
  write.is_mset = uses_mset_ && write.keys.size() > 1 && random.Chance(1, 2);
  commands.append_range(CommandsOf(write, number));
  write.replies_awaited = commands.size();
  writes_.emplace_back(std::move(write)).connection->Send(std::move(commands));
  scheduler_.After(std::chrono::milliseconds(200), [this, number] { End(number); });
}

std::vector<CommandText> TimedWrites::CommandsOf(const Write& write, std::size_t number) {
  if (write.is_mset) {
    return {{"MSET", KeyOfMSet(write.keys[0], number), "1", KeyOfMSet(write.keys[1], number), "1"}};
  }
  const auto set_bit = [&](std::size_t key) -> CommandText {
    return {"SETBIT", TimedKey(key), fmt::to_string(number % kWritesPerTimedKey), "1"};
  };
  if (write.keys.size() == 1) return {set_bit(write.keys[0])};
  return {{"MULTI"}, set_bit(write.keys[0]), set_bit(write.keys[1]), {"EXEC"}};
}

void TimedWrites::End(std::size_t number) {
  const std::shared_ptr<SimConnection> connection = std::exchange(writes_[number].connection, {});
  if (connection == nullptr) return;
  connection->HangUp();
  SendSoon();
}

std::optional<std::string> TimedWrites::Judge(
    const std::function<std::string(const std::string&)>& value_of,
    std::optional<Moments> moments) const {
  std::vector<std::string> values((writes_.size() / kWritesPerTimedKey + 1) * kTimedKeys);
  for (std::size_t key = 0; key < values.size(); ++key) values[key] = value_of(TimedKey(key));
  UnixMillis last_present;              // when it was sent
  UnixMillis first_missing{INT64_MAX};  // when it was acknowledged
  for (std::size_t number = 0; number < writes_.size(); ++number) {
    const Write& write = writes_[number];
    const auto is_in = [&](std::size_t key) {
      return write.is_mset ? !value_of(KeyOfMSet(key, number)).empty()
                           : HasBit(values[key], number % kWritesPerTimedKey);
    };
    const bool is_present = is_in(write.keys.front());
    if (is_present != is_in(write.keys.back())) {
      return fmt::format("has half of transaction {}", number);
    }
    if (is_present) last_present = write.sent;
    if (!is_present && write.acknowledged)
      first_missing = std::min(first_missing, *write.acknowledged);
  }
  if (first_missing < (moments ? moments->last : last_present)) {
    return fmt::format("lacks a write that was acknowledged earlier, at {}", first_missing.value);
  }
  if (moments && last_present > moments->first) {
    return fmt::format("has a write that was sent later, at {}", last_present.value);
  }
  return std::nullopt;
}

}  // namespace seshat
