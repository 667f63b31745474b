// Commands on places, which are members of sorted sets whose scores are geohashes (geohash.h).
// Source: Redis 7.0, geo.c.
#include <fmt/format.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <functional>
#include <limits>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/number_text.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/types/geohash.h"
#include "seshat/types/sorted_set.h"

namespace seshat {
namespace {

Position ReadPosition(std::string_view longitude, std::string_view latitude) {
  const Position position{ToDouble(longitude), ToDouble(latitude)};
  if (position.IsOnMap()) return position;
  throw CommandError{Reply::Error(fmt::format("ERR invalid longitude,latitude pair {:f},{:f}",
                                              position.longitude, position.latitude))};
}

// In meters.
double ToUnit(std::string_view name) {
  if (EqualsIgnoringCase(name, "m")) return 1;
  if (EqualsIgnoringCase(name, "km")) return 1000;
  if (EqualsIgnoringCase(name, "ft")) return 0.3048;
  if (EqualsIgnoringCase(name, "mi")) return 1609.34;
  throw CommandError{Reply::Error("ERR unsupported unit provided. please use M, KM, FT, MI")};
}

// Four digits behind the point.
Reply DistanceReply(double distance) {
  const long long scaled = std::llrint(distance * 10'000);
  return Reply::Bulk(fmt::format("{}.{:04}", scaled / 10'000, scaled % 10'000));
}

Reply PositionReply(const Position& position) {
  return Reply::Array({Reply::Decimal(FormatLongDouble(position.longitude)),
                       Reply::Decimal(FormatLongDouble(position.latitude))});
}

// --- Places by name.

Reply GeoAdd(Transaction& txn, Arguments args) {
  bool if_absent = false;
  bool if_present = false;
  bool count_changed = false;
  std::size_t first = 2;
  for (; first < args.size(); ++first) {
    if (EqualsIgnoringCase(args[first], "nx")) {
      if_absent = true;
    } else if (EqualsIgnoringCase(args[first], "xx")) {
      if_present = true;
    } else if (EqualsIgnoringCase(args[first], "ch")) {
      count_changed = true;
    } else {
      break;
    }
  }
  const Arguments places = args.subspan(first);
  if (places.empty() || places.size() % 3 != 0 || (if_absent && if_present)) {
    throw CommandError{SyntaxError()};
  }
  std::vector<double> scores;
  for (std::size_t i = 0; i < places.size(); i += 3) {
    scores.push_back(ToScore(ReadPosition(places[i], places[i + 1])));
  }

  SortedSet set(txn, args[1]);
  std::int64_t added = 0;
  std::int64_t updated = 0;
  for (std::size_t i = 0; i < scores.size(); ++i) {
    const std::string_view member = places[3 * i + 2];
    const std::optional<double> old = set.Score(member);
    if (old ? if_absent || *old == scores[i] : if_present) continue;
    set.Put(member, scores[i], old);
    ++(old ? updated : added);
  }
  return Reply::Integer(count_changed ? added + updated : added);
}

Reply GeoDist(Transaction& txn, Arguments args) {
  if (args.size() > 5) throw CommandError{SyntaxError()};
  const double unit = args.size() == 5 ? ToUnit(args[4]) : 1;
  SortedSet set(txn, args[1]);
  const std::optional<double> from = set.Score(args[2]);
  const std::optional<double> to = set.Score(args[3]);
  if (!from || !to) return Reply::Null();
  return DistanceReply(DistanceMeters(ToPosition(*from), ToPosition(*to)) / unit);
}

Reply GeoHash(Transaction& txn, Arguments args) {
  SortedSet set(txn, args[1]);
  std::vector<Reply> items;
  for (std::string_view member : args.subspan(2)) {
    const std::optional<double> score = set.Score(member);
    items.push_back(score ? Reply::Bulk(ToGeohashText(ToPosition(*score))) : Reply::Null());
  }
  return Reply::Array(std::move(items));
}

Reply GeoPos(Transaction& txn, Arguments args) {
  SortedSet set(txn, args[1]);
  std::vector<Reply> items;
  for (std::string_view member : args.subspan(2)) {
    const std::optional<double> score = set.Score(member);
    items.push_back(score ? PositionReply(ToPosition(*score)) : Reply::NullArray());
  }
  return Reply::Array(std::move(items));
}

// --- Searches.

// How a command says where: GEORADIUS, GEORADIUSBYMEMBER, GEOSEARCH, GEOSEARCHSTORE.
enum class Form { kRadius, kRadiusByMember, kSearch, kSearchStore };
enum class From { kNothing, kMember, kPosition };
enum class By { kNothing, kRadius, kBox };

struct Search {
  From from = From::kNothing;
  By by = By::kNothing;
  GeoArea area = {};
  double unit = 1;  // of distances that are shown or stored, in meters
  std::optional<Direction> order = {};
  std::uint64_t count = 0;  // 0: all
  bool takes_any = false;   // the first `count` that are found, not the nearest
  bool with_distance = false;
  bool with_hash = false;
  bool with_position = false;
  std::optional<std::string_view> destination = {};
  bool stores_distances = false;
};

// A key that does not exist has no places, and its commands find nothing wherever they look.
void SetCenter(Search& search, SortedSet& set, std::string_view member) {
  search.from = From::kMember;
  if (set.Count() == 0) return;
  const std::optional<double> score = set.Score(member);
  if (!score) throw CommandError{Reply::Error("ERR could not decode requested zset member")};
  search.area.center = ToPosition(*score);
}

void SetRadius(Search& search, std::string_view radius, std::string_view unit) {
  const double number = ToDouble(radius, "ERR need numeric radius");
  if (number < 0) throw CommandError{Reply::Error("ERR radius cannot be negative")};
  search.by = By::kRadius;
  search.unit = ToUnit(unit);
  search.area.half_width_m = search.area.half_height_m = number * search.unit;
}

void SetBox(Search& search, Arguments args) {
  const double width = ToDouble(args[0], "ERR need numeric width");
  const double height = ToDouble(args[1], "ERR need numeric height");
  if (width < 0 || height < 0) {
    throw CommandError{Reply::Error("ERR height or width cannot be negative")};
  }
  search.by = By::kBox;
  search.unit = ToUnit(args[2]);
  search.area.is_box = true;
  search.area.half_width_m = width * search.unit / 2;
  search.area.half_height_m = height * search.unit / 2;
}

// These read the option at args[i] with what belongs to it. False: it is none of theirs.

bool ReadArea(Arguments args, std::size_t& i, SortedSet& set, Search& search) {
  const std::size_t left = args.size() - i - 1;
  if (EqualsIgnoringCase(args[i], "frommember") && left >= 1 && search.from != From::kPosition) {
    SetCenter(search, set, args[i + 1]);
    i += 1;
  } else if (EqualsIgnoringCase(args[i], "fromlonlat") && left >= 2 &&
             search.from != From::kMember) {
    search.from = From::kPosition;
    search.area.center = ReadPosition(args[i + 1], args[i + 2]);
    i += 2;
  } else if (EqualsIgnoringCase(args[i], "byradius") && left >= 2 && search.by != By::kBox) {
    SetRadius(search, args[i + 1], args[i + 2]);
    i += 2;
  } else if (EqualsIgnoringCase(args[i], "bybox") && left >= 3 && search.by != By::kRadius) {
    SetBox(search, args.subspan(i + 1, 3));
    i += 3;
  } else {
    return false;
  }
  return true;
}

bool ReadDestination(Arguments args, std::size_t& i, Search& search) {
  const bool is_distance = EqualsIgnoringCase(args[i], "storedist");
  if ((!is_distance && !EqualsIgnoringCase(args[i], "store")) || i + 1 == args.size()) return false;
  search.stores_distances = is_distance;
  search.destination = args[++i];
  return true;
}

bool ReadOption(Arguments args, std::size_t& i, Search& search) {
  if (EqualsIgnoringCase(args[i], "withdist")) {
    search.with_distance = true;
  } else if (EqualsIgnoringCase(args[i], "withhash")) {
    search.with_hash = true;
  } else if (EqualsIgnoringCase(args[i], "withcoord")) {
    search.with_position = true;
  } else if (EqualsIgnoringCase(args[i], "any")) {
    search.takes_any = true;
  } else if (EqualsIgnoringCase(args[i], "asc")) {
    search.order = Direction::kAscending;
  } else if (EqualsIgnoringCase(args[i], "desc")) {
    search.order = Direction::kDescending;
  } else if (EqualsIgnoringCase(args[i], "count") && i + 1 < args.size()) {
    const std::int64_t count = ToInteger(args[++i]);
    if (count <= 0) throw CommandError{Reply::Error("ERR COUNT must be > 0")};
    search.count = static_cast<std::uint64_t>(count);
  } else {
    return false;
  }
  return true;
}

void CheckOptions(const Search& search, Form form, std::string_view command) {
  if (search.destination && (search.with_distance || search.with_hash || search.with_position)) {
    throw CommandError{Reply::Error(
        fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                    form == Form::kSearchStore ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"))};
  }
  const bool says_all = form == Form::kRadius || form == Form::kRadiusByMember;
  if (!says_all && search.from == From::kNothing) {
    throw CommandError{Reply::Error(fmt::format(
        "ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}", command))};
  }
  if (!says_all && search.by == By::kNothing) {
    throw CommandError{Reply::Error(
        fmt::format("ERR exactly one of BYRADIUS and BYBOX can be specified for {}", command))};
  }
  if (search.takes_any && search.count == 0) {
    throw CommandError{Reply::Error("ERR the ANY argument requires COUNT argument")};
  }
}

Search ToSearch(Arguments args, Form form, bool may_store, SortedSet& set) {
  Search search;
  std::size_t first = 2;
  if (form == Form::kRadius) {
    search.area.center = ReadPosition(args[2], args[3]);
    SetRadius(search, args[4], args[5]);
    first = 6;
  } else if (form == Form::kRadiusByMember) {
    SetCenter(search, set, args[2]);
    if (set.Count() > 0) SetRadius(search, args[3], args[4]);
    first = 5;
  } else if (form == Form::kSearchStore) {
    search.destination = args[1];
    first = 3;
  }
  const bool is_search = form == Form::kSearch || form == Form::kSearchStore;
  for (std::size_t i = first; i < args.size(); ++i) {
    if (ReadOption(args, i, search)) continue;
    if (is_search && ReadArea(args, i, set, search)) continue;
    if (!is_search && may_store && ReadDestination(args, i, search)) continue;
    if (form != Form::kSearchStore || !EqualsIgnoringCase(args[i], "storedist")) {
      throw CommandError{SyntaxError()};
    }
    search.stores_distances = true;
  }
  CheckOptions(search, form, args[0]);
  return search;
}

// A place by its rank in the set, so that the names of those that are left out are not copied.
struct Found {
  std::uint64_t rank = 0;
  double distance_m = 0;
  std::size_t place = 0;  // among those that were found
};

std::vector<Found> FindPlaces(Transaction& txn, SortedSet& set, const Search& search) {
  const std::uint64_t enough =
      search.takes_any ? search.count : std::numeric_limits<std::uint64_t>::max();
  std::vector<Found> found;
  for (const ScoreRange& cell : search.area.Cells()) {
    if (found.size() >= enough) break;
    const RankRange ranks{set.CountBelow(cell.begin, false), set.CountBelow(cell.end, false)};
    std::uint64_t rank = ranks.begin;
    set.Visit(ranks, Direction::kAscending, [&](std::string_view /*member*/, double score) {
      const std::optional<double> distance = search.area.DistanceTo(ToPosition(score));
      if (distance) {
        txn.Hold(0);
        found.push_back({rank, *distance, found.size()});
      }
      ++rank;
      return found.size() < enough;
    });
  }
  // The first of many are of use only when they are the nearest.
  const bool is_ordered = search.order.has_value() || (search.count > 0 && !search.takes_any);
  const bool is_descending = search.order == Direction::kDescending;
  if (is_ordered) {
    std::ranges::sort(found, [&](const Found& a, const Found& b) {
      if (a.distance_m != b.distance_m) return (a.distance_m < b.distance_m) != is_descending;
      return a.place < b.place;
    });
  }
  if (search.count > 0 && search.count < found.size()) found.resize(search.count);
  return found;
}

Reply ShowPlace(const Search& search, std::string_view member, double score, double distance) {
  std::vector<Reply> facts = {Reply::Bulk(std::string(member))};
  if (search.with_distance) facts.push_back(DistanceReply(distance));
  if (search.with_hash) facts.push_back(Reply::Integer(static_cast<std::int64_t>(score)));
  if (search.with_position) facts.push_back(PositionReply(ToPosition(score)));
  return facts.size() == 1 ? std::move(facts[0]) : Reply::Array(std::move(facts));
}

template <Form kForm, bool kMayStore = false>
Reply GeoSearch(Transaction& txn, Arguments args) {
  SortedSet set(txn, args[kForm == Form::kSearchStore ? 2 : 1]);
  const Search search = ToSearch(args, kForm, kMayStore, set);
  std::vector<Reply> shown;
  std::vector<ScoredMember> stored;
  const std::vector<Found> places =
      set.Count() == 0 ? std::vector<Found>() : FindPlaces(txn, set, search);
  for (const Found& place : places) {
    const double distance = place.distance_m / search.unit;
    set.Visit(
        {place.rank, place.rank + 1}, Direction::kAscending,
        [&](std::string_view member, double score) {
          if (search.destination) {
            txn.Hold(member.size());
            stored.push_back({std::string(member), search.stores_distances ? distance : score});
          } else {
            shown.push_back(ShowPlace(search, member, score, distance));
            txn.CountReply(member.size(), 1 + shown.back().items.size());
          }
          return true;
        });
  }
  if (!search.destination) return Reply::Array(std::move(shown));
  SortedSet::Store(txn, *search.destination, stored);
  return Reply::Integer(static_cast<std::int64_t>(stored.size()));
}

// The set, and what the options may store to.
template <std::size_t kFirstOption>
std::vector<std::string_view> FindRadiusKeys(Arguments args) {
  std::vector<std::string_view> keys = {args[1]};
  // In Redis's order: the keys of STORE come first.
  for (std::string_view option : {"store", "storedist"}) {
    for (std::size_t i = kFirstOption; i + 1 < args.size(); ++i) {
      if (!EqualsIgnoringCase(args[i], "store") && !EqualsIgnoringCase(args[i], "storedist")) {
        continue;
      }
      if (EqualsIgnoringCase(args[i], option)) keys.push_back(args[i + 1]);
      ++i;
    }
  }
  return keys;
}

}  // namespace

std::span<const CommandSpec> GeoCommands() {
  constexpr auto kRead = CommandFlag::kReadOnly;
  constexpr auto kAdd = CommandFlag::kWrite | CommandFlag::kDenyOom;
  constexpr auto kGeo = AclCategory::kGeo;

  static constexpr CommandSpec kCommands[] = {
      {"geoadd", -5, kAdd, kGeo, {1, 1, 1}, GeoAdd},
      {"geodist", -4, kRead, kGeo, {1, 1, 1}, GeoDist},
      {"geohash", -2, kRead, kGeo, {1, 1, 1}, GeoHash},
      {"geopos", -2, kRead, kGeo, {1, 1, 1}, GeoPos},
      {.full_name = "georadius",
       .arity = -6,
       .flags = kAdd,
       .categories = kGeo,
       .keys = {1, 1, 1},
       .run = GeoSearch<Form::kRadius, true>,
       .find_keys = FindRadiusKeys<6>},
      {"georadius_ro", -6, kRead, kGeo, {1, 1, 1}, GeoSearch<Form::kRadius>},
      {.full_name = "georadiusbymember",
       .arity = -5,
       .flags = kAdd,
       .categories = kGeo,
       .keys = {1, 1, 1},
       .run = GeoSearch<Form::kRadiusByMember, true>,
       .find_keys = FindRadiusKeys<5>},
      {"georadiusbymember_ro", -5, kRead, kGeo, {1, 1, 1}, GeoSearch<Form::kRadiusByMember>},
      {"geosearch", -7, kRead, kGeo, {1, 1, 1}, GeoSearch<Form::kSearch>},
      {"geosearchstore", -8, kAdd, kGeo, {1, 2, 1}, GeoSearch<Form::kSearchStore>},
  };
  return kCommands;
}

}  // namespace seshat
