#include "bundle_drills.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <ranges>
#include <string_view>
#include <utility>

#include <fmt/format.h>

#include "drill.h"
#include "key_model.h"
#include "seshat/base/size_limits.h"
#include "seshat/cluster/system_state_machine.h"

namespace seshat {
namespace {

using std::chrono::milliseconds;

// Who takes part in a drill. Its keys are new.
struct Cast {
  SimScheduler& scheduler;
  const ShardCounts& counts;
  GroupId shard_a;  // may be shard 1
  GroupId shard_b;  // is another shard
  std::string a;
  std::string a2;  // in the slot of `a`
  std::string b;
  SimNode& sender;  // leads neither these shards nor shard 1, so that traps see all of its steps
  SimNode& leader_a;
  SimNode& coordinator;
  std::vector<SimNode*> members;
};

Drill::Trap& HoldSteps(Drill& drill, v1::ShardStep::KindCase kind, GroupId shard) {
  return drill.Set(Drill::Action::kHold, [=](const Drill::Message& message) {
    return message.step.kind_case() == kind && message.shard == shard;
  });
}

Drill::Trap& HoldEntries(Drill& drill, std::string_view value) {
  return drill.Set(Drill::Action::kHold,
                   [=](const Drill::Message& message) { return message.payload.contains(value); });
}

std::vector<CommandText> Exec(CommandText one, CommandText other) {
  return {{"MULTI"}, std::move(one), std::move(other), {"EXEC"}};
}

// Only the coordinator runs a transaction that shows a revision.
std::vector<CommandText> ExecWithLocks(CommandText one, CommandText other) {
  CommandText revision = {"SESHAT.GETV", one[1]};
  return {{"MULTI"}, std::move(one), std::move(other), std::move(revision), {"EXEC"}};
}

// It is answered as soon as it is ordered.
std::vector<CommandText> SetBoth(const Cast& cast, const std::string& value) {
  return {{"MSET", cast.a, value, cast.b, value}};
}

// "1,,2" of the array 1, nil, 2.
std::string Listed(const Reply& reply) {
  if (reply.IsError()) return reply.text;
  const auto text = [](const Reply& item) {
    return item.type == Reply::Type::kInteger ? fmt::to_string(item.integer) : item.text;
  };
  return std::string(std::from_range,
                     reply.items | std::views::transform(text) | std::views::join_with(','));
}

void ExpectBoth(Drill& drill, const Cast& cast, std::string_view values, std::string_view what) {
  const std::string found = Listed(drill.Ask(cast.leader_a, {{"MGET", cast.a, cast.b}}));
  drill.Expect(found == values, fmt::format("{}: MGET gives {:.20}", what, found));
}

// --- Steps that come late.

// The shards' leaders get no answer from the node, and abort its bundle before its order arrives.
void LateOrder(Drill& drill, const Cast& cast) {
  Drill::Trap& orders = HoldSteps(drill, v1::ShardStep::kOrder, kFirstDataGroup);
  drill.Set(Drill::Action::kHold, &Drill::Message::is_question);
  const Drill::Client& write = drill.Send(cast.sender, SetBoth(cast, "1"));
  drill.Wait(cast.scheduler.Between(milliseconds(900), milliseconds(1400)));
  drill.Release(orders);
  drill.Await(write);
  ExpectBoth(drill, cast, "1,1", "an MSET whose order came late is lost");
}

// The first copy of a park arrives when its part has run, but its order is still open.
void LatePark(Drill& drill, const Cast& cast) {
  const std::vector<CommandText> increment = Exec({"INCR", cast.a}, {"INCR", cast.b});
  Drill::Trap& parks = HoldSteps(drill, v1::ShardStep::kPark, cast.shard_a);
  Drill::Trap& runs = HoldSteps(drill, v1::ShardStep::kRun, cast.shard_b);
  const Drill::Client& first = drill.Send(cast.sender, increment);
  drill.WaitFor(parks);
  drill.BreakCalls(parks);
  drill.WaitFor(runs);
  drill.Wait();
  drill.Release(parks);
  drill.Wait();
  const Drill::Client& second = drill.Send(cast.leader_a, increment);
  drill.Wait();
  drill.Release(runs);
  drill.Await(first);
  drill.Await(second);
  ExpectBoth(drill, cast, "2,2", "two transactions have incremented two keys");
}

// A shard is out of reach until both the node and the upkeep of shard 1 have given up its run.
void UnreachableShard(Drill& drill, const Cast& cast) {
  Drill::Trap& runs = drill.Set(Drill::Action::kRefuse, [&](const Drill::Message& message) {
    return message.step.has_run() && message.shard == cast.shard_b;
  });
  Drill::Trap& resolves = HoldSteps(drill, v1::ShardStep::kResolve, kFirstDataGroup);
  drill.Ask(cast.sender, SetBoth(cast, "1"));
  drill.Wait(cast.sender.leader_wait() + cast.coordinator.leader_wait() + milliseconds(1000));
  drill.Release(runs);
  drill.Release(resolves);
  ExpectBoth(drill, cast, "1,1", "an MSET is lost in a shard that was out of reach");
}

// --- Commands that meet parked keys.

// While a read waits for one part, a second part is ordered, and then its other key is written.
void ReadOfTwoKeys(Drill& drill, const Cast& cast) {
  Drill::Trap& runs = HoldSteps(drill, v1::ShardStep::kRun, cast.shard_a);
  drill.Ask(cast.sender, SetBoth(cast, "1"));
  drill.WaitFor(runs);
  const Drill::Client& read = drill.Send(cast.leader_a, {{"MGET", cast.a, cast.a2}});
  drill.Wait();
  drill.Ask(cast.sender, SetBoth(cast, "2"));
  drill.Ask(cast.leader_a, {{"SET", cast.a2, "3"}});
  drill.ReleaseOldest(runs);
  drill.Wait();
  drill.Release(runs);
  const std::string found = Listed(drill.Await(read));
  drill.Expect(found == "1," || found == "2," || found == "2,3",
               "MGET in one slot misses an earlier write: " + found);
}

// A script runs while a park is in flight, and its entry commits after that part's order.
void EarlyRound(Drill& drill, const Cast& cast) {
  const auto set_and_get = [&](const std::string& value) -> std::vector<CommandText> {
    return {{"EVAL", "redis.call('SET', KEYS[1], ARGV[1]) return redis.call('GET', KEYS[2])", "2",
             cast.a2, cast.a, value}};
  };
  drill.Ask(cast.leader_a, set_and_get("before"));  // the cluster stores the script
  Drill::Trap& round = HoldEntries(drill, "by the script");
  Drill::Trap& park = HoldEntries(drill, "by the bundle");
  const Drill::Client& write =
      drill.Send(cast.sender, {{"MSET", cast.a, "by the bundle", cast.b, "1"}});
  drill.WaitFor(park);
  const Drill::Client& script = drill.Send(cast.leader_a, set_and_get("by the script"));
  drill.Wait(milliseconds(5));
  drill.Release(park);
  drill.Await(write);
  const bool is_script_later = drill.Ask(cast.leader_a, {{"GET", cast.a2}}).text == "before";
  drill.Release(round);
  const bool has_seen_write = !drill.Await(script).IsNull();
  drill.Expect(has_seen_write || !is_script_later, "a script misses an MSET that was before it");
}

// The deadline of two keys passes when only one of their shards has run its part.
void ExpiryOfParkedKey(Drill& drill, const Cast& cast) {
  drill.Ask(cast.sender,
            Exec({"SET", cast.a, "1", "PX", "150"}, {"SET", cast.b, "1", "PX", "150"}));
  drill.Wait();
  Drill::Trap& runs = HoldSteps(drill, v1::ShardStep::kRun, cast.shard_a);
  const Drill::Client& persist =
      drill.Send(cast.sender, Exec({"PERSIST", cast.a}, {"PERSIST", cast.b}));
  drill.Wait(milliseconds(300));
  drill.Release(runs);
  const std::string found = Listed(drill.Await(persist));
  drill.Expect(found == "1,1" || found == "0,0",
               "a transaction finds only one of two keys with the same deadline");
}

// A blocked client that waited for its queue to be unparked could starve on a busy queue.
void ParkedQueue(Drill& drill, const Cast& cast) {
  const CommandText pop = cast.scheduler.random().Chance(1, 2)
                              ? CommandText{"BLPOP", cast.a, "0"}
                              : CommandText{"BLMOVE", cast.a, cast.a2, "LEFT", "LEFT", "0"};
  drill.Send(cast.sender, {pop});
  drill.Wait(milliseconds(100));
  const std::uint64_t bundles = cast.counts.bundles;
  const Reply length =
      drill.Ask(cast.sender,
                {{"INCR", cast.b}, {"RPUSH", cast.a, "job"}, {"INCR", cast.b}, {"LLEN", cast.a}});
  drill.Expect(cast.counts.bundles == bundles || length == Reply::Integer(0),
               pop.front() + " is not served while its queue is parked");
}

// BLMOVE gets its element while an ordered part has yet to push to its destination.
void ParkedDestination(Drill& drill, const Cast& cast) {
  const Drill::Client& move =
      drill.Send(cast.leader_a, {{"BLMOVE", cast.a, cast.a2, "LEFT", "RIGHT", "0"}});
  drill.Wait();
  Drill::Trap& runs = HoldSteps(drill, v1::ShardStep::kRun, cast.shard_a);
  drill.Send(cast.sender, Exec({"RPUSH", cast.a2, "1"}, {"INCR", cast.b}));
  drill.WaitFor(runs);
  if (drill.Ask(cast.leader_a, {{"GET", cast.b}}).IsNull()) return;
  drill.Ask(cast.leader_a, {{"RPUSH", cast.a, "2"}});
  drill.Release(runs);
  drill.Await(move);
  const std::string found = Listed(drill.Ask(cast.leader_a, {{"LRANGE", cast.a2, "0", "-1"}}));
  drill.Expect(found == "1,2", "BLMOVE overtakes an earlier push to its destination: " + found);
}

// --- Locks.

// Only the coordinator's own node holds orders back. Shard 1 gets another leader, which orders a
// bundle when a batch has locked one of its two shards.
void OrderDuringBatch(Drill& drill, const Cast& cast) {
  drill.Ask(cast.sender, SetBoth(cast, "1"));
  drill.Wait();
  Drill::Trap& locks = HoldSteps(drill, v1::ShardStep::kLock, cast.shard_b);
  const Drill::Client& batch =
      drill.Send(cast.coordinator, ExecWithLocks({"GETDEL", cast.a}, {"GETDEL", cast.b}));
  drill.WaitFor(locks);
  if (locks.caught == 0) return;
  cast.coordinator.driver().TransferLeadership(kNoNode, [](const Status&) {});
  drill.Wait();
  const Drill::Client& write = drill.Send(cast.sender, SetBoth(cast, "2"));
  drill.Wait();
  drill.Release(locks);
  drill.Await(write);
  const std::string found = Listed(drill.Await(batch));
  drill.Expect(found == "1,1," || found == "2,2,", "a transaction finds half of an MSET: " + found);
}

// DBSIZE locks all slots, and so waits for a part, which waits for its order.
void LockBeforeOrder(Drill& drill, const Cast& cast) {
  Drill::Trap& orders = HoldSteps(drill, v1::ShardStep::kOrder, kFirstDataGroup);
  const Drill::Client& write = drill.Send(cast.sender, SetBoth(cast, "1"));
  drill.WaitFor(orders);
  const Drill::Client& count = drill.Send(cast.coordinator, {{"DBSIZE"}});
  drill.Wait();
  drill.Release(orders);
  drill.Await(count);
  drill.Await(write);
}

// Sends `command` when an MSET has been answered, but has run in only one of its shards.
Reply AskBeforeRun(Drill& drill, const Cast& cast, CommandText command) {
  Drill::Trap& runs = HoldSteps(drill, v1::ShardStep::kRun, cast.shard_b);
  drill.Ask(cast.sender, SetBoth(cast, "1"));
  drill.Wait();
  const Drill::Client& client = drill.Send(cast.leader_a, {std::move(command)});
  drill.Wait();
  drill.Release(runs);
  return drill.Await(client);
}

void CountBeforeRun(Drill& drill, const Cast& cast) {
  const std::int64_t before = drill.Ask(cast.leader_a, {{"DBSIZE"}}).integer;
  drill.Expect(AskBeforeRun(drill, cast, {"DBSIZE"}).integer == before + 2,
               "DBSIZE misses a key of an earlier MSET");
}

void SwapBeforeRun(Drill& drill, const Cast& cast) {
  AskBeforeRun(drill, cast, {"SWAPDB", "14", "15"});
  ExpectBoth(drill, cast, ",", "SWAPDB misses a key of an earlier MSET");
}

// --- Guards. In each of these races, `a` is set to "w" while a guarded stage appends "g" to it.

// GETDEL keeps the transaction from traveling to its shards as commands.
const Drill::Client& AppendUnderGuards(Drill& drill, const Cast& cast) {
  return drill.Send(cast.sender, Exec({"APPEND", cast.a, "g"}, {"GETDEL", cast.b}));
}

void ExpectWrite(Drill& drill, const Cast& cast, const Drill::Client& guarded,
                 const Drill::Client& write, std::string_view what) {
  drill.Await(guarded);
  drill.Await(write);
  const std::string found = drill.Ask(cast.leader_a, {{"GET", cast.a}}).text;
  drill.Expect(found == "w" || found == "wg", fmt::format("guards miss {}: {}", what, found));
}

void WriteBeforeGuard(Drill& drill, const Cast& cast) {
  Drill::Trap& parks = HoldSteps(drill, v1::ShardStep::kPark, cast.shard_a);
  const Drill::Client& guarded = AppendUnderGuards(drill, cast);
  drill.WaitFor(parks);
  const Drill::Client& write = drill.Send(cast.leader_a, {{"SET", cast.a, "w"}});
  drill.Wait();
  drill.Release(parks);
  ExpectWrite(drill, cast, guarded, write, "a write since the run");
}

// The other part is ordered first, but has not run when the guard arrives.
void PartBeforeGuard(Drill& drill, const Cast& cast) {
  Drill::Trap& parks = HoldSteps(drill, v1::ShardStep::kPark, cast.shard_a);
  const Drill::Client& guarded = AppendUnderGuards(drill, cast);
  drill.WaitFor(parks);
  Drill::Trap& orders = HoldSteps(drill, v1::ShardStep::kOrder, kFirstDataGroup);
  const Drill::Client& write =
      drill.Send(cast.leader_a, {{"MSET", cast.a, "w", cast.b + "2", "w"}});
  drill.Wait();
  drill.Release(parks);
  drill.Wait();
  drill.ReleaseOldest(orders);
  drill.Wait();
  drill.Release(orders);
  ExpectWrite(drill, cast, guarded, write, "a part that was parked first");
}

// `commands` arrive when the guard is parked in one shard, and its bundle is not ordered yet.
void WriteBehindGuard(Drill& drill, const Cast& cast, std::vector<CommandText> commands,
                      std::string_view what) {
  Drill::Trap& parks = drill.Set(Drill::Action::kHold, [&](const Drill::Message& message) {
    return message.step.has_park() && message.shard == cast.shard_b &&
           message.step.id().node() == cast.sender.id().value();
  });
  const Drill::Client& guarded = AppendUnderGuards(drill, cast);
  drill.WaitFor(parks);
  drill.Wait();
  const Drill::Client& write = drill.Send(cast.leader_a, std::move(commands));
  drill.Wait();
  drill.Release(parks);
  ExpectWrite(drill, cast, guarded, write, what);
}

void PartBehindGuard(Drill& drill, const Cast& cast) {
  WriteBehindGuard(drill, cast, {{"MSET", cast.a, "w", cast.b + "2", "w"}}, "a later part");
}

void BatchBehindGuard(Drill& drill, const Cast& cast) {
  WriteBehindGuard(drill, cast, ExecWithLocks({"SET", cast.a, "w"}, {"GET", cast.b}),
                   "a batch that overtakes them");
}

// The batch has locked the key before the guard arrives, and so does not learn of it.
void LockBeforeGuard(Drill& drill, const Cast& cast) {
  Drill::Trap& park_a = HoldSteps(drill, v1::ShardStep::kPark, cast.shard_a);
  Drill::Trap& park_b = HoldSteps(drill, v1::ShardStep::kPark, cast.shard_b);
  const Drill::Client& guarded = AppendUnderGuards(drill, cast);
  drill.WaitFor(park_a);
  Drill::Trap& locks = HoldSteps(drill, v1::ShardStep::kLock, cast.shard_b);
  const Drill::Client& write =
      drill.Send(cast.coordinator, ExecWithLocks({"SET", cast.a, "w"}, {"GET", cast.b}));
  drill.Wait();
  drill.Release(park_a);
  drill.Wait();
  drill.Release(locks);
  drill.Wait();
  drill.Release(park_b);
  ExpectWrite(drill, cast, guarded, write, "a batch that had the lock");
}

// --- Limits.

void OversizedKey(Drill& drill, const Cast& cast) {
  const std::string key = cast.a + std::string(cast.sender.cluster()->limits.key_bytes_max, 'k');
  const Reply reply = drill.Ask(cast.sender, {{"MSET", cast.a, "1", cast.b, "1", key, "1"}});
  drill.Expect(reply.IsError(), "an MSET with a key over the limit succeeds");
  ExpectBoth(drill, cast, ",", "an MSET that has failed is applied");
}

void SetCommandBudget(const Cast& cast, std::uint64_t bytes) {
  SimNode& node = cast.sender;
  ClusterMember member = *node.cluster()->FindMember(node.id());
  member.command_bytes_max = bytes;
  node.service().ProposeSystemCommand(EncodeRegisterNode(member), [](const Result<Reply>&) {});
  const auto has_it = [&](SimNode* each) {
    return each->cluster()->Rules().command_bytes_max == bytes;
  };
  cast.scheduler.RunUntil([&] { return std::ranges::all_of(cast.members, has_it); },
                          cast.scheduler.now() + milliseconds(1000));
}

// One of the values of an MSET exceeds the budget of a command.
void ValueOverBudget(Drill& drill, const Cast& cast) {
  constexpr std::size_t kBudget = 16 << 10;
  SetCommandBudget(cast, kBudget);
  const Reply reply =
      drill.Ask(cast.sender, {{"MSET", cast.a, std::string(kBudget, 'v'), cast.b, "1"}});
  drill.Wait();
  SetCommandBudget(cast, kCommandBytesFloor);
  // The coordinator has the budget of the last entry of shard 1.
  drill.Ask(cast.sender, {{"MSET", cast.a2, "1", cast.b + "2", "1"}});
  const Reply count = drill.Ask(cast.sender, {{"DEL", cast.a, cast.b}});
  drill.Ask(cast.sender, {{"FLUSHDB"}});  // reads have the budget of their shard's last entry
  drill.Expect(count == Reply::Integer(reply.IsError() ? 0 : 2),
               "an MSET over its budget is applied in only one shard: " + count.text);
}

// A small pipeline computes the digest of a sparse string ten times, which is more work than one
// step of a shard may do.
void LongRun(Drill& drill, const Cast& cast) {
  constexpr std::size_t kValueBytes = 32 << 20;
  constexpr std::size_t kWrites = 10;
  const std::string other_digest(16, '0');
  drill.Ask(cast.sender, {{"SETRANGE", cast.a, fmt::to_string(kValueBytes), "v"}});
  std::vector<CommandText> pipeline;
  for (std::size_t i = 0; i < kWrites; ++i) {
    if (i % (kWrites / 2) == 0) pipeline.push_back({"INCR", cast.b});
    pipeline.push_back({"DELEX", cast.a, "IFDEQ", other_digest});
  }
  pipeline.push_back({"DEL", cast.a});
  const Drill::Trap& parks = drill.Set(Drill::Action::kCount, [&](const Drill::Message& message) {
    auto between_writes = std::views::split(message.step.park(), other_digest);
    return std::cmp_greater(std::ranges::distance(between_writes), kWrites);
  });
  const Drill::Trap& runs = drill.Set(Drill::Action::kCount, [&](const Drill::Message& message) {
    return message.step.has_run() && message.shard == cast.shard_a;
  });
  drill.Ask(cast.sender, std::move(pipeline));
  drill.Expect(parks.caught == 0 || runs.caught != 1, "one step of a shard does not pause");
}

struct DrillSpec {
  void (*run)(Drill&, const Cast&);
  std::uint64_t one_in;  // of the runs have it; those that take long are rare
};

// Keys with a TTL come after DBSIZE.
constexpr DrillSpec kDrills[] = {
    {CountBeforeRun, 1},    {SwapBeforeRun, 2},    {LockBeforeOrder, 2},   {LateOrder, 4},
    {LatePark, 2},          {UnreachableShard, 8}, {ReadOfTwoKeys, 2},     {EarlyRound, 2},
    {ExpiryOfParkedKey, 2}, {ParkedQueue, 1},      {ParkedDestination, 2}, {OversizedKey, 4},
    {ValueOverBudget, 4},   {LongRun, 24},         {WriteBeforeGuard, 4},  {PartBeforeGuard, 4},
    {PartBehindGuard, 4},   {BatchBehindGuard, 4}, {LockBeforeGuard, 4},   {OrderDuringBatch, 2},
};

std::string TagIn(const SlotSet& slots) {
  for (std::size_t tag = 0;; ++tag) {
    if (slots.Contains(SlotOf(fmt::to_string(tag)))) return fmt::format("{{{}}}", tag);
  }
}

// Nothing: the shards that it has drawn will not do.
std::optional<Cast> DrawCast(SimScheduler& scheduler, const std::vector<SimNode*>& members,
                             const ClusterState& map, const ShardCounts& counts,
                             std::size_t number) {
  const auto leader_of = [&](GroupId group) {
    const auto leader =
        std::ranges::find_if(members, [&](SimNode* node) { return node->Leads(group); });
    return leader == members.end() ? nullptr : *leader;
  };
  Random& random = scheduler.random();
  const ShardPlacement& a = map.shards[random.Below(map.shards.size())];
  const ShardPlacement& b = map.shards[random.Below(map.shards.size())];
  const std::vector leaders = {leader_of(a.group), leader_of(b.group), leader_of(kFirstDataGroup)};
  std::vector<SimNode*> senders = members;
  std::erase_if(senders, [&](SimNode* node) { return std::ranges::contains(leaders, node); });
  if (&a == &b || b.group == kFirstDataGroup || a.slots.empty() || b.slots.empty() ||
      senders.empty() || std::ranges::contains(leaders, nullptr)) {
    return std::nullopt;
  }
  return Cast{.scheduler = scheduler,
              .counts = counts,
              .shard_a = a.group,
              .shard_b = b.group,
              .a = fmt::format("drill{}a{}", number, TagIn(a.slots)),
              .a2 = fmt::format("drill{}a2{}", number, TagIn(a.slots)),
              .b = fmt::format("drill{}b{}", number, TagIn(b.slots)),
              .sender = *senders[random.Below(senders.size())],
              .leader_a = *leaders.front(),
              .coordinator = *leaders.back(),
              .members = members};
}

}  // namespace

std::optional<std::string> DrillBundles(SimScheduler& scheduler, SimNetwork& network,
                                        const std::vector<SimNode*>& nodes, const ClusterState& map,
                                        ShardCounts& counts) {
  constexpr int kDatabase = 15;  // no key there has a TTL
  constexpr std::size_t kDrawsMax = 16;
  if (map.feature_level < kFeatureLevelKeptReplies) return std::nullopt;
  std::vector<SimNode*> members;
  for (const NodeId id : map.DesiredVoters()) members.push_back(nodes[id.value() - 1]);
  for (const auto [number, spec] : std::views::enumerate(kDrills)) {
    if (!scheduler.random().Chance(1, spec.one_in)) continue;
    for (std::size_t draws = 0; draws < kDrawsMax && !scheduler.is_halted(); ++draws) {
      const std::optional<Cast> cast =
          DrawCast(scheduler, members, map, counts, static_cast<std::size_t>(number));
      if (!cast) continue;
      Drill drill(scheduler, network, kDatabase);
      spec.run(drill, *cast);
      if (drill.failure()) return drill.failure();
      if (drill.has_caught()) ++counts.drills;
      break;
    }
    scheduler.RunUntil(scheduler.now() + milliseconds(30));  // for the last steps of its bundles
  }
  return std::nullopt;
}

}  // namespace seshat
