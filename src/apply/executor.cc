#include "seshat/apply/executor.h"

#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <memory_resource>
#include <optional>
#include <span>
#include <utility>
#include <vector>

#include "command_runs.h"
#include "import_fence.h"
#include "replies/kept_reply.h"
#include "replies/served_replies.h"
#include "replies/sessions.h"
#include "rounds/round_reads.h"
#include "seshat/apply/atomic_exec.h"
#include "seshat/apply/cluster_password.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/pipelined_commands.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/apply/script_leases.h"
#include "seshat/apply/script_round.h"
#include "seshat/apply/user_digests.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/commands/key_events.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/keyspace/value.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

// Of the values in one reply of a log entry: it is kept until the entry's batch is written.
constexpr std::size_t kAppliedReplyBytesMax = std::size_t{512} << 20;
// What one expiry command removes of expired hash fields: in all, and of each hash at least. Part
// of the format.
constexpr std::size_t kExpiredFieldBytes = 128 << 10;
constexpr std::size_t kExpiredFieldBytesMin = 1 << 10;

void Check(const Status& scanned) {
  if (!scanned) throw StoreFailure{scanned.error()};
}

// Threads: owned by the group's applier.
class StoreRows final : public RowSource {
 public:
  StoreRows(const StateStore& store, GroupId group) : store_(store), group_(group) {}

  RowData Read(std::string_view row_key) override {
    return RowOrThrow(row_key, store_.Get(group_, row_key, ReadTier::kAnywhere));
  }
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override {
    const Result<std::unique_ptr<StateView>> view = store_.View(group_);
    if (!view) throw StoreFailure{view.error()};
    Check((*view)->Scan(first, end, visit));
  }
  void Prefetch(std::span<const std::string> row_keys) const override {
    store_.Prefetch(group_, row_keys);
  }

 private:
  const StateStore& store_;
  const GroupId group_;
};

// The rows of one read. Most reads need one row and take it from the store as it is now. Who needs
// a second one gets a view, and both rows are from there.
// Threads: owned by its user.
class ReadRows final : public RowSource {
 public:
  // The read begins anew: the first row has changed before the view was taken, or the rows may be
  // later than the read's time.
  struct Outdated {};

  // With `hints`, the rows are not later than `now`.
  explicit ReadRows(const ReadableRows& rows, const ReadHints* hints = nullptr, UnixMillis now = {})
      : rows_(rows), hints_(hints), now_(now) {}

  RowData Read(std::string_view row_key) override {
    if (rows_.view == nullptr && !first_) {
      RowData bytes = RowOrThrow(row_key, rows_.store->Get(rows_.group, row_key, rows_.tier));
      CheckClock();
      first_.emplace(row_key, bytes.view().substr(0, kVersionBytes));
      return bytes;
    }
    Pin();
    return RowOrThrow(row_key, rows_.view->Get(row_key, rows_.tier));
  }
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override {
    if (rows_.tier == ReadTier::kMemory) throw NotInMemory{};
    Pin();
    Check(rows_.view->Scan(first, end, visit));
  }
  bool MayBlock() const override { return rows_.tier != ReadTier::kMemory; }

 private:
  void CheckClock() const {
    if (hints_ != nullptr && hints_->clock() > now_) throw Outdated{};
  }

  void Pin() {
    if (rows_.view != nullptr) return;
    Result<std::unique_ptr<StateView>> view = rows_.store->View(rows_.group);
    if (!view) throw StoreFailure{std::move(view).error()};
    owned_view_ = *std::move(view);
    rows_.view = owned_view_.get();
    CheckClock();
    if (!first_) return;
    const RowData now = RowOrThrow(first_->first, rows_.view->Get(first_->first, rows_.tier));
    if (now.view().substr(0, kVersionBytes) != first_->second) {
      throw Outdated{};
    }
  }

  // Of a value: type and revision, which every change renews. To keep all of it would cost a copy.
  static constexpr std::size_t kVersionBytes = 9;

  ReadableRows rows_;
  const ReadHints* const hints_;
  const UnixMillis now_;
  std::unique_ptr<StateView> owned_view_;
  std::optional<std::pair<std::string_view, std::string>> first_;  // key and version
};

