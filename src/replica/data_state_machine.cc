#include "seshat/replica/data_state_machine.h"

#include <fmt/format.h>

#include <algorithm>
#include <new>
#include <utility>

#include "seshat/apply/command_read_ahead.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/garbage.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/entry_checks.h"
#include "seshat/replica/state_audit.h"

namespace seshat {
namespace {

// A batch is closed at the first entry's end past this many commands.
constexpr std::size_t kBatchCommandsMax = 4096;
constexpr std::size_t kDecodedAheadMax = 32;
// Reading ahead of the commit ends after this many entries whose rows were all in memory.
constexpr int kEntriesReadAheadInVain = 4;

// Shard 1 is on every node, so no other node polls its events.
std::size_t EventBytesMax(GroupId group) {
  return group == kFirstDataGroup ? 0 : 16 << 20;
}

// Entries below kFeatureLevelBounded have no budget, and cannot be refused either.
Status OutOfMemory(std::size_t held_bytes) {
  return MakeError(ErrorCode::kResourceExhausted,
                   fmt::format("out of memory: applying it takes at least {} MiB besides the "
                               "caches. Start the node with a higher memory limit",
                               (2 * held_bytes >> 20) + 1));
}

}  // namespace

DataStateMachine::DataStateMachine(StateStore& store, const DataStateMachineOptions& options)
    : store_(store),
      rows_(MakeStoreRows(store, options.group)),
      options_(options),
      info_(std::make_shared<DataGroupInfo>(options.limits, EventBytesMax(options.group))),
      on_large_command_([this] {
        if (options_.large_commands == nullptr || large_command_lock_) return;
        large_command_lock_.emplace(*options_.large_commands);
      }) {}

Result<std::unique_ptr<DataStateMachine>> DataStateMachine::Open(
    StateStore& store, const DataStateMachineOptions& options) {
  std::unique_ptr<DataStateMachine> machine(new DataStateMachine(store, options));
  SESHAT_TRY(machine->Reopen());
  return machine;
}

Status DataStateMachine::Reopen() {
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(store_, options_.group));
  SESHAT_TRY_ASSIGN(const std::unique_ptr<StateView> view, store_.View(options_.group));
  SESHAT_TRY_ASSIGN(const std::optional<UnixMillis> expiry, NextExpiry(*view, UnixMillis{0}));
  keyspace_.emplace(*rows_, applied);
  info_->hints.Reopen(applied);
  info_->changes.Reopen(applied);
  last_term_ = applied.term;
  if (const auto changed = info_->changed_rows.Load()) changed->LoseTrack();
  info_->expiries.Clear();
  info_->expiries.Lower(expiry);
  PublishCounts();
  ForgetEvents();
  return {};
}

void DataStateMachine::ForgetEvents() {
  info_->events.Reset(applied().index, applied().revision);
  if (const auto clients = info_->clients.Load().lock()) clients->OnStateReplaced();
}

Result<StateFacts> DataStateMachine::Describe(const StateView& view) const {
  SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(view));
  return StateFacts{.index = applied.index,
                    .term = applied.term,
                    .key_count = applied.KeyCount(),
                    .digest = applied.Digest()};
}

std::unique_ptr<StateAudit> DataStateMachine::NewAudit() const {
  info_->hints.ExpectSnapshot();
  info_->changes.ExpectSnapshot();
  return MakeStateAudit(AuditedRows::kData);
}

void DataStateMachine::ReadAhead(const CommittedEntry& entry) {
  CommandRows rows(store_, DataCommandTable(), options_.group);
  for (const std::string_view command : entry.commands) {
    if (rows.IsFull()) break;
    rows.Add(command);
  }
  entries_to_read_ahead_ = rows.Load() ? kEntriesReadAheadInVain : entries_to_read_ahead_ - 1;
}

