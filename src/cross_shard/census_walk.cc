#include "seshat/cross_shard/census_walk.h"

#include <chrono>
#include <string_view>
#include <vector>

#include "seshat/base/big_endian.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

constexpr Duration kCensusRetryDelay = std::chrono::milliseconds(20);

// The slot of a CensusPage's `next` and all higher ones. Empty if it has none.
SlotSet SlotsFrom(std::string_view position) {
  if (position.size() < 2 || ReadBigEndian16(position) >= kSlotCount) return {};
  return {SlotRange{Slot(ReadBigEndian16(position)), Slot(kSlotCount - 1)}};
}

}  // namespace

Future<std::expected<v1::CensusPage, Reply>> CensusWalk::Next(v1::CensusRequest request) {
  const MonotonicTime until = calls_.Now() + calls_.env().options.leaderless_wait;
  CommandScope ahead;
  ahead.slots = next_.empty() ? remaining_ : remaining_.Intersection(SlotsFrom(next_));
  request.set_from(next_);
  while (calls_.Now() < until) {
    const std::shared_ptr<const RoutingTable> table = calls_.table();
    const GroupId shard = table->ShardOf(ahead.slots.begin()->first);
    const SlotSet slots = table->Split(ahead)[shard].slots;
    request.set_slots(slots.Encode());
    const std::string bytes = request.SerializeAsString();
    std::vector<std::string_view> call(1, kReadCensus);
    call.emplace_back(bytes);
    Reply reply = co_await calls_.Call(shard, ForwardKind::kReads, call, database_);
    if (reply.turned_away) {
      const MonotonicTime again = calls_.Now() + kCensusRetryDelay;
      co_await calls_.SleepUntil(again);
      continue;
    }
    if (reply.IsError()) co_return std::unexpected(std::move(reply));
    v1::CensusPage page;
    if (!page.ParseFromString(reply.text) ||
        (!page.next().empty() && !slots.Overlaps(SlotsFrom(page.next())))) {
      co_return std::unexpected(Unreadable("another node's answer does not decode"));
    }
    next_ = page.next();
    remaining_ = remaining_.Without(slots.Without(SlotsFrom(next_)));
    for (v1::KeySize& key : *page.mutable_keys()) key.set_shard_id(shard.value());
    co_return page;
  }
  co_return std::unexpected(Unreadable("slots are being handed over to another shard"));
}

}  // namespace seshat