// For the rows of one read. Most reads need nothing else from the allocator but the value. Unlike
// a monotonic resource it frees what a long read evicts.
// Threads: owned by its user.
class ReadMemory final : public std::pmr::memory_resource {
 private:
  void* do_allocate(std::size_t bytes, std::size_t alignment) override {
    const std::size_t begin = (used_ + alignment - 1) & ~(alignment - 1);
    if (begin + bytes >= buffer_.size()) return ::operator new(bytes);
    used_ = begin + bytes;
    return buffer_.data() + begin;
  }
  void do_deallocate(void* memory, std::size_t /*bytes*/, std::size_t /*alignment*/) override {
    const std::less<const void*> is_before;
    if (is_before(memory, buffer_.data()) || is_before(&buffer_.back(), memory)) {
      ::operator delete(memory);
    }
  }
  bool do_is_equal(const memory_resource& other) const noexcept override { return this == &other; }

  alignas(std::max_align_t) std::array<std::byte, 1024> buffer_;
  std::size_t used_ = 0;
};

// What nodes propose themselves is bounded where it is made, and must not fail. That includes the
// writes of scripts, which the leader has run within the budget.
bool HasBudget(const DataCommand& command) {
  if (command.kind != DataCommand::Kind::kClient) {
    return command.kind == DataCommand::Kind::kTransaction;
  }
  const CommandSpec* const spec = DataCommandTable().Find(command.arguments[0]);
  return spec != nullptr && IsCommandOfClient(*spec);
}

void CountLookups(const CommandSpec& spec, const Transaction& txn, KeyLookups* lookups) {
  const bool is_counted = Has(spec.flags, CommandFlag::kReadOnly) || spec.run == ReadTransaction;
  if (lookups == nullptr || !is_counted) return;
  if (txn.hits() > 0) lookups->hits.fetch_add(txn.hits(), std::memory_order_relaxed);
  if (txn.misses() > 0) lookups->misses.fetch_add(txn.misses(), std::memory_order_relaxed);
}

// This also bounds what one entry can add to a value.
void CheckArgumentSizes(Transaction& txn, const CommandSpec& spec, Arguments arguments) {
  const bool has_payload = spec.data.payload_at != 0 && txn.rows().AtLevel(kFeatureLevelBounded);
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    if (!has_payload || i != spec.data.payload_at) txn.CheckValueSize(arguments[i]);
  }
}

// Runs a command of the table with a revision and random numbers of its own. Throws MustWait.
Reply RunSpec(const CommandSpec& spec, const DataCommand& command, Keyspace& rows,
              const ApplyOptions& options, bool has_waited = false) {
  rows.BeginCommand();
  const std::size_t first_change = rows.events().changes.size();
  Transaction txn(rows, {.database = command.database,
                         .now = options.entry_time,
                         .limits = options.limits,
                         .may_write = true,
                         .has_waited = has_waited,
                         .random_seed = options.random_seed,
                         .reply_bytes_max = kAppliedReplyBytesMax});
  const bool is_of_client = !Has(spec.flags, CommandFlag::kBetweenNodes);
  Reply reply;
  try {
    if (is_of_client) CheckArgumentSizes(txn, spec, command.arguments);
    reply = spec.run(txn, command.arguments);
  } catch (CommandError& error) {
    reply = std::move(error.reply);
  } catch (const NotYet&) {
    reply = ReplyOf(TurnedAway::kNotYet);
  }
  CountLookups(spec, txn, options.lookups);
  if (rows.reports_keys() && is_of_client) {
    NameEvents(spec, command.arguments, txn.event_names(),
               std::span(rows.events().changes).subspan(first_change));
  }
  return reply;
}

// The client's node has learned of the cluster's level before the shard's leader.
Reply BelowLevel(const CommandSpec& spec) {
  return Reply::Error(
      fmt::format("TRYAGAIN '{}' needs feature level {}, and the shard is below it; not applied",
                  spec.full_name, spec.level.value()));
}