Status DataStateMachine::Apply(std::vector<CommittedEntry> entries) {
  std::size_t count = 0;
  for (const CommittedEntry& entry : entries) count += entry.commands.size();
  auto entry = entries.cbegin();
  std::size_t entry_begin = 0;
  const auto add = [&](CommandRows& rows, std::size_t i) {
    for (; i - entry_begin >= entry->commands.size(); ++entry)
      entry_begin += entry->commands.size();
    rows.Add(entry->commands[i - entry_begin]);
  };
  position_ = applied().next_entry_commands;
  CommandReadAhead ahead(DataCommandTable(), position_, count, std::cref(add));
  SESHAT_TRY(ApplyEntries(entries));
  if (ahead.has_waited()) entries_to_read_ahead_ = kEntriesReadAheadInVain;
  return {};
}

Status DataStateMachine::ApplyEntries(std::span<CommittedEntry> entries) {
  keyspace_->ReportKeys(info_->reports_keys.load());
  for (std::size_t i = 0; i < entries.size(); ++i) {
    CommittedEntry& entry = entries[i];
    const bool is_resumed = applied().next_entry_commands > 0;
    Status status;
    try {
      status = ApplyEntry(entry);
      if (status) EndEntry(entry, is_resumed || i + 1 == entries.size());
    } catch (const std::bad_alloc&) {
      status = OutOfMemory(keyspace_->changed_bytes() + answer_bytes_);
    }
    if (!status) {
      large_command_lock_.reset();
      answers_.clear();
      return std::unexpected(
          std::move(status).error().WithContext(EntryName(options_.group, entry.index)));
    }
    // The events of the parts that were written before the restart are gone.
    if (is_resumed) ForgetEvents();
  }
  return {};
}

Status DataStateMachine::ApplyEntry(CommittedEntry& entry) {
  if (Status status = CheckEntry(options_.group, entry); !status) return status;
  // A restored snapshot is followed by another entry than the one it has a part of: a no-op.
  const std::size_t first = std::exchange(keyspace_->applied().next_entry_commands, 0);
  if (entry.type != EntryType::kNormal) return {};
  const bool is_new =
      applied().revision == Revision() && entry.feature_level >= kFeatureLevelKeptReplies;
  keyspace_->AdoptRules({entry.feature_level, entry.command_bytes_max});
  keyspace_->BeginEntry(entry.stamp, entry.term);
  if (is_new || applied().is_restored) {
    keyspace_->RaiseRevisionToClock(ShiftTime(applied().clock, applied().clock_offset_ms));
  }
  for (std::size_t i = first; i < entry.commands.size();) {
    SESHAT_TRY_ASSIGN(const std::size_t count, DecodeAhead(std::span(entry.commands).subspan(i)));
    for (const DataCommand& command : std::span(decoded_).first(count)) {
      if (i > first && IsBatchFull() && keyspace_->AtLevel(kFeatureLevelBounded))
        WritePart(entry, i);
      const UnixMillis time = applied().clock;  // a ClockShift raises it within an entry
      SESHAT_TRY(ApplyCommand(command,
                              entry.waiters.empty() ? nullptr : std::move(entry.waiters[i]), time));
      ++i;
      ++position_;
    }
  }
  return {};
}

Result<std::size_t> DataStateMachine::DecodeAhead(std::span<const std::string_view> commands) {
  std::size_t count = 0;
  for (; count < std::min(commands.size(), kDecodedAheadMax) && !prefetch_.IsFull(); ++count) {
    if (count == decoded_.size()) decoded_.emplace_back();
    DataCommand& command = decoded_[count];
    SESHAT_TRY(DecodeDataCommand(commands[count], command));
    if (command.kind != DataCommand::Kind::kClient) continue;
    if (const CommandSpec* const spec = DataCommandTable().Find(command.arguments[0])) {
      prefetch_.Add(*spec, command.arguments, applied().places.PlaceOf(command.database));
    }
  }
  prefetch_.Announce(store_, options_.group);
  return count;
}

