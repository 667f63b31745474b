#include "source_primaries.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <utility>

#include "import_failure.h"
#include "server_link.h"
#include "seshat/base/slot.h"

namespace seshat {
namespace {

constexpr std::string_view kAllSlots = "all";

std::vector<SourcePrimary> AskForPrimaries(const RedisEndpoint& seed) {
  ServerLink link(seed);
  const Reply info = link.Call({"INFO"});
  if (InfoField(info, "redis_mode") == "sentinel" || InfoField(info, "server_mode") == "sentinel") {
    FailImport(ErrorCode::kInvalidArgument, "{} is a Sentinel; name the primary", link.name());
  }
  if (InfoField(info, "cluster_enabled") != "1") {
    return {{seed, std::string(kAllSlots), std::vector<bool>(kSlotCount, true)}};
  }
  Reply ranges = link.Call({"CLUSTER", "SLOTS"});
  std::ranges::sort(ranges.items, {}, [](const Reply& range) { return ItemOf(range, 0).integer; });
  std::vector<SourcePrimary> primaries;
  for (const Reply& range : ranges.items) {
    RedisEndpoint endpoint = seed;
    const std::string& host = ItemOf(ItemOf(range, 2), 0).text;
    if (!host.empty() && host != "?") endpoint.address.host = host;
    endpoint.address.port = ItemOf(ItemOf(range, 2), 1).integer;
    const std::string& name = FieldOf(ItemOf(ItemOf(range, 2), 3), "hostname").text;
    if (!name.empty()) endpoint.tls_names.insert(name);
    auto primary = std::ranges::find(
        primaries, endpoint.Name(), [](const SourcePrimary& each) { return each.endpoint.Name(); });
    if (primary == primaries.end()) {
      primary = primaries.insert(primary, {endpoint, "", std::vector<bool>(kSlotCount)});
    }
    const auto first = std::clamp<std::int64_t>(ItemOf(range, 0).integer, 0, kSlotCount - 1);
    const auto last = std::clamp<std::int64_t>(ItemOf(range, 1).integer, first, kSlotCount - 1);
    primary->slots += fmt::format("{}{}-{}", primary->slots.empty() ? "" : ",", first, last);
    std::fill_n(primary->has_slot.begin() + first, last - first + 1, true);
  }
  if (primaries.empty()) {
    FailImport(ErrorCode::kUnavailable, "{}: its cluster has no slots assigned", link.name());
  }
  return primaries;
}

}  // namespace

std::vector<SourcePrimary> FindPrimaries(const std::vector<RedisEndpoint>& known) {
  for (std::size_t i = 0;; ++i) {
    try {
      return AskForPrimaries(known[i]);
    } catch (const ImportFailure& failure) {
      if (i + 1 == known.size() || !failure.IsTemporary()) throw;
    }
  }
}

void RequireSlotsAtRest(const std::vector<SourcePrimary>& primaries) {
  if (primaries[0].slots == kAllSlots) return;
  RequireSameSlots(primaries, FindPrimaries(EndpointsOf(primaries)));
  for (const SourcePrimary& primary : primaries) {
    const std::string nodes = ServerLink(primary.endpoint).Call({"CLUSTER", "NODES"}).text;
    if (nodes.contains("->-") || nodes.contains("-<-")) {
      FailImport(ErrorCode::kIo, "{} is migrating a slot; finish that, then import again",
                 primary.endpoint.Name());
    }
  }
}

void RequireSameSlots(const std::vector<SourcePrimary>& before,
                      const std::vector<SourcePrimary>& now) {
  if (!std::ranges::equal(before, now, {}, &SourcePrimary::slots, &SourcePrimary::slots)) {
    FailImport(ErrorCode::kIo, "slots have moved in the source, so the copy may be incomplete");
  }
}

std::vector<RedisEndpoint> EndpointsOf(const std::vector<SourcePrimary>& primaries) {
  std::vector<RedisEndpoint> endpoints;
  for (const SourcePrimary& primary : primaries) endpoints.push_back(primary.endpoint);
  return endpoints;
}

}  // namespace seshat