Reply RunClientCommand(const DataCommand& command, Keyspace& rows, const ApplyOptions& options) {
  const CommandTable& table = DataCommandTable();
  const FeatureLevel level = rows.applied().feature_level;
  std::expected<const CommandSpec*, Reply> found = table.Resolve(command.arguments);
  if (found && (*found)->level > level) return BelowLevel(**found);
  if (found && (*found)->DependsOnLevel()) found = table.Resolve(command.arguments, level);
  if (!found && table.Find(command.arguments[0]) != nullptr) return found.error();
  if (!found) {
    throw StoreFailure{
        Error(ErrorCode::kFailedPrecondition,
              fmt::format("the log holds the command \"{}\", which this node does not know: it was "
                          "written by a newer Seshat",
                          PrintableKey(command.arguments[0])))};
  }
  try {
    return RunSpec(**found, command, rows, options);
  } catch (MustWait& wait) {
    if (command.origin.node == 0) return std::move(wait.if_it_cannot);
    return BeginWaiting(rows, **found, command, wait);
  }
}

// Nothing: it has to go on waiting.
std::optional<Reply> RunWaitingCommand(const DataCommand& command, Keyspace& rows,
                                       const ApplyOptions& options, std::uint64_t& reply_bytes) {
  try {
    Reply reply = RunWithinBudget(rows, rows.applied().command_bytes_max, options, [&] {
      // One entry of a stream can go to any number of clients, so their replies share a budget.
      rows.budget().Hold(reply_bytes);
      Reply served = RunBlockingCommand(command, rows, options, true);
      const std::uint64_t bytes_max = command.origin.reply_bytes_max;
      if (bytes_max != 0 && RoomOf(served) > bytes_max) {
        throw OverBudget{ReplyTooLarge(RoomOf(served), bytes_max)};
      }
      return served;
    });
    reply_bytes += MemoryOf(reply);
    return reply;
  } catch (const MustWait&) {
    return std::nullopt;
  }
}

// What the leader ran before. Null, and nothing: something has changed under it since.
Reply RunFinished(const DataCommand& finished, Keyspace& rows, ApplyOptions options) {
  if (rows.applied().revision != finished.expected_revision &&
      !AreReadsCurrent(finished, rows, options.entry_time)) {
    return Reply::Null();
  }
  options.entry_time = finished.ran_at;
  DataCommand write;
  for (const FinishedRun& run : finished.runs) {
    const std::size_t first_change = rows.events().changes.size();
    for (std::string_view bytes : run.writes) {
      DecodeOrThrow(bytes, write);
      RunDataCommand(write, rows, options);
    }
    SignChanges(rows, first_change, run.origin);
    if (run.reads_keys && rows.reports_keys()) {
      rows.events().reading_scripts.push_back(
          {{run.origin.session, run.origin.number}, {run.read_keys.begin(), run.read_keys.end()}});
    }
    ServeWaitingClients(rows, options);
    if (run.origin.session != 0) {
      KeptReplies(rows, run.origin.session).Keep(run.origin, run.reply);
    }
  }
  return Reply::Ok();
}

Reply RunTransaction(const DataCommand& transaction, Keyspace& rows, const ApplyOptions& options) {
  Transaction txn(rows, {.now = options.entry_time, .limits = options.limits, .may_write = true});
  for (const WatchedKey& watched : transaction.watched) {
    txn.SelectDatabase(watched.database);
    if (!txn.IsUnchanged(watched.key, watched.revision)) return Reply::NullArray();
  }
  std::vector<Reply> replies;
  replies.reserve(transaction.commands.size());
  std::size_t reply_bytes = 0;
  AtomicExec atomic;
  DataCommand command;
  for (std::string_view bytes : transaction.commands) {
    DecodeOrThrow(bytes, command);
    if (command.kind != DataCommand::Kind::kClient) {
      ThrowCorruption("a transaction holds no client's command");
    }
    Reply reply = RunClientCommand(command, rows, options);
    if (!atomic.Accept(command, reply)) throw OverBudget{std::move(reply)};
    if (reply_bytes > kAppliedReplyBytesMax) {
      const std::string why =
          fmt::format("ERR the replies of a transaction may have {} bytes", kAppliedReplyBytesMax);
      if (rows.budget().is_limited()) throw OverBudget{Reply::Error(why + "; not applied")};
      // An entry without a budget must still apply. No client can receive that much.
      replies.push_back(Reply::Error(why + "; this command was applied"));
      continue;
    }
    const std::size_t memory = MemoryOf(reply);
    rows.budget().Hold(memory);
    reply_bytes += memory;
    replies.push_back(std::move(reply));
  }
  return Reply::Array(std::move(replies));
}

