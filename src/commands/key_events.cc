#include "seshat/commands/key_events.h"

#include <algorithm>
#include <initializer_list>
#include <iterator>
#include <optional>
#include <string_view>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

// Commands whose event has another name. None: they tell of what they do by other events.
constexpr std::pair<std::string_view, std::string_view> kOtherNames[] = {
    {"bitfield", "setbit"},
    {"bitop", "set"},
    {"blpop", "lpop"},
    {"brpop", "rpop"},
    {"bzpopmax", "zpopmax"},
    {"bzpopmin", "zpopmin"},
    {"copy", "copy_to"},
    {"decr", "incrby"},
    {"decrby", "incrby"},
    {"geoadd", "zadd"},
    {"georadius", "georadiusstore"},
    {"georadiusbymember", "georadiusstore"},
    {"getset", "set"},
    {"hmset", "hset"},
    {"hsetnx", "hset"},
    {"incr", "incrby"},
    {"lpushx", "lpush"},
    {"mset", "set"},
    {"msetnx", "set"},
    {"pfmerge", "pfadd"},
    {"psetex", "set"},
    {"rpushx", "rpush"},
    {"seshat.cas", "set"},
    {"setex", "set"},
    {"setnx", "set"},
    {"sort", "sortstore"},
    {"xack", ""},
    {"xautoclaim", ""},
    {"xclaim", ""},
    {"xgroup|create", "xgroup-create"},
    {"xgroup|createconsumer", ""},
    {"xgroup|delconsumer", "xgroup-delconsumer"},
    {"xgroup|destroy", "xgroup-destroy"},
    {"xgroup|setid", "xgroup-setid"},
    {"xreadgroup", ""},
    {"zincrby", "zincr"},
};

bool IsOneOf(std::string_view name, std::initializer_list<std::string_view> names) {
  return std::ranges::find(names, name) != names.end();
}

char KindOf(const CommandSpec& spec) {
  constexpr std::pair<AclCategory, char> kKinds[] = {
      {AclCategory::kGeo, 'z'},         {AclCategory::kSortedSet, 'z'}, {AclCategory::kHash, 'h'},
      {AclCategory::kStream, 't'},      {AclCategory::kString, '$'},    {AclCategory::kBitmap, '$'},
      {AclCategory::kHyperLogLog, '$'}, {AclCategory::kList, 'l'},      {AclCategory::kSet, 's'}};
  if (spec.full_name == "sort") return 'l';
  const auto* const kind = std::ranges::find_if(
      kKinds, [&](const auto& candidate) { return Has(spec.categories, candidate.first); });
  return kind == std::end(kKinds) ? 'g' : kind->second;
}

// Whether LMPOP, ZMPOP and their blocking forms are told to begin at the lower end.
bool PopsLowEnd(std::string_view name, Arguments arguments) {
  const std::size_t count_at = name.starts_with('b') ? 2 : 1;
  const auto keys = static_cast<std::size_t>(ParseInteger(arguments[count_at]).value_or(1));
  const std::string_view word = arguments[count_at + keys + 1];
  return EqualsIgnoringCase(word, "left") || EqualsIgnoringCase(word, "min");
}

// ZADD's options end at the first score.
bool HasIncrOption(Arguments arguments) {
  for (const std::string_view word : arguments.subspan(2)) {
    const auto is = [&](std::string_view option) { return EqualsIgnoringCase(word, option); };
    if (!is("nx") && !is("xx") && !is("gt") && !is("lt") && !is("ch")) return is("incr");
  }
  return false;
}

// `is_source`: the command takes from this key what it gives to another one.
std::string_view NameOf(const CommandSpec& spec, Arguments arguments, bool is_source,
                        bool is_removed) {
  const std::string_view name = spec.full_name;
  if (IsOneOf(name, {"rename", "renamenx"})) return is_removed ? "rename_from" : "rename_to";
  if (name == "move") return is_removed ? "move_from" : "move_to";
  if (name == "smove") return is_source ? "srem" : "sadd";
  if (IsOneOf(name, {"rpoplpush", "brpoplpush"})) return is_source ? "rpop" : "lpush";
  if (IsOneOf(name, {"lmove", "blmove"})) {
    const bool is_left = EqualsIgnoringCase(arguments[is_source ? 3 : 4], "left");
    if (is_source) return is_left ? "lpop" : "rpop";
    return is_left ? "lpush" : "rpush";
  }
  if (IsOneOf(name, {"lmpop", "blmpop"})) return PopsLowEnd(name, arguments) ? "lpop" : "rpop";
  if (IsOneOf(name, {"zmpop", "bzmpop"})) {
    return PopsLowEnd(name, arguments) ? "zpopmin" : "zpopmax";
  }
  if (name == "zadd" && HasIncrOption(arguments)) return "zincr";
  const auto* const other =
      std::ranges::find(kOtherNames, name, &std::pair<std::string_view, std::string_view>::first);
  return other == std::end(kOtherNames) ? name : other->second;
}

// Whether a key can go because the command took the last element out of it.
bool TakesElements(char kind, std::string_view event) {
  return std::string_view("lshz").contains(kind) && !event.ends_with("store");
}

}  // namespace

void NameEvents(const CommandSpec& spec, Arguments arguments, std::span<KeyChange> changes) {
  const char kind = KindOf(spec);
  for (KeyChange& change : changes) {
    if (!change.events.empty() || change.is_flush) continue;
    std::vector<KeyEvent>& events = change.events;
    const bool is_removed = change.fate == KeyFate::kRemoved;
    const bool is_source = arguments.size() > 1 && change.key == arguments[1];
    const std::string_view name = NameOf(spec, arguments, is_source, is_removed);
    switch (change.fate) {
      case KeyFate::kGivenLifetime:
        events = {{'g', "expire"}};
        continue;
      case KeyFate::kMadeLasting:
        events = {{'g', "persist"}};
        continue;
      case KeyFate::kRemoved:
        if (name.ends_with("_from")) {
          events = {{'g', std::string(name)}};
        } else {
          if (TakesElements(kind, name)) events.push_back({kind, std::string(name)});
          events.push_back({'g', "del"});
        }
        continue;
      case KeyFate::kCreated:
        events.push_back({'n', "new"});
        break;
      case KeyFate::kWritten:
      case KeyFate::kExpired:
        break;
    }
    const bool is_within_one =
        IsOneOf(spec.full_name, {"lmove", "blmove", "rpoplpush", "brpoplpush"}) &&
        arguments[1] == arguments[2];
    if (is_within_one) events.push_back({kind, std::string(NameOf(spec, arguments, false, false))});
    if (!name.empty()) events.push_back({kind, std::string(name)});
    if (change.gets_lifetime && kind == '$') events.push_back({'g', "expire"});
  }
}

}  // namespace seshat