Status DataStateMachine::ApplyCommand(const DataCommand& command,
                                      std::unique_ptr<ProposalWaiter> waiter, UnixMillis time) {
  const bool has_waiter = waiter != nullptr;
  // A read counts where its client waits, not on every replica.
  const ApplyOptions options{.entry_time = time,
                             .limits = options_.limits,
                             .lookups = has_waiter ? &info_->lookups : nullptr,
                             .on_large_command = &on_large_command_};
  const bool expires_keys = command.kind == DataCommand::Kind::kExpire;
  const std::uint64_t keys_before = expires_keys ? applied().KeyCount() : 0;
  SESHAT_TRY_ASSIGN(Reply reply, ApplyDataCommand(command, *keyspace_, options));
  if (expires_keys) {
    info_->keys_expired.fetch_add(keys_before - applied().KeyCount(), std::memory_order_relaxed);
  }
  if (command.kind == DataCommand::Kind::kClient && command.arguments[0] == kPinView &&
      !reply.IsError()) {
    pins_for_move_ = ParseInteger(command.arguments.back());
  }
  if (command.kind == DataCommand::Kind::kMark) {
    is_marked_ = true;
  } else {
    ++commands_in_batch_;
  }
  if (has_waiter) {
    if (applied().stage_work >= kStageWorkMax) static_cast<CommandWaiter&>(*waiter).OnShareUsed();
    answer_bytes_ += MemoryOf(reply);
    answers_.push_back({std::move(waiter), std::move(reply)});
  }
  return {};
}

void DataStateMachine::EndEntry(const CommittedEntry& entry, bool must_write) {
  last_term_ = entry.term;
  if (keyspace_->TakeFlush()) info_->flushes.Add(entry.index);
  CollectEvents(entry.index);
  must_write = must_write || is_marked_ || pins_for_move_;
  if (!must_write && commands_in_batch_ < kBatchCommandsMax && !IsBatchFull()) return;
  WriteBatch(entry.index, entry.term);
  // A batch ends with the entry: elsewhere other entries would share it.
  if (std::exchange(is_marked_, false)) {
    info_->marks.Record({.index = entry.index, .digest = applied().Digest()});
  }
}

bool DataStateMachine::IsBatchFull() const {
  return keyspace_->changed_bytes() + answer_bytes_ >= options_.batch_bytes_max;
}

// The row `applied` still names the previous entry, and says how far this one has come. The entry
// is committed, so reads and snapshots may see its first commands.
void DataStateMachine::WritePart(const CommittedEntry& entry, std::size_t commands) {
  AppliedState& state = keyspace_->applied();
  state.next_entry_commands = static_cast<std::uint32_t>(commands);
  WriteBatch(LogIndex(entry.index.value() - 1), last_term_);
  state.next_entry_commands = 0;
  state.term = entry.term;
}

void DataStateMachine::WriteBatch(LogIndex index, Term term) {
  info_->changes.BeforeWrite(*keyspace_, applied().next_entry_commands > 0 ? index.Next() : index);
  KeyspaceBatch batch = keyspace_->TakeBatch(index, term);
  keyspace_->events() = std::move(batch.events);  // of an unfinished entry: they wait for its end
  CountForCollection(batch);
  info_->hints.BeforeWrite(applied());
  const std::shared_ptr<ChangedRows> changed = info_->changed_rows.Load();
  std::vector<std::string> changed_keys;
  if (changed != nullptr) changed_keys = changed->Select(batch, *info_->changes.applied());
  const auto has_users = [](const EntryEvents& entry) { return !entry.events->users.empty(); };
  batch.writes.is_durable = options_.syncs_users && (!keyspace_->events().users.empty() ||
                                                     std::ranges::any_of(events_, has_users));
  store_.Write(options_.group, std::move(batch.writes));
  if (changed != nullptr) changed->Add(std::move(changed_keys));
  if (pins_for_move_ && applied().next_entry_commands == 0) PinView();
  if (info_->changes.applied()->holds_expiry && !applied().holds_expiry) {
    batch.earliest_expiry = UnixMillis{1};  // sweeps have found nothing during the hold
  }
  info_->hints.AfterWrite(applied());
  info_->changes.AfterWrite(applied());
  // Keys that were due while they were foreign have been passed over.
  if (std::exchange(last_move_, applied().shard.last_move) != applied().shard.last_move) {
    batch.earliest_expiry = UnixMillis{1};
    if (const auto pinned = info_->pinned.Load(); pinned != nullptr && pinned->move <= last_move_) {
      info_->pinned.Store(nullptr);
    }
  }

  // Only now: whoever scans after it was lowered must see what lowered it.
  info_->expiries.Lower(batch.earliest_expiry);
  PublishCounts();
  info_->fields_expired.fetch_add(batch.fields_expired, std::memory_order_relaxed);
  TellClients();
  info_->commands_applied.fetch_add(commands_in_batch_, std::memory_order_relaxed);
  commands_in_batch_ = 0;
  large_command_lock_.reset();
  for (Answer& answer : answers_) AnswerWaiter(*answer.waiter, std::move(answer.reply));
  answers_.clear();
  answer_bytes_ = 0;
}

