#include "workload.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

namespace seshat {
namespace {

using Kind = KeyCommand::Kind;
using Condition = KeyCommand::Condition;

enum class Type : std::uint8_t { kString, kHash, kSortedSet };

// The only member that has a number in the model too. The others' scores are values like "v7"
// there: numbers that nobody saw would make the search of histories long (MayBecomeNumber).
constexpr std::string_view kCounter = "n";

// Where a key of the model lies.
struct Place {
  Type type = Type::kString;
  std::string_view key;     // of Redis
  std::string_view member;  // a field's or a member's name

  explicit Place(std::string_view name) : key(name.substr(0, name.find('.'))) {
    if (key.size() == name.size()) return;
    type = key.back() == 'h' ? Type::kHash : Type::kSortedSet;
    member = name.substr(key.size() + 1);
  }
};

std::string_view NameOf(const KeyCommand& command, Type type) {
  static constexpr std::array<std::array<std::string_view, 3>, 7> kNames{{
      {"GET", "HGET", "ZSCORE"},
      {"SET", "HSET", "ZADD"},
      {"DEL", "HDEL", "ZREM"},
      {"INCR", "HINCRBY", "ZINCRBY"},
      {"APPEND", "", ""},
      {"MGET", "HMGET", "ZMSCORE"},
      {"MSET", "HSET", "ZADD"},
  }};
  if (type == Type::kHash && command.condition == Condition::kIfAbsent) return "HSETNX";
  return kNames.at(static_cast<std::size_t>(command.kind)).at(static_cast<std::size_t>(type));
}

CommandText TextOfOne(const KeyCommand& command) {
  const Type type = Place(command.keys.front()).type;
  CommandText text{std::string(NameOf(command, type))};
  if (type != Type::kString) text.emplace_back(Place(command.keys.front()).key);
  if (type == Type::kSortedSet && command.condition == Condition::kIfAbsent) text.push_back("NX");
  for (std::size_t i = 0; i < command.keys.size(); ++i) {
    const Place place(command.keys[i]);
    text.emplace_back(type == Type::kString ? place.key : place.member);
    if (i < command.values.size()) {
      text.push_back(command.values[i]);
    } else if (type != Type::kString && command.kind == Kind::kIncr) {
      text.push_back("1");
    } else {
      continue;
    }
    if (type != Type::kSortedSet) continue;
    if (text.back().starts_with('v')) text.back().erase(0, 1);
    std::swap(text.back(), text[text.size() - 2]);  // the score comes first
  }
  if (type != Type::kString) return text;
  if (command.condition == Condition::kIfAbsent) text.push_back("NX");
  if (command.condition == Condition::kIfPresent) text.push_back("XX");
  if (command.returns_old) text.push_back("GET");
  return text;
}

Reply ReplyToOne(const KeyCommand& command, Reply reply) {
  const Type type = Place(command.keys.front()).type;
  if (type == Type::kString || reply.IsError()) return reply;
  if (command.kind == Kind::kSet || command.kind == Kind::kMSet) {
    const bool is_stored = command.condition == Condition::kAlways || reply.integer == 1;
    return is_stored ? Reply::Ok() : Reply::Null();
  }
  if (type != Type::kSortedSet) return reply;
  if (command.kind == Kind::kIncr) {
    const auto number = NumberIn(reply.text);
    return number ? Reply::Integer(*number) : reply;
  }
  if (Place(command.keys.front()).member == kCounter) return reply;
  if (reply.type == Reply::Type::kBulkString) reply.text.insert(0, 1, 'v');
  for (Reply& item : reply.items) {
    if (item.type == Reply::Type::kBulkString) item.text.insert(0, 1, 'v');
  }
  return reply;
}

// One command for each key.
std::vector<KeyCommand> SplitByKey(const KeyCommand& command) {
  std::vector<KeyCommand> parts;
  for (std::size_t i = 0; i < command.keys.size(); ++i) {
    KeyCommand part = command;
    part.keys = {command.keys[i]};
    if (i < command.values.size()) part.values = {command.values[i]};
    if (part.kind == Kind::kMGet) part.kind = Kind::kGet;
    if (part.kind == Kind::kMSet) part.kind = Kind::kSet;
    parts.push_back(std::move(part));
  }
  return parts;
}

}  // namespace

KeyCommand Workload::Next(Random& random) {
  switch (random.Below(4)) {
    case 0:
      return OfCounter(random);
    case 1:
      return OfSeveral(random);
    default:
      return OfString(random, std::string(1, static_cast<char>('u' + random.Below(4))));
  }
}

KeyCommand Workload::OfString(Random& random, std::string key) {
  KeyCommand command;
  command.keys = {std::move(key)};
  const std::uint64_t choice = random.Below(16);
  if (choice < 8) return command;  // GET
  if (choice == 8) {
    command.kind = Kind::kDel;
    return command;
  }
  command.kind = choice < 11 ? Kind::kAppend : Kind::kSet;
  command.values = {NewValue()};
  if (command.kind == Kind::kAppend) return command;
  if (choice == 14) command.condition = Condition::kIfAbsent;
  if (choice == 15) command.condition = Condition::kIfPresent;
  command.returns_old = random.Chance(1, 3);
  return command;
}

KeyCommand Workload::OfCounter(Random& random) {
  static constexpr std::array<const char*, 3> kCounters{"n", "h.n", "z.n"};
  KeyCommand command;
  command.keys = {kCounters.at(random.Below(3))};
  const std::uint64_t choice = random.Below(16);
  if (choice < 5) return command;  // GET
  if (choice == 5) {
    command.kind = Kind::kSet;
    command.values = {std::to_string(random.Below(1000))};
  } else {
    command.kind = Kind::kIncr;
  }
  return command;
}

KeyCommand Workload::OfSeveral(Random& random) {
  KeyCommand command;
  for (const char* key : {"a", "b", "h.f", "z.m"}) {
    if (random.Chance(1, 2)) command.keys.push_back(tag_ + key);
  }
  if (command.keys.empty()) command.keys = {tag_ + "a"};
  const std::uint64_t choice = random.Below(32);
  if (choice < 16) {
    command.kind = Kind::kMGet;
  } else if (choice == 16) {  // seldom: an unseen one may explain any absence
    command.kind = Kind::kDel;
  } else {
    command.kind = Kind::kMSet;
    for (std::size_t i = 0; i < command.keys.size(); ++i) command.values.push_back(NewValue());
  }
  return command;
}

bool FitsOneCommand(const KeyCommand& command) {
  const Place first(command.keys.front());
  return std::ranges::all_of(command.keys, [&](const std::string& key) {
    const Place place(key);
    return place.type == first.type && (place.type == Type::kString || place.key == first.key);
  });
}

std::vector<CommandText> TextOf(const KeyCommand& command, bool as_transaction) {
  if (!as_transaction) return {TextOfOne(command)};
  std::vector<CommandText> texts{{"MULTI"}};
  for (const KeyCommand& part : SplitByKey(command)) texts.push_back(TextOfOne(part));
  texts.push_back({"EXEC"});
  return texts;
}

Reply ToModel(const KeyCommand& command, bool as_transaction, Reply reply) {
  if (!as_transaction) return ReplyToOne(command, std::move(reply));
  const std::vector<KeyCommand> parts = SplitByKey(command);
  if (reply.type != Reply::Type::kArray || reply.items.size() != parts.size()) return reply;
  Reply sum = Reply::Integer(0);
  for (std::size_t i = 0; i < parts.size(); ++i) {
    Reply& item = reply.items[i];
    item = ReplyToOne(parts[i], std::move(item));
    if (item.IsError()) return item;
    sum.integer += item.integer;
  }
  if (command.kind == Kind::kMGet) return reply;
  if (command.kind == Kind::kDel) return sum;
  return reply.items.front();
}

}  // namespace seshat
