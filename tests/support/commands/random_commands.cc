#include "random_commands.h"

#include <algorithm>
#include <span>
#include <utility>

#include "command_docs.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "test_shard.h"

namespace seshat {
namespace {

const Reply* FindField(const Reply& map, std::string_view name) {
  for (std::size_t i = 0; i < map.items.size(); i += 2) {
    if (map.items[i].text == name) return &map.items[i + 1];
  }
  return nullptr;
}

std::string_view TextOf(const Reply& map, std::string_view name) {
  const Reply* const field = FindField(map, name);
  return field == nullptr ? std::string_view() : field->text;
}

bool HasFlag(const Reply& argument, std::string_view flag) {
  const Reply* const flags = FindField(argument, "flags");
  return flags != nullptr &&
         std::ranges::find(flags->items, flag, &Reply::text) != flags->items.end();
}

// What fits the arguments that are called so, and a little that does not.
struct Choices {
  std::string_view name;
  std::string_view words;
};

// A sorted set whose members mostly have one score: ranges of names need that.
constexpr std::string_view kSameScores = "sorted-set2";
// A set whose members mostly are integers: Redis stores them in another way.
constexpr std::string_view kIntegers = "set2";

constexpr std::string_view kNames = "- + - + [m1 (m3 [m5 (m7 [m77 [ m1";
constexpr std::string_view kScores = "-inf +inf (1 2 0 -1 1.5 (5 7 (-2.5 nan (";
// Of "1" and "2", and one that is too short.
constexpr std::string_view kDigests = "65cd25028f98f158 FB95A7322F5DA314 65cd";
constexpr std::string_view kPlacesOrEnds = "0 -1 1 5 -3 -inf +inf (2 - + [m2 (m6";

constexpr Choices kChoices[] = {
    {"bit", "0 1 1 0 2"},
    {"cursor", "0"},
    {"db", "1 2 0 16 x"},
    {"destination-db", "1 0 0 -1"},
    {"encoding", "u8 i8 u1 i5 u63 i64 u64 i0 x"},
    {"height", "0 10 3000 150000 9e6 -1"},
    {"json",
     R"(1 true null [] [1,[2.5,"x"],{"a":false}] {"a":[1,2],"b":{"a":"x","b":7}} "\"y\"" {)"},
    {"latitude", "0 85.05112878 -85.05112878 38.1 38.2 89 -33.9 71.5 x"},
    {"longitude", "0 180 -180 179.99 -179.99 13.4 13.5 151.2 200"},
    {"path", "$ $ $ . .a b.a $.a $.c $..a $..* $.* $[0] $..[-1,0] $..[?@>1] $["},
    {"pattern", "* *1 m? [^m]* h* \\m1 m[1-3] m1"},
    {"radius", "0 10 3000 150000 9e6 5e7 -1"},
    {"type", "string hash list set zset stream ZSET nosuch"},
    {"width", "0 500 70000 2e6 4e7 nan"},
};

// Of commands on streams. Only times that are far apart are told from each other; `newest` stands
// for an id around those of the newest entries. No stream comes near the end of a block of 100
// entries: which ones are in a block is not the same in Redis after XSETID.
constexpr Choices kStreamChoices[] = {
    {"consumer", "c1 c2 c3"},
    {"consumername", "c1 c2 c3"},
    {"count", "0 1 2 3 5 -1"},
    {"end", "+ + newest (newest -"},
    {"entries_added", "0 5 250 1050"},
    {"entries_read", "0 1 2 -1 5 -2"},
    {"group", "g1 g2"},
    {"groupname", "g1 g2"},
    {"max_deleted_entry_id", "newest 0 1"},
    {"milliseconds", "1 1 1 x -1"},
    {"min-idle-time", "0 0 0 100000000 -1"},
    {"ms", "0 200000000 -1"},
    {"start", "- - newest (newest 0 +"},
    {"threshold", "0 1 3 5 10 newest"},
    {"unix-time-milliseconds", "1 1000 -1"},
};

// The names of integers that say where something is or how many there are.
constexpr std::string_view kPlaces[] = {"count", "end",   "index", "len",
                                        "limit", "start", "stop",  "offset"};

// Whether a call gives a key a lifetime that ends while the test runs.
bool ExpiresSoon(const std::vector<std::string>& call) {
  constexpr std::int64_t kSoonMax = 50'000'000;
  for (std::size_t i = 0; i + 1 < call.size(); ++i) {
    const bool is_before_lifetime =
        EqualsIgnoringCase(call[i], "ex") || EqualsIgnoringCase(call[i], "px") ||
        (i == 1 && (call[0].ends_with("expire") || call[0].ends_with("setex")));
    const std::int64_t lifetime = ParseInteger(call[i + 1]).value_or(0);
    if (is_before_lifetime && lifetime > 0 && lifetime < kSoonMax) return true;
  }
  return false;
}

bool IsAny(std::string_view name, std::span<const std::string_view> of) {
  return std::ranges::find(of, name) != of.end();
}

}  // namespace

RandomCommands::RandomCommands(std::uint64_t seed, RandomExpiries expiries)
    : random_(seed), expiries_(expiries) {
  const auto add = [&](const CommandSpec& spec) {
    if (Has(spec.flags, CommandFlag::kBetweenNodes)) return;
    if (spec.IsWrite()) writes_.push_back(&spec);
    if (Has(spec.flags, CommandFlag::kReadOnly)) reads_.push_back(&spec);
  };
  for (const CommandSpec* spec : DataCommandTable().commands()) {
    add(*spec);
    for (const CommandSpec& sub : spec->subcommands) {
      if (Has(sub.categories, AclCategory::kStream)) add(sub);
    }
  }
}

RandomCommands::Words RandomCommands::Next(const std::vector<const CommandSpec*>& commands) {
  const CommandSpec* spec = nullptr;
  do {
    spec = commands[random_.Below(commands.size())];
  } while (spec->full_name.starts_with("flush") && !random_.Chance(1, 10));
  const Reply& description = DocsOf(spec->full_name).description;
  call_name_ = spec->full_name;
  group_ = TextOf(description, "group");
  key_count_ = call_name_.starts_with("xread") ? 1 + random_.Below(2) : 0;
  has_many_members_ = random_.Chance(1, 40);
  const std::size_t bar = std::min(call_name_.find('|'), call_name_.size());
  Words call = {std::string(call_name_.substr(0, bar))};
  if (bar < call_name_.size()) call.emplace_back(spec->Name());
  if (const Reply* arguments = FindField(description, "arguments")) AddArguments(*arguments, call);
  if (random_.Chance(1, 16)) Spoil(call);
  if (expiries_ == RandomExpiries::kFarOrPast && ExpiresSoon(call)) return Next(commands);
  return call;
}

// Options that end the call may come in any order.
void RandomCommands::AddArguments(const Reply& arguments, Words& call) {
  std::vector<const Reply*> order;
  for (const Reply& argument : arguments.items) order.push_back(&argument);
  std::size_t options = order.size();
  while (options > 0 && HasFlag(*order[options - 1], "optional")) --options;
  for (std::size_t i = options; i < order.size(); ++i) {
    std::swap(order[i], order[i + random_.Below(order.size() - i)]);
  }
  for (const Reply* argument : order) {
    if (!HasFlag(*argument, "optional") || random_.Chance(1, 3)) AddArgument(*argument, call);
  }
}

void RandomCommands::AddArgument(const Reply& argument, Words& call) {
  const std::string_view type = TextOf(argument, "type");
  const std::string token(TextOf(argument, "token"));
  const std::size_t count =
      HasFlag(argument, "multiple") ? Repetitions(TextOf(argument, "name")) : 1;
  for (std::size_t i = 0; i < count; ++i) {
    if (!token.empty() && (i == 0 || HasFlag(argument, "multiple_token"))) call.push_back(token);
    if (type != "pure-token") AddValue(argument, type, call);
  }
}

void RandomCommands::AddValue(const Reply& argument, std::string_view type, Words& call) {
  const std::string_view name = TextOf(argument, "name");
  if (type == "block") {
    for (const Reply& part : FindField(argument, "arguments")->items) {
      if (!HasFlag(part, "optional") || random_.Chance(1, 2)) AddArgument(part, call);
    }
  } else if (type == "oneof") {
    const std::vector<Reply>& parts = FindField(argument, "arguments")->items;
    // An id from a clock makes all that the others choose too low.
    const bool is_id = name == "id_or_auto" && !random_.Chance(1, 40);
    AddArgument(parts[is_id ? 1 : random_.Below(parts.size())], call);
  } else if (type == "key") {
    call.push_back(Key());
  } else if (name == "numkeys" || name == "numfields") {
    key_count_ =
        name == "numfields" && has_many_members_ ? Repetitions(name) : 1 + random_.Below(3);
    call.push_back(std::to_string(key_count_));
  } else if ((name == "score" || name == "increment") && group_ == "sorted-set" &&
             call[1] == kSameScores && !random_.Chance(1, 40)) {
    call.emplace_back("0");
  } else if (name == "member" && group_ == "set" && call[1] == kIntegers &&
             !random_.Chance(1, 40)) {
    call.push_back(Member().substr(1));
  } else {
    call.push_back(ValueFor(name, type));
  }
}

// One mistake.
void RandomCommands::Spoil(Words& call) {
  const std::size_t at = random_.Below(call.size());
  const auto place = call.begin() + static_cast<std::ptrdiff_t>(at);
  switch (random_.Below(4)) {
    case 0:
      if (at > 0) call.erase(place);
      break;
    case 1:
      call.insert(place + 1, call[random_.Below(call.size())]);
      break;
    case 2:
      if (at > 0) call[at] = random_.Chance(1, 2) ? Number() : Data();
      break;
    default:
      if (at > 0) std::swap(call[at], call.back());
      break;
  }
}

std::size_t RandomCommands::Repetitions(std::string_view name) {
  constexpr std::string_view kCounted[] = {"key", "weight", "id", "field", "data"};
  if (key_count_ > 0 && IsAny(name, kCounted)) return key_count_;
  if (has_many_members_ && name != "key") return 50 + random_.Below(300);
  return 1 + random_.Below(random_.Chance(1, 4) ? 6 : 2);
}

std::string RandomCommands::Key() {
  static constexpr std::string_view kGroups[] = {
      "string", "hash", "list", "set", "sorted-set", "hyperloglog", "geo", "stream", "json"};
  const bool has_own_keys = IsAny(group_, kGroups) && !random_.Chance(1, 12);
  const std::string_view group = has_own_keys         ? group_
                                 : group_ == "bitmap" ? "string"
                                                      : kGroups[random_.Below(std::size(kGroups))];
  return std::string(group) + std::to_string(random_.Below(3));
}

std::string RandomCommands::ValueFor(std::string_view name, std::string_view type) {
  const auto one_of = [&](std::string_view words) {
    const Words split = SplitLine(words);
    return split[random_.Below(split.size())];
  };
  if (random_.Chance(1, 50)) return Number();
  if (group_ == "stream") return StreamValue(name);
  if (name.ends_with("seconds")) {
    const std::int64_t unit_ms = name.ends_with("milliseconds") ? 1 : 1000;
    return name.starts_with("unix") ? Instant(unit_ms) : Duration(unit_ms);
  }
  if (name.ends_with("-digest")) return one_of(kDigests);
  if (type == "integer" && name == "value") return one_of("0 1 0 1 0 1 77 -1 x");
  if (name == "min" || name == "max") {
    const bool are_either = call_name_ == "zrangestore";
    return one_of(are_either ? kPlacesOrEnds : type == "double" ? kScores : kNames);
  }
  if (type == "string" && (name == "start" || name == "stop")) return one_of(kPlacesOrEnds);
  if (name.starts_with("member") || name == "field" || name == "element" || name == "pivot")
    return Member();
  if (name == "pattern" && call_name_.starts_with("sort")) {
    return one_of("# nosort * string* hash*->m1 hash*->m2 str*0 sorted-set*");
  }
  // Hardly two places are equally far from a third one: the order of such is not defined.
  if (name.ends_with("itude") && random_.Chance(7, 8)) {
    const double degrees = static_cast<double>(random_.Below(170'000'000)) / 1e6 - 85;
    return std::to_string(random_.Chance(1, 2) ? degrees : 38 + degrees / 100);
  }
  for (const Choices& choices : kChoices) {
    if (choices.name == name) return one_of(choices.words);
  }
  if (IsAny(name, kPlaces)) {
    const std::uint64_t range = random_.Chance(1, 8) ? 5000 : 12;
    return std::to_string(static_cast<std::int64_t>(random_.Below(range)) - 4);
  }
  return name == "value" ? Data() : Number();
}

std::string RandomCommands::StreamValue(std::string_view name) {
  if (name == "field") return Member();
  if (name == "value") return Data();
  if (name == "id" && call_name_ == "xadd") {
    newest_entry_ += random_.Below(3);
    return std::to_string(newest_entry_) + (random_.Chance(1, 2) ? "-*" : "-1");
  }
  std::string value = "newest";
  if (call_name_ == "xread" && random_.Chance(1, 2)) value = "00$$+"[random_.Below(5)];
  if (call_name_ == "xreadgroup" && !random_.Chance(1, 4)) value = random_.Chance(1, 4) ? "0" : ">";
  for (const Choices& choices : kStreamChoices) {
    if (choices.name != name) continue;
    const Words words = SplitLine(choices.words);
    value = words[random_.Below(words.size())];
  }
  const std::size_t at = value.find("newest");
  if (at == std::string::npos) return value;
  const std::uint64_t id = newest_entry_ - std::min(newest_entry_, random_.Below(12));
  return value.replace(at, 6, std::to_string(id) + (random_.Chance(1, 3) ? "" : "-1"));
}

std::string RandomCommands::Member() {
  return "m" + std::to_string(random_.Below(has_many_members_ ? 1000 : 8));
}

std::string RandomCommands::Data() {
  switch (random_.Below(12)) {
    case 0:
      return "";
    case 1:
      return std::string("\0\r\n\xff", 4);
    case 2:
      return std::string(random_.Below(200), 'x') + std::to_string(random_.Below(1000));
    case 3:
      return random_.Chance(1, 8) ? std::string(random_.Below(40'000), 'y') : "abcabd";
    default:
      return Number();
  }
}

std::string RandomCommands::Number() {
  static constexpr std::string_view kOdd[] = {"9223372036854775807",
                                              "-9223372036854775808",
                                              "9223372036854775808",
                                              "01",
                                              "-0",
                                              "+1",
                                              " 1",
                                              "1 ",
                                              "",
                                              "inf",
                                              "-inf",
                                              "nan",
                                              "1e3",
                                              "0x10",
                                              "1.",
                                              ".5",
                                              "3.0",
                                              "1e400",
                                              "x",
                                              "(1"};
  switch (random_.Below(8)) {
    case 0:
      return std::string(kOdd[random_.Below(std::size(kOdd))]);
    case 1:
      return std::to_string(random_.Below(10)) + "." + std::to_string(random_.Below(100));
    default:
      return std::to_string(static_cast<std::int64_t>(random_.Below(20)) - 6);
  }
}

// From now on. So far apart that a slow machine does not change which of two is later.
std::string RandomCommands::Duration(std::int64_t unit_ms) {
  static constexpr std::string_view kOdd[] = {"-1", "0", "x", "-9223372036854775808",
                                              "9223372036854775807"};
  if (random_.Chance(1, 8)) return std::string(kOdd[random_.Below(std::size(kOdd))]);
  if (expiries_ == RandomExpiries::kSoon) return std::to_string(1 + random_.Below(50));
  constexpr std::uint64_t kFarMillis = 100'000'000;
  constexpr std::uint64_t kRangeMillis = 1'000'000'000'000;
  const auto millis = static_cast<std::int64_t>(kFarMillis + random_.Below(kRangeMillis));
  return std::to_string(millis / unit_ms);
}

// Later than every instant that a Duration gives, or past.
std::string RandomCommands::Instant(std::int64_t unit_ms) {
  if (random_.Chance(1, 6)) return "1";
  if (expiries_ == RandomExpiries::kSoon) return Duration(unit_ms);
  constexpr std::uint64_t kFarSeconds = 4'000'000'000;
  const auto seconds = static_cast<std::int64_t>(kFarSeconds + random_.Below(kFarSeconds));
  return std::to_string(seconds * (1000 / unit_ms));
}

}  // namespace seshat