// Removes each key that still has this expiry and this revision. Expires the due fields of a hash
// whatever its revision, so that writes cannot hold them up. Replies with the number of such keys.
Reply RunExpiry(std::span<const ExpiringKey> keys, Keyspace& rows, const ApplyOptions& options) {
  rows.BeginCommand();
  if (rows.applied().holds_expiry) return Reply::Integer(0);  // proposed before the hold
  // Looked up as of the beginning of time: only what the event names may go, and by this event.
  Transaction txn(rows, {.now = UnixMillis{0}, .limits = options.limits, .may_write = true});
  const std::size_t field_bytes_max =
      std::max(kExpiredFieldBytesMin, kExpiredFieldBytes / std::max<std::size_t>(keys.size(), 1));
  std::int64_t done = 0;
  for (const ExpiringKey& key : keys) {
    const Slot slot = SlotOf(key.key);
    if (rows.applied().shard.Check({.slots = {SlotRange{slot, slot}}})) continue;
    // Its part runs as of the time of its order.
    if (!rows.applied().shard.parts.empty() && rows.applied().shard.IsParked(MarkOf(key.key)))
      continue;
    if (!rows.applied().places.Contains(key.place)) continue;  // flushed since
    txn.SelectPlace(key.place);
    Row* const row = txn.Find(key.key);
    if (row == nullptr) continue;
    const ValueHead head = ReadHead(row->bytes);
    const bool is_meant = head.expires_at == key.expires_at && head.revision == key.revision &&
                          key.expires_at <= options.entry_time;
    const bool has_due_fields = head.HasFieldTtls() && (head.HasDueFields(options.entry_time) ||
                                                        head.fields_expired_at.value != 0);
    if (!is_meant && !has_due_fields) continue;
    if (head.IsDue(options.entry_time)) {
      txn.Expire(*row);
    } else {
      txn.ExpireFields(*row, options.entry_time, field_bytes_max);
    }
    ++done;
  }
  return Reply::Integer(done);
}

// `work` is set unless the command exceeds its budget.
Reply RunBoundedRead(const DataCommand& command, Keyspace& rows, const ApplyOptions& options,
                     std::uint64_t& work) {
  Reply reply = RunWithinBudget(rows, kAppliedReplyBytesMax, options, [&] {
    rows.SetBudget(BoundedReadBudget());
    try {
      Reply read = RunDataCommand(command, rows, options);
      rows.ChargeLastEdit();  // it may have removed an expired key
      work = rows.budget().work();
      return read;
    } catch (const OverBudget&) {
      throw OverBudget{ReplyOf(TurnedAway::kOverBound)};
    }
  });
  const KeptReplies replies(rows, command.origin.session);
  if (!replies.MayKeepBoundedRead(command.origin, reply)) return ReplyOf(TurnedAway::kOverBound);
  return replies.RefusalOf(command.origin, reply).value_or(std::move(reply));
}

// A command of a client is rolled back if it exceeds its budget, or its reply finds no room.
Reply RunAdmitted(const DataCommand& command, Keyspace& rows, const ApplyOptions& options,
                  const KeptReplies* replies, std::uint64_t& work) {
  const std::uint64_t bytes_max = HasBudget(command) ? rows.applied().command_bytes_max : 0;
  return RunWithinBudget(rows, bytes_max, options, [&] {
    Reply reply = RunDataCommand(command, rows, options);
    rows.ChargeLastEdit();
    work = bytes_max == 0 ? 0 : rows.budget().work();
    if (replies == nullptr || bytes_max == 0) return reply;
    if (std::optional<Reply> refusal = replies->RefusalOf(command.origin, reply)) {
      throw OverBudget{*std::move(refusal)};
    }
    return reply;
  });
}

// The first command of a stage always runs, and further ones until the stage has done its share.
Reply RunInStage(const DataCommand& command, Keyspace& rows, const ApplyOptions& options,
                 const KeptReplies* replies) {
  const std::uint64_t earlier_work = rows.applied().stage_work;
  if (earlier_work >= kStageWorkMax) return ReplyOf(TurnedAway::kNoRoom);
  if (const std::optional<TurnedAway> why = WhyNotRun(command, rows)) return ReplyOf(*why);
  if (!command.origin.is_bounded && IsFenced(command, rows)) return FencedReply();
  std::uint64_t work = kStageWorkMax;
  Reply reply = command.origin.is_bounded ? RunBoundedRead(command, rows, options, work)
                                          : RunAdmitted(command, rows, options, replies, work);
  if (replies != nullptr && rows.AtLevel(kFeatureLevelKeptReplies)) {
    rows.applied().stage_work = earlier_work + work;
  }
  return reply;
}

