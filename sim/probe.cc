#include "probe.h"

#include <algorithm>
#include <map>
#include <set>
#include <string_view>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "key_model.h"

namespace seshat {
namespace {

Reply Count(std::size_t count) {
  return Reply::Integer(static_cast<std::int64_t>(count));
}

Reply Texts(const std::deque<std::string>& texts) {
  std::vector<Reply> items;
  for (const std::string& text : texts) items.push_back(Reply::Bulk(text));
  return Reply::Array(std::move(items));
}

}  // namespace

void Probe::TellOfExpiry(Random& random) {
  const std::string soon = fmt::to_string(1 + random.Below(40));
  if (random.Chance(1, 2)) {
    steps_ = {{{"SET", "old", "PX", soon}},
              {{"SET", "new"}, Reply::Ok()},
              {{"GET"}, Reply::Bulk("new")},
              {{"GET"}, Reply::Bulk("new")}};
  } else {
    steps_ = {{{"HSET", "field", "old"}},
              {{"PEXPIRE", soon}},
              {{"DEL"}},
              {{"HSET", "field", "new"}, Reply::Integer(1)},
              {{"HGET", "field"}, Reply::Bulk("new")},
              {{"HGET", "field"}, Reply::Bulk("new")}};
  }
  steps_.push_back({{"DEL"}, Reply::Integer(1)});
}

// Below feature level 3 HPEXPIRE fails, so nothing here depends on whether a field has expired.
void Probe::TellOfFieldExpiry(Random& random) {
  const std::string padding(random.Below(800), 'p');
  steps_.push_back({{"HSET", "lasting", "value"}, Reply::Integer(1)});
  for (std::uint64_t i = 2 + random.Below(8); i > 0; --i) {
    const std::string field = fmt::to_string(random.Below(6));
    const std::string ttl = fmt::to_string(1 + random.Below(10U << random.Below(8)));
    steps_.push_back({{"HSET", field, padding}});
    steps_.push_back({{"HPEXPIRE", ttl, "FIELDS", "1", field}});
  }
  steps_.push_back({{"HSET", "0", "new"}});  // removes its TTL
  for (int i = 0; i < 2; ++i) {
    steps_.push_back({{"HMGET", "0", "lasting"}, Texts({"new", "value"})});
  }
  steps_.push_back({{"DEL"}, Reply::Integer(1)});
}

// A page has 2 KiB.
void Probe::TellOfHash(Random& random) {
  std::map<std::string, std::string> fields;
  for (std::uint64_t i = 4 + random.Below(20); i > 0; --i) {
    const std::string field = fmt::to_string(random.Below(30));
    if (random.Chance(1, 4)) {
      steps_.push_back({{"HDEL", field}, Count(fields.erase(field))});
    } else {
      const std::string value(random.Below(800), static_cast<char>('a' + random.Below(26)));
      steps_.push_back({{"HSET", field, value}, Count(fields.contains(field) ? 0 : 1)});
      fields[field] = value;
    }
  }
  for (const auto& [field, value] : fields) {
    if (random.Chance(1, 4)) steps_.push_back({{"HGET", field}, Reply::Bulk(value)});
  }
  steps_.push_back({{"HLEN"}, Count(fields.size())});
  steps_.push_back({{"DEL"}, Count(fields.empty() ? 0 : 1)});
}

void Probe::TellOfSortedSet(Random& random) {
  std::map<std::string, std::uint64_t> scores;
  for (std::uint64_t i = 4 + random.Below(20); i > 0; --i) {
    const std::string member(100 + random.Below(300), static_cast<char>('a' + random.Below(26)));
    if (random.Chance(1, 4)) {
      steps_.push_back({{"ZREM", member}, Count(scores.erase(member))});
    } else if (random.Chance(1, 4)) {
      steps_.push_back(
          {{"ZINCRBY", "3", member}, Reply::Bulk(fmt::to_string(scores[member] += 3))});
    } else {
      const std::uint64_t score = random.Below(10);
      steps_.push_back(
          {{"ZADD", fmt::to_string(score), member}, Count(scores.contains(member) ? 0 : 1)});
      scores[member] = score;
    }
  }
  for (const auto& [member, score] : scores) {
    if (!random.Chance(1, 4)) continue;
    const auto rank = std::ranges::count_if(scores, [&](const auto& other) {
      return std::pair(other.second, other.first) < std::pair(score, member);
    });
    steps_.push_back({{"ZRANK", member}, Reply::Integer(rank)});
  }
  steps_.push_back({{"ZCARD"}, Count(scores.size())});
  steps_.push_back({{"DEL"}, Count(scores.empty() ? 0 : 1)});
}

// One that is longer than 64 KiB lies in pages of 16 KiB.
void Probe::TellOfString(Random& random) {
  std::string value;
  for (std::uint64_t i = 2 + random.Below(6); i > 0; --i) {
    const std::string part(1 + random.Below(100), static_cast<char>('a' + random.Below(26)));
    if (random.Chance(1, 3)) {
      value += part;
      steps_.push_back({{"APPEND", part}, Count(value.size())});
    } else {
      const std::size_t offset = random.Below(90'000);
      value.resize(std::max(value.size(), offset + part.size()));
      value.replace(offset, part.size(), part);
      steps_.push_back({{"SETRANGE", fmt::to_string(offset), part}, Count(value.size())});
    }
    const std::size_t from = random.Below(value.size());
    steps_.push_back({{"GETRANGE", fmt::to_string(from), fmt::to_string(from + 199)},
                      Reply::Bulk(value.substr(from, 200))});
  }
  steps_.push_back({{"DEL"}, Reply::Integer(1)});
}

void Probe::TellOfList(Random& random) {
  std::deque<std::string> list;
  for (std::uint64_t i = 6 + random.Below(20); i > 0; --i) {
    const std::string element(1 + random.Below(500), static_cast<char>('a' + random.Below(26)));
    if (random.Chance(1, 3) && !list.empty()) {
      steps_.push_back({{"LPOP"}, Reply::Bulk(list.front())});
      list.pop_front();
    } else if (random.Chance(1, 2)) {
      list.push_front(element);
      steps_.push_back({{"LPUSH", element}, Count(list.size())});
    } else {
      list.push_back(element);
      steps_.push_back({{"RPUSH", element}, Count(list.size())});
    }
  }
  steps_.push_back({{"LRANGE", "0", "-1"}, Texts(list)});
  steps_.push_back({{"DEL"}, Count(list.empty() ? 0 : 1)});
}

void Probe::TellOfSet(Random& random) {
  std::set<std::uint64_t> members;
  for (std::uint64_t i = 6 + random.Below(20); i > 0; --i) {
    const std::uint64_t member = random.Below(12);
    if (random.Chance(1, 3)) {
      steps_.push_back({{"SREM", fmt::to_string(member)}, Count(members.erase(member))});
    } else {
      const bool is_new = members.insert(member).second;
      steps_.push_back({{"SADD", fmt::to_string(member)}, Count(is_new ? 1 : 0)});
    }
  }
  const std::uint64_t asked = random.Below(12);
  steps_.push_back({{"SISMEMBER", fmt::to_string(asked)}, Count(members.count(asked))});
  steps_.push_back({{"SCARD"}, Count(members.size())});
  steps_.push_back({{"DEL"}, Count(members.empty() ? 0 : 1)});
}

void Probe::TellOfStream(Random& random) {
  const std::uint64_t length = 3 + random.Below(12);
  for (std::uint64_t i = 1; i <= length; ++i) {
    const std::string id = fmt::format("{}-1", i);
    steps_.push_back({{"XADD", id, "f", std::string(random.Below(300), 'v')}, Reply::Bulk(id)});
  }
  const std::uint64_t kept = 1 + random.Below(length);
  steps_.push_back({{"XGROUP", "CREATE", "KEY", "group", "0"}, Reply::Ok()});
  steps_.push_back({{"XTRIM", "MAXLEN", fmt::to_string(kept)}, Count(length - kept)});
  steps_.push_back({{"XREADGROUP", "GROUP", "group", "me", "COUNT", "1", "STREAMS", "KEY", ">"}});
  steps_.push_back({{"XACK", "group", fmt::format("{}-1", length - kept + 1)}, Reply::Integer(1)});
  steps_.push_back({{"XLEN"}, Count(kept)});
  steps_.push_back({{"DEL"}, Reply::Integer(1)});
}

constexpr char kCountingScript[] =
    "local sum = redis.call('INCRBY', KEYS[1], ARGV[1]) "
    "redis.call('HSET', KEYS[1] .. ':h', 'sum', sum) return sum";

void Probe::TellOfScript(Random& random) {
  std::uint64_t sum = 0;
  for (std::uint64_t i = 2 + random.Below(4); i > 0; --i) {
    const std::uint64_t added = 1 + random.Below(9);
    sum += added;
    steps_.push_back({{"EVAL", kCountingScript, "1", "KEY", fmt::to_string(added)}, Count(sum)});
  }
  steps_.push_back({{"EVAL", "return redis.call('HGET', KEYS[1] .. ':h', 'sum')", "1", "KEY"},
                    Reply::Bulk(fmt::to_string(sum))});
  steps_.push_back({{"DEL"}, Reply::Integer(1)});
}

void Probe::Tell(Random& random) {
  switch (random.Below(12)) {
    case 0:
      return TellOfHash(random);
    case 1:
      return TellOfSortedSet(random);
    case 2:
      return TellOfString(random);
    case 3:
      return TellOfList(random);
    case 4:
      return TellOfSet(random);
    case 5:
      return TellOfStream(random);
    case 6:
      return TellOfScript(random);
    case 7:
      return TellOfFieldExpiry(random);
    default:
      return TellOfExpiry(random);
  }
}

void Probe::NameKeys(Random& random, std::size_t client) {
  const auto new_key = [&] { return fmt::format("probe:{}:{}", client, ++probes_); };
  const bool wanders = wanders_ && steps_.front().command.front() != "EVAL";
  if (wanders && random.Chance(1, 2)) {
    steps_.back().command = {"PEXPIRE", fmt::to_string(1 + random.Below(3000))};
  }
  std::string key = new_key();
  for (Step& step : std::exchange(steps_, {})) {
    if (wanders && random.Chance(1, 8)) {
      const std::string former = std::exchange(key, new_key());
      const bool copies = random.Chance(1, 3);
      steps_.push_back({{copies ? "COPY" : "RENAME", former, key}});
      steps_.push_back({{"DEL", former}, copies ? std::nullopt : std::optional(Count(0))});
    }
    const auto place = std::ranges::find(step.command, "KEY");
    if (place == step.command.end()) {
      step.command.insert(step.command.begin() + 1, key);
    } else {
      *place = key;
    }
    if (wanders && random.Chance(1, 8)) {
      step.command.insert(step.command.begin(),
                          {"EVAL", "redis.call('INCR', KEYS[1]) return redis.call(unpack(ARGV))",
                           "1", fmt::format("steps:{}", client)});
    }
    steps_.push_back(std::move(step));
  }
}

std::vector<CommandText> Probe::NextCommands(Random& random, std::size_t client) {
  if (steps_.empty()) {
    Tell(random);
    NameKeys(random, client);
  }
  is_awaiting_reply_ = true;
  return {steps_.front().command};
}

std::optional<std::string> Probe::OnReply(const Reply& reply) {
  if (IsOfCluster(reply)) {
    GiveUp();
    return std::nullopt;
  }
  is_awaiting_reply_ = false;
  const Step step = std::move(steps_.front());
  steps_.pop_front();
  if (!step.expected || reply == *step.expected) return std::nullopt;
  return fmt::format("{} answers {}, not {}", fmt::join(step.command, " "), ToString(reply),
                     ToString(*step.expected));
}

void Probe::GiveUp() {
  steps_.clear();
  is_awaiting_reply_ = false;
}

}  // namespace seshat