void DataStateMachine::PinView() {
  const std::uint64_t move = *std::exchange(pins_for_move_, std::nullopt);
  Result<std::unique_ptr<StateView>> view = store_.View(options_.group);
  info_->pinned.Store(view ? std::make_shared<PinnedView>(move, *std::move(view)) : nullptr);
}

// By entry, because replicas end their batches at different entries.
void DataStateMachine::CollectEvents(LogIndex index) {
  ClientEvents& events = keyspace_->events();
  if (events.empty()) return;
  events_.push_back({.index = index,
                     .revision = applied().revision,
                     .events = std::make_shared<const ClientEvents>(std::exchange(events, {}))});
}

void DataStateMachine::TellClients() {
  const bool has_events = !events_.empty();
  const bool lacks_keys = commands_in_batch_ > 0 && !keyspace_->reports_keys();
  info_->events.Append(std::exchange(events_, {}), applied().index, lacks_keys);
  // Somebody began to listen while this batch was made, and may have read what was there before it.
  const bool has_news = has_events || (lacks_keys && info_->reports_keys.load());
  const bool is_new_term = std::exchange(told_term_, applied().term) != applied().term;
  if (!has_news && (!is_new_term || applied().waiting_clients == 0)) return;
  const std::shared_ptr<ClientEventListener> clients = info_->clients.Load().lock();
  if (clients == nullptr) return;
  if (has_news) clients->OnEvents();
  if (is_new_term && applied().waiting_clients > 0) clients->OnNewTerm();
}

void DataStateMachine::CountForCollection(const KeyspaceBatch& batch) {
  info_->objects_collected.fetch_add(batch.objects_collected, std::memory_order_relaxed);
  if (applied().garbage.empty()) return;
  const std::uint64_t new_trees = applied().last_tree - info_->changes.applied()->last_tree;
  info_->written_weight.fetch_add(WeightAsGarbage(batch.writes, new_trees),
                                  std::memory_order_relaxed);
}

void DataStateMachine::PublishCounts() {
  for (std::size_t i = 0; i < info_->databases.size(); ++i) {
    const int place = applied().places.PlaceOf(static_cast<int>(i));
    const DatabaseState& database = applied().At(place);
    info_->databases[i].key_count.store(database.ServedCount(), std::memory_order_relaxed);
    info_->databases[i].volatile_count.store(database.volatile_count, std::memory_order_relaxed);
    info_->databases[i].volatile_hash_count.store(database.volatile_hash_count,
                                                  std::memory_order_relaxed);
  }
  const ShardState& shard = applied().shard;
  info_->needs_upkeep.store(!shard.locks.empty() || !shard.decisions.empty() ||
                                !shard.parts.empty() || !shard.orders.empty() ||
                                shard.importing != TransactionId() || applied().HasForeignKeys(),
                            std::memory_order_relaxed);
  info_->waiting_clients.store(applied().waiting_clients, std::memory_order_relaxed);
  const std::uint64_t garbage = applied().garbage.ObjectCount();
  info_->garbage_objects.store(garbage, std::memory_order_relaxed);
  if (options_.garbage_objects != nullptr)
    options_.garbage_objects->Set(static_cast<double>(garbage));
  if (options_.key_count != nullptr) {
    options_.key_count->Set(static_cast<double>(applied().KeyCount()));
  }
}

}  // namespace seshat