// What a client sent, which may have come before. `run` gets its session, if it has one.
template <typename Run>
Reply RunOnce(const CommandOrigin& origin, Keyspace& rows, const Run& run) {
  if (origin.session == 0) return run(nullptr);
  KeptReplies replies(rows, origin.session);
  if (std::optional<Reply> kept = replies.Find(origin.number)) return *std::move(kept);
  Reply reply = replies.IsBehindTurnedAway(origin) ? ReplyOf(TurnedAway::kBehind) : run(&replies);
  replies.Keep(origin, EncodeKept(reply, rows.applied().feature_level));
  return reply;
}

}  // namespace

std::optional<TurnedAway> WhyNotRun(const DataCommand& command, const Keyspace& rows,
                                    bool is_blocked) {
  const ShardState& shard = rows.applied().shard;
  if (shard.TakesEverything()) return std::nullopt;
  if (!rows.AtLevel(kFeatureLevelBounded)) return shard.Check(ScopeBeforeLevel3(command));
  const std::optional<TurnedAway> why = shard.Check(ScopeOf(command, DataCommandTable()));
  if (why || shard.parts.empty()) return why;
  const TouchedKeys keys(command, DataCommandTable());
  const auto is_in_the_way = [&](const ParkedPart& part) {
    return keys.Meet(part) && (!is_blocked || !keys.IsOne() || part.pieces_run > 0);
  };
  if (std::ranges::none_of(shard.parts, is_in_the_way)) return std::nullopt;
  return TurnedAway::kLocked;
}

const CommandTable& DataCommandTable() {
  static const CommandTable table([] {
    std::vector<std::span<const CommandSpec>> rows = DataCommands();
    rows.insert(rows.end(),
                {ClusterPasswordCommands(), UserDigestCommands(), KeySubcommands(), RoundCommands(),
                 ScriptLeaseCommands(), SessionCommands(), ShardCommands(), ShardReadCommands(),
                 WaitingCommands(), PipelinedCommands(), CensusCommands(), ServedReplyCommands()});
    return rows;
  }());
  return table;
}

void SignChanges(Keyspace& rows, std::size_t first, const CommandOrigin& origin) {
  for (KeyChange& change : std::span(rows.events().changes).subspan(first)) {
    if (change.session != 0) continue;
    change.session = origin.session;
    change.number = origin.number;
  }
}

RowData RowOrThrow(std::string_view row_key, Result<Lookup> row) {
  if (!row) throw StoreFailure{std::move(row).error()};
  if (row->outcome == Lookup::Outcome::kWouldBlock) throw NotInMemory{};
  if (row->outcome == Lookup::Outcome::kNotFound) return {};
  if (row->value.empty()) ThrowMalformedRow(row_key);  // only the expiry index has such rows
  return std::move(row->value);
}

void DecodeOrThrow(std::string_view bytes, DataCommand& command) {
  if (Status decoded = DecodeDataCommand(bytes, command); !decoded) {
    throw StoreFailure{std::move(decoded).error()};
  }
}

const CommandSpec& SpecOf(const DataCommand& command) {
  const auto spec = DataCommandTable().Resolve(command.arguments);
  SESHAT_CHECK(spec.has_value());
  return **spec;
}

Reply RunBlockingCommand(const DataCommand& command, Keyspace& rows, const ApplyOptions& options,
                         bool has_waited) {
  if (IsFenced(command, rows)) return FencedReply();
  return RunSpec(SpecOf(command), command, rows, options, has_waited);
}

Reply RunDataCommand(const DataCommand& command, Keyspace& rows, const ApplyOptions& options) {
  switch (command.kind) {
    case DataCommand::Kind::kClient:
      return RunClientCommand(command, rows, options);
    case DataCommand::Kind::kTransaction:
      return RunTransaction(command, rows, options);
    case DataCommand::Kind::kExpire:
      return RunExpiry(command.expiring_keys, rows, options);
    case DataCommand::Kind::kFinishedRuns:
      return RunFinished(command, rows, options);
    case DataCommand::Kind::kMark:
      return Reply::Ok();
  }
  CheckFailed(__FILE__, __LINE__, "known kind of command", "");
}

