#include "seshat/apply/command_read_ahead.h"

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <span>
#include <utility>

#include "command_runs.h"
#include "seshat/apply/data_command.h"
#include "seshat/apply/executor.h"
#include "seshat/base/slot.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"

namespace seshat {
namespace {

constexpr std::size_t kWindowCommandsMin = 16;
// One command may exceed the window, up to the bounds that follow.
constexpr std::size_t kWindowKeys = 256;
constexpr std::size_t kKeysMax = 64 << 10;
constexpr std::size_t kKeyRowBytesMax = 64 << 20;
constexpr std::size_t kRehearsalsMax = 4096;

// Enough for ZADD, which descends three times from two roots.
constexpr std::size_t kRehearsedRowsMax = 12;
constexpr std::uint64_t kRehearsalBytesMax = 256 << 10;

// For a command that ends in a list of members, the arguments of each; otherwise 0.
std::size_t ArgumentsPerMember(const CommandSpec& spec) {
  static constexpr std::pair<std::string_view, std::size_t> kCommands[] = {
      {"geoadd", 3}, {"hdel", 1},       {"hmget", 1}, {"hmset", 2}, {"hset", 2},   {"sadd", 1},
      {"srem", 1},   {"smismember", 1}, {"zadd", 2},  {"zrem", 1},  {"zmscore", 1}};
  for (const auto& [name, count] : kCommands) {
    if (name == spec.full_name) return count;
  }
  return 0;
}

// Threads: owned by its user.
class RehearsalRows final : public RowSource {
 public:
  struct Ended {};

  RehearsalRows(const StateView& view, ReadTier tier, bool is_write)
      : view_(view), tier_(tier), is_write_(is_write) {}

  RowData Read(std::string_view row_key) override {
    if (++count_ > kRehearsedRowsMax) throw Ended{};
    if (is_write_ && KindOf(row_key) == RowKind::kPage) {
      const std::string digest = SiblingPageKey(row_key, 0);  // the end of the batch reads it
      RowOrThrow(digest, view_.Get(digest, tier_));
    }
    return RowOrThrow(row_key, view_.Get(row_key, tier_));
  }
  void Scan(std::string_view /*first*/, std::string_view /*end*/,
            const std::function<bool(std::string_view, std::string_view)>& /*visit*/) override {
    throw Ended{};
  }

