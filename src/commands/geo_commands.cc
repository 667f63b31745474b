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

#include "collections.h"
#include "command_groups.h"
#include "seshat/base/float80.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/types/geohash.h"
#include "seshat/types/sorted_set.h"

namespace seshat {
namespace {

Position ReadPosition(Arguments pair) {
  const Position position{ToDouble(pair[0]), ToDouble(pair[1])};
  if (position.IsOnMap()) return position;
  ThrowError(fmt::format("ERR invalid longitude,latitude pair {:f},{:f}", position.longitude,
                         position.latitude));
}

// In meters.
double ToUnit(std::string_view name) {
  return ToChoice<double>(name, {{"m", 1}, {"km", 1000}, {"ft", 0.3048}, {"mi", 1609.34}},
                          "ERR unsupported unit provided. please use M, KM, FT, MI");
}

// All replicas must get the same result from an entry. That includes its replies, which are stored.
const Trigonometry& TrigonometryOf(Transaction& txn) {
  if (!txn.may_write()) return kFastTrigonometry;
  return txn.rows().AtLevel(kFeatureLevelKeptReplies) ? kExactTrigonometry : kTrigonometryAtLevel4;
}

// Four digits behind the point.
Reply DistanceReply(double distance) {
  const long long scaled = std::llrint(distance * 10'000);
  return Reply::Bulk(fmt::format("{}.{:04}", scaled / 10'000, scaled % 10'000));
}

Reply PositionReply(const Position& position) {
  return Reply::Array({Reply::Decimal(Float80(position.longitude).ToText()),
                       Reply::Decimal(Float80(position.latitude).ToText())});
}

// --- Places by name.

Reply GeoAdd(Transaction& txn, Arguments args) {
  bool if_absent = false;
  bool if_present = false;
  bool count_changed = false;
  OptionCursor cursor(args, 2);
  cursor.TakeFlags({{"nx", &if_absent}, {"xx", &if_present}, {"ch", &count_changed}});
  const Arguments places = cursor.rest();
  if (places.empty() || places.size() % 3 != 0 || (if_absent && if_present)) ThrowSyntaxError();
  std::vector<double> scores;
  for (std::size_t i = 0; i < places.size(); i += 3) {
    scores.push_back(ToScore(ReadPosition(places.subspan(i))));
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
  if (args.size() > 5) ThrowSyntaxError();
  const double unit = args.size() == 5 ? ToUnit(args[4]) : 1;
  SortedSet set(txn, args[1]);
  const std::optional<double> from = set.Score(args[2]);
  const std::optional<double> to = set.Score(args[3]);
  if (!from || !to) return Reply::Null();
  return DistanceReply(DistanceMeters(ToPosition(*from), ToPosition(*to), TrigonometryOf(txn)) /
                       unit);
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
enum class GeoShape { kNothing, kRadius, kBox };

struct Search {
  From from = From::kNothing;
  GeoShape by = GeoShape::kNothing;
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
  if (!score) ThrowError("ERR could not decode requested zset member");
  search.area.center = ToPosition(*score);
}

void SetRadius(Search& search, Arguments args) {
  const double number = ToDouble(args[0], "ERR need numeric radius");
  if (number < 0) ThrowError("ERR radius cannot be negative");
  search.by = GeoShape::kRadius;
  search.unit = ToUnit(args[1]);
  search.area.half_width_m = search.area.half_height_m = number * search.unit;
}

void SetBox(Search& search, Arguments args) {
  const double width = ToDouble(args[0], "ERR need numeric width");
  const double height = ToDouble(args[1], "ERR need numeric height");
  if (width < 0 || height < 0) ThrowError("ERR height or width cannot be negative");
  search.by = GeoShape::kBox;
  search.unit = ToUnit(args[2]);
  search.area.is_box = true;
  search.area.half_width_m = width * search.unit / 2;
  search.area.half_height_m = height * search.unit / 2;
}

// These consume an option and its values. False: none of theirs is next.

bool TakeArea(OptionCursor& cursor, SortedSet& set, Search& search) {
  if (search.from != From::kPosition && cursor.Take("frommember", 1)) {
    SetCenter(search, set, cursor.Next());
  } else if (search.from != From::kMember && cursor.Take("fromlonlat", 2)) {
    search.from = From::kPosition;
    search.area.center = ReadPosition(cursor.Next(2));
  } else if (search.by != GeoShape::kBox && cursor.Take("byradius", 2)) {
    SetRadius(search, cursor.Next(2));
  } else if (search.by != GeoShape::kRadius && cursor.Take("bybox", 3)) {
    SetBox(search, cursor.Next(3));
  } else {
    return false;
  }
  return true;
}

bool TakeDestination(OptionCursor& cursor, Search& search) {
  const bool is_distance = cursor.Take("storedist", 1);
  if (!is_distance && !cursor.Take("store", 1)) return false;
  search.stores_distances = is_distance;
  search.destination = cursor.Next();
  return true;
}

bool TakeSearchOption(OptionCursor& cursor, Search& search) {
  if (cursor.Take("asc")) {
    search.order = Direction::kAscending;
  } else if (cursor.Take("desc")) {
    search.order = Direction::kDescending;
  } else if (cursor.Take("count", 1)) {
    search.count =
        static_cast<std::uint64_t>(AtLeast(1, cursor.NextInteger(), "ERR COUNT must be > 0"));
  } else {
    return cursor.TakeFlags({{"withdist", &search.with_distance},
                             {"withhash", &search.with_hash},
                             {"withcoord", &search.with_position},
                             {"any", &search.takes_any}});
  }
  return true;
}

void CheckOptions(const Search& search, Form form, std::string_view command) {
  if (search.destination && (search.with_distance || search.with_hash || search.with_position)) {
    ThrowError(
        fmt::format("ERR {} is not compatible with WITHDIST, WITHHASH and WITHCOORD options",
                    form == Form::kSearchStore ? "GEOSEARCHSTORE" : "STORE option in GEORADIUS"));
  }
  const bool says_all = form == Form::kRadius || form == Form::kRadiusByMember;
  if (!says_all && search.from == From::kNothing) {
    ThrowError(fmt::format("ERR exactly one of FROMMEMBER or FROMLONLAT can be specified for {}",
                           command));
  }
  if (!says_all && search.by == GeoShape::kNothing) {
    ThrowError(
        fmt::format("ERR exactly one of BYRADIUS and BYBOX can be specified for {}", command));
  }
  if (search.takes_any && search.count == 0) {
    ThrowError("ERR the ANY argument requires COUNT argument");
  }
}

Search ToSearch(Arguments args, Form form, bool may_store, SortedSet& set) {
  Search search;
  OptionCursor cursor(args, form == Form::kSearchStore ? 3 : 2);
  if (form == Form::kRadius) {
    search.area.center = ReadPosition(cursor.Next(2));
    SetRadius(search, cursor.Next(2));
  } else if (form == Form::kRadiusByMember) {
    SetCenter(search, set, cursor.Next());
    if (const Arguments radius = cursor.Next(2); set.Count() > 0) SetRadius(search, radius);
  } else if (form == Form::kSearchStore) {
    search.destination = args[1];
  }
  const bool is_search = form == Form::kSearch || form == Form::kSearchStore;
  while (!cursor.empty()) {
    if (TakeSearchOption(cursor, search)) continue;
    if (is_search ? TakeArea(cursor, set, search) : may_store && TakeDestination(cursor, search))
      continue;
    if (form != Form::kSearchStore || !cursor.Take("storedist")) ThrowSyntaxError();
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
        constexpr std::uint64_t kStepsOfExactDistance = 100;
        txn.budget().AddWork(kStepsOfExactDistance);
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
  Search search = ToSearch(args, kForm, kMayStore, set);
  search.area.math = &TrigonometryOf(txn);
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
    for (OptionCursor cursor(args, kFirstOption); !cursor.empty();) {
      if (cursor.Take(option, 1)) {
        keys.push_back(cursor.Next());
      } else {
        cursor.Skip({{"store", 1}, {"storedist", 1}});
      }
    }
  }
  return keys;
}

// Below feature level 3, the key after STORE is also read as an option.
template <std::size_t kFirstOption>
std::vector<std::string_view> RadiusKeysBeforeLevel3(Arguments args) {
  std::vector<std::string_view> keys = {args[1]};
  for (OptionCursor cursor(args, kFirstOption); !cursor.empty(); cursor.Skip()) {
    while (cursor.Take("store", 1) || cursor.Take("storedist", 1)) keys.push_back(cursor.rest()[0]);
  }
  return keys;
}

template <Form kForm, std::size_t kFirstOption>
constexpr CommandSpec RadiusRow(std::string_view name) {
  return {.full_name = name,
          .arity = -static_cast<int>(kFirstOption),
          .flags = kGrows,
          .categories = AclCategory::kGeo,
          .keys = {1, 1, 1},
          .run = GeoSearch<kForm, true>,
          .data = {.event = "georadiusstore",
                   .keys_before_level3 = RadiusKeysBeforeLevel3<kFirstOption>,
                   .only_reads = StoresNothing},
          .find_keys = FindRadiusKeys<kFirstOption>};
}

}  // namespace

std::span<const CommandSpec> GeoCommands() {
  constexpr auto kGeo = AclCategory::kGeo;

  static constexpr CommandSpec kCommands[] = {
      {"geoadd", -5, kGrows | kSimple, kGeo, {1, 1, 1}, GeoAdd, {}, {.event = "zadd"}},
      {"geodist", -4, kReads, kGeo, {1, 1, 1}, GeoDist},
      {"geohash", -2, kReads, kGeo, {1, 1, 1}, GeoHash},
      {"geopos", -2, kReads, kGeo, {1, 1, 1}, GeoPos},
      RadiusRow<Form::kRadius, 6>("georadius"),
      {"georadius_ro", -6, kReads, kGeo, {1, 1, 1}, GeoSearch<Form::kRadius>},
      RadiusRow<Form::kRadiusByMember, 5>("georadiusbymember"),
      {"georadiusbymember_ro", -5, kReads, kGeo, {1, 1, 1}, GeoSearch<Form::kRadiusByMember>},
      {"geosearch", -7, kReads, kGeo, {1, 1, 1}, GeoSearch<Form::kSearch>},
      {"geosearchstore", -8, kGrows, kGeo, {1, 2, 1}, GeoSearch<Form::kSearchStore>},
  };
  return kCommands;
}

}  // namespace seshat