void ServeWaitingClients(Keyspace& rows, const ApplyOptions& options) {
  if (rows.applied().waiting_clients == 0) {
    rows.TakeChanges();  // of clients that have gone: a replica that was restarted knows none of
                         // them
    return;
  }
  std::uint64_t reply_bytes = 0;
  ServeWaiting(rows, [&](const DataCommand& waiting) {
    return RunWaitingCommand(waiting, rows, options, reply_bytes);
  });
}

std::unique_ptr<RowSource> MakeStoreRows(const StateStore& store, GroupId group) {
  return std::make_unique<StoreRows>(store, group);
}

Result<Reply> ApplyDataCommand(std::string_view bytes, Keyspace& rows, const ApplyOptions& options,
                               DataCommand& scratch) {
  if (Status decoded = DecodeDataCommand(bytes, scratch); !decoded) {
    return std::unexpected(std::move(decoded).error());
  }
  return ApplyDataCommand(scratch, rows, options);
}

Result<Reply> ApplyDataCommand(const DataCommand& command, Keyspace& rows,
                               const ApplyOptions& options) {
  rows.BeginLogCommand();
  if (command.origin.follows == 0) rows.applied().stage_work = 0;
  const std::size_t first_change = rows.events().changes.size();
  try {
    Reply reply = RunOnce(command.origin, rows, [&](const KeptReplies* replies) {
      return RunInStage(command, rows, options, replies);
    });
    if (command.origin.session != 0) SignChanges(rows, first_change, command.origin);
    ApplyOptions after = options;  // a ClockShift may just have raised the clock
    if (rows.AtLevel(kFeatureLevelResilient))
      after.entry_time = std::max(options.entry_time, rows.applied().clock);
    ServeWaitingClients(rows, after);
    rows.ChargeLastEdit();
    return reply;
  } catch (StoreFailure& failure) {
    return std::unexpected(std::move(failure.error));
  }
}

Reply ReadTransaction(Transaction& txn, Arguments arguments) {
  DataCommand transaction;
  DataCommand command;
  SESHAT_CHECK(DecodeDataCommand(arguments[1], transaction).has_value());  // this node encoded it
  for (const WatchedKey& watched : transaction.watched) {
    txn.SelectDatabase(watched.database);
    if (!txn.IsUnchanged(watched.key, watched.revision)) return Reply::NullArray();
  }
  std::vector<Reply> replies;
  replies.reserve(transaction.commands.size());
  for (std::string_view bytes : transaction.commands) {
    SESHAT_CHECK(DecodeDataCommand(bytes, command).has_value());
    txn.SelectDatabase(command.database);
    try {
      replies.push_back(SpecOf(command).run(txn, command.arguments));
    } catch (CommandError& error) {
      replies.push_back(std::move(error.reply));
    }
  }
  return Reply::Array(std::move(replies));
}