 private:
  const StateView& view_;
  const ReadTier tier_;
  const bool is_write_;
  std::size_t count_ = 0;
};

}  // namespace

CommandRows::CommandRows(const StateStore& store, const CommandTable& table, ShardOf shard_of)
    : store_(store), table_(table), shard_of_(std::move(shard_of)) {}

CommandRows::CommandRows(const StateStore& store, const CommandTable& table, GroupId group)
    : CommandRows(store, table, [group](Slot /*slot*/) { return group; }) {}

const CommandRows::Replica& CommandRows::ReplicaOf(std::string_view key) {
  const auto [entry, is_new] = replicas_.try_emplace(shard_of_(SlotOf(key)));
  Replica& replica = entry->second;
  if (!is_new) return replica;
  Result<std::unique_ptr<StateView>> view = store_.View(entry->first);
  if (!view) return replica;
  if (Result<AppliedState> applied = ReadAppliedState(**view)) {
    replica = {.id = entry->first, .view = *std::move(view), .applied = *std::move(applied)};
  }
  return replica;
}

void CommandRows::AddKey(const Replica& replica, int place, std::string_view key) {
  if (replica.view == nullptr || keys_.size() == kKeysMax || key.size() > kSmallRowBytesMax) return;
  keys_.push_back({.replica = &replica, .place = place, .key = key});
}

void CommandRows::Add(int database, const CommandSpec& spec, Arguments arguments) {
  if (spec.run == ReadTransaction && arguments.size() == 2) return Add(arguments[1]);
  const std::size_t first_key = keys_.size();
  for (const std::string_view key : KeysOf(spec, arguments)) {
    const Replica& replica = ReplicaOf(key);
    AddKey(replica, replica.applied.places.PlaceOf(database), key);
  }
  if (keys_.size() == first_key || spec.run == nullptr || arguments.size() > kKeysMax) return;
  commands_.push_back({.database = database,
                       .spec = &spec,
                       .arguments = {arguments.begin(), arguments.end()},
                       .first_key = first_key,
                       .key_count = keys_.size() - first_key});
}

void CommandRows::Add(std::string_view encoded) {
  DataCommand command;
  if (!DecodeDataCommand(encoded, command)) return;
  if (command.kind == DataCommand::Kind::kClient) {
    const auto spec = table_.Resolve(command.arguments);
    if (spec) Add(command.database, **spec, command.arguments);
  }
  for (const ExpiringKey& key : command.expiring_keys) {
    AddKey(ReplicaOf(key.key), key.place, key.key);
  }
  for (const std::string_view part : command.commands) Add(part);
  for (const FinishedRun& run : command.runs) {
    for (const std::string_view write : run.writes) Add(write);
  }
}

bool CommandRows::IsFull() const {
  return keys_.size() >= kWindowKeys;
}

bool CommandRows::Load() {
  std::atomic<std::size_t> bytes = 0;
  const bool lacked_keys = LoadInParallel(store_, keys_.size(), [&](std::size_t i, ReadTier tier) {
    if (bytes > kKeyRowBytesMax) return true;
    KeyRow& key = keys_[i];
    // Not from the view, which would take a snapshot of the files.
    const Result<Lookup> row = store_.Get(
        key.replica->id, RowKeyBuffer().OfRoot(RowKind::kValue, key.place, key.key), tier);
    if (!row) return true;
    bytes += row->value.size();
    const ValueHead head = HasSoundHead(row->value) ? ReadHead(row->value) : ValueHead();
    key.has_other_rows = head.tree != 0 || head.has_members;
    return row->outcome != Lookup::Outcome::kWouldBlock;
  });
  const std::vector<Rehearsal> rehearsals = PlanRehearsals();
  const bool lacked_pages =
      LoadInParallel(store_, rehearsals.size(),
                     [&](std::size_t i, ReadTier tier) { return Rehearse(rehearsals[i], tier); });
  return lacked_keys || lacked_pages;
}

std::vector<CommandRows::Rehearsal> CommandRows::PlanRehearsals() {
  std::vector<Rehearsal> rehearsals;
  for (Rehearsal& command : commands_) {
    if (rehearsals.size() == kRehearsalsMax) break;
    const auto keys = std::span(keys_).subspan(command.first_key, command.key_count);
    if (std::ranges::none_of(keys, &KeyRow::has_other_rows)) continue;
    const std::size_t step = ArgumentsPerMember(*command.spec);
    if (step == 0) {
      rehearsals.push_back(std::move(command));
      continue;
    }
    // One for each member. They are counted from the end, because options may precede them.
    const std::vector<std::string_view> all = std::exchange(command.arguments, {});
    for (Arguments rest = Arguments(all).subspan(2 + ((all.size() - 2) % step));
         !rest.empty() && rehearsals.size() < kRehearsalsMax; rest = rest.subspan(step)) {
      std::vector<std::string_view>& arguments = rehearsals.emplace_back(command).arguments;
      for (const Arguments part : {Arguments(all).first(2), rest.first(step)}) {
        arguments.insert(arguments.end(), part.begin(), part.end());
      }
    }
  }
  return rehearsals;
}

bool CommandRows::Rehearse(const Rehearsal& rehearsal, ReadTier tier) const {
  const Replica& replica = *keys_[rehearsal.first_key].replica;
  RehearsalRows source(*replica.view, tier, rehearsal.spec->IsWrite());
  Keyspace rows(source, replica.applied);
  const DataCommand command{.database = rehearsal.database, .arguments = rehearsal.arguments};
  // Values in foreign slots may be incomplete.
  if (WhyNotRun(command, rows) == TurnedAway::kElsewhere) return true;
  try {
    rows.SetBudget(CommandBudget(kRehearsalBytesMax, kRehearsalBytesMax / 2));
    for (const std::string_view argument : command.arguments) rows.budget().Hold(argument.size());
    RunDataCommand(command, rows, {.entry_time = replica.applied.clock});
    return true;
  } catch (const NotInMemory&) {
    return false;
  } catch (...) {
    return true;  // the real run reports what is wrong
  }
}

CommandReadAhead::CommandReadAhead(const CommandTable& table, const std::size_t& position,
                                   std::size_t count, AddCommand add, CommandRows::ShardOf shard_of)
    : table_(table),
      position_(position),
      count_(count),
      add_(std::move(add)),
      shard_of_(std::move(shard_of)),
      hook_([this](const DiskWait& wait) { OnWait(wait); }) {}

void CommandReadAhead::OnWait(const DiskWait& wait) {
  // The group's own rows say nothing about its keys, and scripts read those of shard 1.
  if (position_ < loaded_end_ || wait.row_key.starts_with(kGroupRowPrefix)) return;
  CommandRows rows = shard_of_ ? CommandRows(wait.store, table_, shard_of_)
                               : CommandRows(wait.store, table_, wait.group);
  const std::size_t end = std::min(count_, position_ + window_);
  for (loaded_end_ = position_; loaded_end_ < end && !rows.IsFull(); ++loaded_end_) {
    add_(rows, loaded_end_);
  }
  // Where misses are rare, a long search for more would cost more than it saves.
  window_ = rows.Load() ? CommandRows::kCommandsMax : kWindowCommandsMin;
}

}  // namespace seshat