namespace {

// Throws NotYet until the locks and parts have ended that the read met first: they may be
// acknowledged already. Later ones are concurrent with the read, and may never leave a gap.
void AwaitEarlierHolders(const ShardState& shard, const SlotSet& slots, const TouchedKeys& keys,
                         std::vector<TransactionId>* awaited) {
  if (shard.Holds(kClockShiftId)) throw NotYet{};  // rows change under this lock
  const bool is_first = awaited == nullptr || awaited->empty();
  std::vector<TransactionId> holders;
  for (const SlotLock& lock : shard.locks) {
    if (is_first ? lock.scope.slots.Overlaps(slots) && shard.Holds(lock.holder)
                 : std::ranges::count(*awaited, lock.holder) > 0) {
      holders.push_back(lock.holder);
    }
  }
  for (const ParkedPart& part : shard.parts) {
    // A part may pause in the middle of a transaction.
    if (is_first || part.pieces_run > 0 ? keys.Meet(part)
                                        : std::ranges::contains(*awaited, part.bundle)) {
      holders.push_back(part.bundle);
    }
  }
  if (holders.empty()) return;
  if (awaited != nullptr) *awaited = std::move(holders);
  throw NotYet{};
}

// A lock turns a read of several slots away, and a part a read of several keys. Other reads wait
// instead, and take effect before the locks and parts that follow. So do reads that promise no
// single instant. Throws NotYet.
std::optional<TurnedAway> WhyNotRead(const CommandSpec& spec, Arguments arguments,
                                     const ShardState& shard, const ReadOptions& options) {
  const CommandScope scope = ScopeOf(spec, arguments);
  const std::optional<TurnedAway> why = shard.Check(scope);
  if (why == TurnedAway::kElsewhere) return why;
  if (spec.data.awaited_slots != nullptr) {
    const SlotSet slots = spec.data.awaited_slots(arguments);
    // SCAN ends at a locked slot, but goes on through parked ones.
    const TouchedKeys keys(spec.keys.first == 0 ? SlotSet::All() : slots);
    AwaitEarlierHolders(shard, slots, keys, options.awaited_locks);
    return std::nullopt;
  }
  const TouchedKeys keys = shard.parts.empty() ? TouchedKeys() : TouchedKeys(spec, arguments);
  if (!keys.IsOne() && keys.AreParkedIn(shard.parts)) return TurnedAway::kLocked;
  if (scope.slots.Count() != 1) return why;
  AwaitEarlierHolders(shard, scope.slots, keys, options.awaited_locks);
  return std::nullopt;
}

Result<ReadOutcome> RunRead(const CommandSpec& spec, Arguments arguments, RowSource& source,
                            const ReadOptions& options, bool skips_applied, ReplyBudget& budget,
                            const DatabasePlaces& places = {}) {
  ReadMemory memory;
  Keyspace keyspace(source, memory);
  keyspace.applied().feature_level = options.level;
  keyspace.applied().places = places;
  if (options.hints != nullptr) {
    keyspace.SetBudget(CommandBudget::AtLevel(options.level, options.hints->command_bytes_max()));
    keyspace.applied().clock_offset_ms = options.hints->clock_offset_ms();
  }
  if (!source.MayBlock()) keyspace.budget().KeepBrief();
  if (options.command_budget != nullptr) *options.command_budget = &keyspace.budget();
  Transaction txn(keyspace, {.database = options.database,
                             .now = options.read_time,
                             .limits = options.limits,
                             .may_write = false,
                             .random_seed = options.random_seed,
                             .reply_bytes_max = budget.bytes_max,
                             .other_reply_bytes = budget.bytes,
                             .encodings = options.encodings,
                             .changes = options.changes});
  try {
    if (!skips_applied) {
      txn.LoadApplied();
      if (const auto why = WhyNotRead(spec, arguments, keyspace.applied().shard, options)) {
        return ReadOutcome{.reply = ReplyOf(*why)};
      }
    }
    Reply reply = spec.run(txn, arguments);
    budget.bytes += txn.reply_bytes();
    CountLookups(spec, txn, options.lookups);
    return ReadOutcome{.reply = std::move(reply)};
  } catch (CommandError& error) {
    CountLookups(spec, txn, options.lookups);
    return ReadOutcome{.reply = std::move(error.reply)};
  } catch (OverBudget& over) {
    return ReadOutcome{.reply = std::move(over.reply)};
  } catch (const NotInMemory&) {
    return ReadOutcome{.kind = ReadOutcome::Kind::kWouldBlock};
  } catch (const NotYet&) {
    return ReadOutcome{.kind = ReadOutcome::Kind::kNotYet};
  } catch (const Interrupted& interrupted) {
    return ReadOutcome{.reply = ReplyOf(interrupted.why)};
  } catch (const NeedsLog&) {
    return ReadOutcome{.kind = ReadOutcome::Kind::kNeedsLog};
  } catch (MustWait& wait) {
    return ReadOutcome{.reply = std::move(wait.if_it_cannot)};
  } catch (KeyDue& due) {
    return ReadOutcome{.kind = ReadOutcome::Kind::kKeyDue,
                       .due = {.place = due.place,
                               .key = std::move(due.key),
                               .expires_at = due.expires_at,
                               .revision = due.revision}};
  } catch (StoreFailure& failure) {
    return std::unexpected(std::move(failure.error));
  }
}

// GET of a key that is absent, or a live string in one row. Setting up a Keyspace would take longer
// than the lookup. False: it is another case. Pre: `outcome` is new.
bool GetPlainString(const CommandSpec& spec, Arguments arguments, const ReadableRows& rows,
                    const ReadOptions& options, ReplyBudget& budget, ReadOutcome& outcome) {
  if (spec.full_name != "get" || rows.view != nullptr || options.hints == nullptr) return false;
  const ReadHints& hints = *options.hints;
  const std::uint64_t version = hints.version();
  if (!hints.MaySkipApplied(spec, arguments)) return false;
  Result<Lookup> row =
      rows.store->Get(rows.group,
                      RowKeyBuffer().OfRoot(RowKind::kValue,
                                            hints.places().PlaceOf(options.database), arguments[1]),
                      rows.tier);
  if (!row || hints.version() != version) return false;
  if (row->outcome == Lookup::Outcome::kWouldBlock) {
    outcome.kind = ReadOutcome::Kind::kWouldBlock;
    return true;
  }
  const bool is_found = row->outcome == Lookup::Outcome::kFound;
  if (is_found) {
    const std::string_view bytes = row->value;
    if (!HasSoundHead(bytes)) return false;
    const ValueHead head = ReadHead(bytes);
    // The row may be from an entry that is later than the read's time.
    const UnixMillis now = std::max(options.read_time, hints.clock());
    if (head.type != ValueType::kString || head.tree != 0 || head.IsDue(now)) return false;
    const std::size_t head_size = HeadSize(bytes);
    if (budget.bytes + bytes.size() - head_size > budget.bytes_max) return false;
    budget.bytes += bytes.size() - head_size;
    outcome.reply.type = Reply::Type::kBulkString;
    outcome.reply.text = std::move(row->value).Take(head_size);
  }
  if (options.lookups != nullptr) {
    (is_found ? options.lookups->hits : options.lookups->misses)
        .fetch_add(1, std::memory_order_relaxed);
  }
  return true;
}

// Nothing: it has to run on a view, and look at the row `applied`.
std::optional<Result<ReadOutcome>> ReadByHints(const CommandSpec& spec, Arguments arguments,
                                               const ReadableRows& rows, ReadOptions options,
                                               ReplyBudget& budget) {
  if (options.hints == nullptr) return std::nullopt;
  const std::uint64_t version = options.hints->version();
  if (!options.hints->MaySkipApplied(spec, arguments)) return std::nullopt;
  const ReplyBudget before = budget;
  options.read_time = std::max(options.read_time, options.hints->clock());
  try {
    ReadRows source(rows, options.hints, options.read_time);
    Result<ReadOutcome> outcome =
        RunRead(spec, arguments, source, options, true, budget, options.hints->places());
    if (options.hints->version() == version) return outcome;
    budget = before;
    return std::nullopt;
  } catch (const ReadRows::Outdated&) {
    return std::nullopt;
  }
}

Result<ReadOutcome> ReadFromView(const CommandSpec& spec, Arguments arguments, ReadableRows rows,
                                 const ReadOptions& options, ReplyBudget& budget) {
  std::unique_ptr<StateView> pinned;
  if (rows.view == nullptr) {
    SESHAT_TRY_ASSIGN(pinned, rows.store->View(rows.group));
    rows.view = pinned.get();
  }
  ReadRows source(rows);
  return RunRead(spec, arguments, source, options, false, budget);
}

}  // namespace

Result<ReadOutcome> ExecuteRead(const CommandSpec& spec, Arguments arguments,
                                const ReadableRows& rows, const ReadOptions& options,
                                ReplyBudget& budget) {
  Result<ReadOutcome> outcome;
  if (!GetPlainString(spec, arguments, rows, options, budget, *outcome)) {
    std::optional<Result<ReadOutcome>> hinted = ReadByHints(spec, arguments, rows, options, budget);
    outcome = hinted ? *std::move(hinted) : ReadFromView(spec, arguments, rows, options, budget);
  }
  if (options.hints != nullptr && options.hints->is_closed()) {
    outcome = ReadOutcome{.reply = ReplyOf(TurnedAway::kElsewhere)};
  }
  return outcome;
}

Result<ReadOutcome> ExecuteRead(const CommandSpec& spec, Arguments arguments, RowSource& gathered,
                                const ReadOptions& options, ReplyBudget& budget) {
  return RunRead(spec, arguments, gathered, options, /*skips_applied=*/true, budget);
}

}  // namespace seshat
