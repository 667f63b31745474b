#include "seshat/apply/script_round.h"

#include <algorithm>
#include <utility>

#include "command_runs.h"
#include "import_fence.h"
#include "replies/kept_reply.h"
#include "replies/sessions.h"
#include "rounds/round_reads.h"
#include "seshat/apply/cluster_password.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/pipelined_commands.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/apply/script_leases.h"
#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/types/redis_dump.h"
#include "waiting/wait_conditions.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

constexpr std::string_view kScript = "SCRIPT";
constexpr std::string_view kLibrary = "LIBRARY";
// A run that reads more lists none of its keys.
constexpr std::size_t kReadKeyBytesMax = 1 << 20;
constexpr std::size_t kReadKeyOverheadBytes = 16;

std::string_view PrefixOf(TextKind kind) {
  if (kind == TextKind::kUser) return kUserRowPrefix;
  return kind == TextKind::kScript ? kScriptRowPrefix : kLibraryRowPrefix;
}
std::string_view WordOf(TextKind kind) {
  return kind == TextKind::kScript ? kScript : kLibrary;
}
TextKind ToTextKind(std::string_view word) {
  return word == kScript ? TextKind::kScript : TextKind::kLibrary;
}

// What `run` gives, or the store's failure.
template <typename Run>
auto Guarded(const Run& run) -> Result<decltype(run())> {
  try {
    return run();
  } catch (StoreFailure& failure) {
    return std::unexpected(std::move(failure.error));
  }
}

// The same for the round's own look-ups, which no budget may stop.
template <typename Run>
auto Uncharged(Keyspace& rows, const Run& run) -> Result<decltype(run())> {
  const CommandBudget budget = std::exchange(rows.budget(), {});
  auto result = Guarded(run);
  rows.budget() = budget;
  return result;
}

// Before a change of texts. No lease can come between this check and the change: it would change
// the revision that a round expects, and a batch has locked the texts.
Status InterruptIfLeased(Keyspace& rows, std::optional<TurnedAway>& interruption) {
  SESHAT_TRY_ASSIGN(const ScriptLeases leases,
                    Uncharged(rows, [&] { return ScriptLeases::Read(rows); }));
  if (!interruption && !leases.ids.empty()) interruption = kTextsAreLeased;
  return {};
}

// The rows of a group as of the first read. Entries may be applied while a round runs, such as
// those of another leader, and a root must still find its pages. Threads: owned by its round.
class PinnedRows final : public RowSource {
 public:
  PinnedRows(const StateStore& store, GroupId group) : store_(store), group_(group) {}

  RowData Read(std::string_view row_key) override {
    return RowOrThrow(row_key, View().Get(row_key, ReadTier::kAnywhere));
  }
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override {
    const Status scanned = View().Scan(first, end, visit);
    if (!scanned) throw StoreFailure{scanned.error()};
  }

  AppliedState ReadApplied() {
    Result<AppliedState> applied = ReadAppliedState(View());
    if (!applied) throw StoreFailure{std::move(applied).error()};
    // A new shard has no slots, but records that only with its first entry.
    if (applied->index == LogIndex() && group_ != kFirstDataGroup &&
        applied->shard.foreign.empty()) {
      applied->shard.foreign = SlotSet::All();
    }
    return *std::move(applied);
  }

 private:
  const StateView& View() {
    if (view_ != nullptr) return *view_;
    Result<std::unique_ptr<StateView>> view = store_.View(group_);
    if (!view) throw StoreFailure{std::move(view).error()};
    view_ = *std::move(view);
    return *view_;
  }

  const StateStore& store_;
  const GroupId group_;
  std::unique_ptr<StateView> view_;
};

// Texts come from shard 1, and so do the sessions of a batch. All other rows come from the shard
// that runs or from what is gathered. Threads: owned by its round.
class RoundRows final : public RowSource {
 public:
  RoundRows(const StateStore& store, GroupId group, RowSource* gathered)
      : stored_(store, group),
        first_shard_(store, kFirstDataGroup),
        texts_(group == kFirstDataGroup ? stored_ : first_shard_),
        others_(gathered != nullptr ? *gathered : stored_) {}

  AppliedState ReadApplied() { return stored_.ReadApplied(); }
  RoundReads& RecordReads(const AppliedState& applied) { return reads_.emplace(applied); }
  RowData Read(std::string_view row_key) override {
    RowData row = SourceOf(row_key).Read(row_key);
    if (reads_) reads_->AddRow(row_key, row);
    return row;
  }
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override {
    if (reads_ && !first.starts_with(kGroupRowPrefix)) reads_->Abandon();
    SourceOf(first).Scan(first, end, visit);
  }

 private:
  RowSource& SourceOf(std::string_view row_key) {
    const bool is_text = row_key.starts_with(kScriptRowPrefix) ||
                         row_key.starts_with(kLibraryRowPrefix) ||
                         row_key.starts_with(kUserRowPrefix) || row_key == kScriptLeasesRowKey;
    if (is_text) return texts_;
    const bool is_reply = row_key.starts_with(kSessionRowPrefix) ||
                          row_key.starts_with(kStageRepliesRowPrefix) ||
                          row_key.starts_with(kServedRowPrefix);
    return is_reply ? stored_ : others_;
  }

  PinnedRows stored_;
  PinnedRows first_shard_;
  RowSource& texts_;
  RowSource& others_;
  std::optional<RoundReads> reads_;
};

// Scripts that have run under guards with the earlier texts can then no longer be ordered.
void CountTextChange(Keyspace& rows) {
  if (rows.AtLevel(kFeatureLevelKeptReplies)) ++rows.applied().shard.text_changes;
}

Reply SetTextCommand(Transaction& txn, Arguments args) {
  Keyspace& rows = txn.rows();
  CountTextChange(rows);
  rows.Edit(rows.Find(std::string(PrefixOf(ToTextKind(args[1]))).append(args[2]))) = args[3];
  return Reply::Ok();
}

Reply SetUserCommand(Transaction& txn, Arguments args) {
  NoteChangeOfPassword(txn, args[1], args[2]);
  Keyspace& rows = txn.rows();
  CountTextChange(rows);
  rows.Edit(rows.Find(std::string(kUserRowPrefix).append(args[1]))) = args[2];
  rows.events().users.push_back({.name = std::string(args[1]), .rules = std::string(args[2])});
  return Reply::Ok();
}

Reply ClearTextsCommand(Transaction& txn, Arguments args) {
  Keyspace& rows = txn.rows();
  CountTextChange(rows);
  const std::string_view prefix = PrefixOf(ToTextKind(args[1]));
  std::vector<std::string> row_keys;
  rows.Scan(prefix, PrefixEnd(prefix), [&](std::string_view row_key, std::string_view) {
    row_keys.emplace_back(row_key);
    return true;
  });
  for (const std::string& row_key : row_keys) rows.Edit(rows.Find(row_key)).clear();
  return Reply::Ok();
}

template <bool kIsForShard>
Reply Publish(Transaction& txn, Arguments args) {
  ClientEvents& events = txn.rows().events();
  const bool is_ordered = txn.rows().AtLevel(kFeatureLevelResilient);
  events.messages.push_back({.is_for_shard = kIsForShard,
                             .channel = std::string(args[1]),
                             .text = std::string(args[2]),
                             .changes_before = is_ordered ? events.changes.size() : 0});
  return Reply::Ok();
}

}  // namespace

std::map<std::string, std::string> NothingYet::Lines() const {
  DataCommand decoded;
  SESHAT_CHECK(DecodeDataCommand(command, decoded).has_value());
  std::map<std::string, std::string> lines;
  for (const WaitCondition& condition : WaitConditionsOf(decoded)) {
    std::string& line = lines[condition.row_key];
    AppendWithLength(line, condition.row_key);
    AppendWithLength(line, condition.IsAlwaysMet() ? command : condition.test);
  }
  return lines;
}

Reply NothingYet::Encode() const {
  Reply reply = Reply::Array({ReplyOf(TurnedAway::kNotYet), Reply::Bulk(command),
                              Reply::Integer(timeout_ms), Reply::Bulk(signature)});
  for (const auto& [row_key, revision] : revisions) {
    reply.items.push_back(Reply::Bulk(row_key));
    reply.items.push_back(Reply::Integer(static_cast<std::int64_t>(revision.value())));
  }
  return reply;
}

std::optional<NothingYet> NothingYet::Decode(const Reply& reply) {
  const std::vector<Reply>& items = reply.items;
  DataCommand decoded;
  if (items.size() < 4 || items[0].turned_away != TurnedAway::kNotYet ||
      !DecodeDataCommand(items[1].text, decoded) ||
      !DataCommandTable().Resolve(decoded.arguments)) {
    return std::nullopt;
  }
  NothingYet nothing{items[1].text, items[2].integer, items[3].text};
  for (std::size_t i = 4; i + 1 < items.size() && IsRootKey(items[i].text); i += 2) {
    nothing.revisions[items[i].text] = Revision(static_cast<std::uint64_t>(items[i + 1].integer));
  }
  return nothing;
}

Result<std::unique_ptr<ScriptRound>> ScriptRound::Begin(const StateStore& store,
                                                        const Options& options) {
  auto source = std::make_unique<RoundRows>(store, options.group, nullptr);
  SESHAT_TRY_ASSIGN(const AppliedState applied, Guarded([&] { return source->ReadApplied(); }));
  RoundReads* const reads = options.is_early ? &source->RecordReads(applied) : nullptr;
  std::unique_ptr<ScriptRound> round(new ScriptRound(std::move(source), nullptr, options, applied));
  round->reads_ = reads;
  return round;
}

std::unique_ptr<ScriptRound> ScriptRound::Begin(const StateStore& store, GatheredRows& gathered,
                                                const ReplicatedLimits& limits,
                                                FeatureLevel level) {
  const AppliedState applied{.last_tree = GatheredRows::kLastTree,
                             .feature_level = std::max(level, kFeatureLevelLiveMin)};
  std::unique_ptr<ScriptRound> round(
      new ScriptRound(std::make_unique<RoundRows>(store, kFirstDataGroup, &gathered), &gathered,
                      {.group = kFirstDataGroup, .limits = limits}, applied));
  gathered.Attach(round->rows_.applied());
  round->rows_.SpanShards();
  round->rows_.ReportKeys(true);  // clients of any node may listen
  return round;
}

ScriptRound::ScriptRound(std::unique_ptr<RowSource> source, GatheredRows* gathered,
                         const Options& options, const AppliedState& applied)
    : gathered_(gathered),
      source_(std::move(source)),
      rows_(*source_, applied),
      begun_at_(applied.revision),
      options_{.entry_time = rows_.BeginEntry(options.stamp, options.term),
               .limits = options.limits},
      random_seed_(options.random_seed),
      has_first_shard_(options.group == kFirstDataGroup) {
  BeginRun();
}

void ScriptRound::BeginRun() {
  rows_.SetBudget(CommandBudget::AtLevel(level(), rows_.applied().command_bytes_max));
}

bool ScriptRound::is_abandoned() const {
  return is_early() && reads_->is_abandoned();
}

void ScriptRound::InterruptIfAbandoned() {
  if (is_abandoned()) interruption_ = TurnedAway::kNotYet;
}

void ScriptRound::NoteCommand(const CommandSpec& spec) {
  if (is_early()) reads_->AddCommand(spec);
  // The shards give the writes of a guarded run revisions of their own.
  if (is_guarded() && ShowsRevisions(spec)) std::ignore = CheckReads();
}

template <typename... Command>
void ScriptRound::InterruptIfParked(const Command&... command) {
  const SharedList<ParkedPart>& parts = rows_.applied().shard.parts;
  if (!interruption_ && !parts.empty() && TouchedKeys(command...).AreParkedIn(parts)) {
    interruption_ = TurnedAway::kLocked;
  }
}

void ScriptRound::BeginGathered(UnixMillis now, std::uint64_t seed, const CommandBudget& budget) {
  options_.entry_time = now;
  options_.random_seed = seed - rows_.applied().revision.value();
  random_seed_ = seed;
  first_change_ = rows_.events().changes.size();
  rows_.SetBudget(budget);
}

Result<std::optional<Reply>> ScriptRound::FindKept(const CommandOrigin& origin) {
  if (origin.session == 0) return std::nullopt;
  return Uncharged(rows_, [&] { return KeptReplies(rows_, origin.session).Find(origin.number); });
}

Result<std::optional<Reply>> ScriptRound::RefusalOfReply(const CommandOrigin& origin,
                                                         const Reply& reply) {
  if (origin.session == 0 || RoomOf(reply) <= kSmallReplyBytesMax) return std::nullopt;
  return Uncharged(rows_,
                   [&] { return KeptReplies(rows_, origin.session).RefusalOf(origin, reply); });
}

Result<bool> ScriptRound::Admit(const DataCommand& command, const CommandTable& table) {
  read_keys_.reset();
  read_key_bytes_ = 0;
  if (command.origin.lists_reads) read_keys_.emplace();
  is_of_importer_ = IsOfImporter(command);
  if (is_early() && (!command.watched.empty() || ScopeOf(command, table).texts)) reads_->Abandon();
  InterruptIfAbandoned();
  if (is_abandoned()) return false;
  // A batch cannot undo the first part of a transaction, so it asks before it begins.
  if (gathered_ != nullptr && command.origin.runs_scripts && ScopeOf(command, table).texts) {
    SESHAT_TRY(InterruptIfLeased(rows_, interruption_));
  }
  return Uncharged(rows_, [&] {
    const ShardState& shard = rows_.applied().shard;
    if (KeptReplies(rows_, command.origin.session).IsBehindTurnedAway(command.origin)) {
      interruption_ = TurnedAway::kBehind;
    } else if (!shard.TakesEverything()) {
      interruption_ = shard.Check(ScopeOf(command, table));
      InterruptIfParked(command, table);
    }
    return !interruption_;
  });
}

const Reply& ScriptRound::Refuse(OverBudget& over) {
  return refusal_.emplace(std::move(over.reply));
}

bool ScriptRound::HoldReply(const Reply& reply) {
  try {
    if (!refusal_) rows_.budget().Hold(MemoryOf(reply));
  } catch (OverBudget& over) {
    Refuse(over);
  }
  return !refusal_;
}

template <typename Scope, typename Function>
Result<Reply> ScriptRound::RunWithin(const Scope& scope, const Function& run) {
  if (refusal_) return *refusal_;
  InterruptIfAbandoned();
  const ShardState& shard = rows_.applied().shard;
  if (!interruption_ && !shard.TakesEverything()) interruption_ = shard.Check(scope());
  if (interruption_) return ReplyOf(*interruption_);
  try {
    if (gathered_ != nullptr) gathered_->Require(scope());
    Result<Reply> reply = Guarded(run);
    // Gathered rows that do not fit together are damaged only if none of them has changed.
    if (!reply && gathered_ != nullptr) gathered_->CheckReads();
    rows_.ChargeLastEdit();
    return reply;
  } catch (OverBudget& over) {
    return Refuse(over);
  } catch (const Interrupted& interrupted) {
    interruption_ = interrupted.why;
    return ReplyOf(interrupted.why);
  }
}

Result<Reply> ScriptRound::Run(std::string_view encoded) {
  DataCommand command;
  SESHAT_TRY(DecodeDataCommand(encoded, command));
  if (is_early() || is_guarded()) {
    ForEachCommand(command, DataCommandTable(),
                   [&](const CommandSpec& spec, const DataCommand&) { NoteCommand(spec); });
  }
  if (command.kind == DataCommand::Kind::kClient) {
    const auto spec = DataCommandTable().Resolve(command.arguments, level());
    if (!spec) return spec.error();
    if (command.origin.is_bounded) return RunBoundedRead(**spec, command);
    if (!(*spec)->IsWrite()) return Call(**spec, command.database, command.arguments);
    // It must release expiry in shard 1 too, even if that has no slots.
    if (rows_.applied().holds_expiry && !has_first_shard_ && (*spec)->full_name == "flushall") {
      interruption_ = TurnedAway::kElsewhere;
    }
  }
  InterruptIfParked(command, DataCommandTable());
  return RunWithin([&] { return ScopeOf(command, DataCommandTable()); },
                   [&] {
                     if (!is_of_importer_ && IsFenced(command, rows_)) {
                       throw OverBudget{FencedReply()};  // which undoes the run
                     }
                     if (gathered_ == nullptr) writes_.emplace_back(encoded);
                     written_bytes_ += encoded.size();
                     const std::vector<PublishedMessage>& messages = rows_.events().messages;
                     std::size_t next = messages.size();
                     Reply reply = RunDataCommand(command, rows_, options_);
                     for (; gathered_ != nullptr && next < messages.size(); ++next) {
                       if (messages[next].number != 0)
                         writes_.push_back(EncodeLoggedMessage(messages[next]));
                     }
                     return reply;
                   });
}

// It changes no row, so the round can go on without it.
Result<Reply> ScriptRound::RunBoundedRead(const CommandSpec& spec, const DataCommand& command) {
  const auto read = [&]() -> Reply {
    Transaction txn(rows_, {.database = command.database,
                            .now = now(),
                            .limits = options_.limits,
                            .due_is_gone = gathered_ == nullptr,
                            .random_seed = ++random_seed_});
    try {
      return spec.run(txn, command.arguments);
    } catch (CommandError& error) {
      return std::move(error.reply);
    } catch (MustWait& wait) {
      return std::move(wait.if_it_cannot);
    } catch (const OverBudget&) {
      return ReplyOf(TurnedAway::kOverBound);
    } catch (const KeyDue&) {
      return ReplyOf(TurnedAway::kOverBound);
    } catch (const NeedsLog&) {
      return ReplyOf(TurnedAway::kOverBound);
    }
  };
  return RunWithin(
      [&] { return ScopeOf(spec, command.arguments); },
      [&] {
        rows_.SetBudget(BoundedReadBudget());
        rows_.DropReadRows();
        Reply reply = read();
        rows_.SetBudget({});
        if (KeptReplies(rows_, command.origin.session).MayKeepBoundedRead(command.origin, reply))
          return reply;
        return ReplyOf(TurnedAway::kOverBound);
      });
}

void ScriptRound::ListReads(const CommandSpec& spec, Arguments arguments) {
  for (const std::string_view key : KeysOf(spec, arguments)) {
    if (read_keys_->emplace(key).second) read_key_bytes_ += key.size() + kReadKeyOverheadBytes;
  }
  if (read_key_bytes_ <= kReadKeyBytesMax) return;
  read_keys_.reset();
  read_key_bytes_ = 0;
}

Result<Reply> ScriptRound::Call(const CommandSpec& spec, int database, Arguments arguments) {
  if (spec.IsWrite()) return Run(EncodeClientCommand(database, arguments));
  NoteCommand(spec);
  reads_keys_ = level() < kFeatureLevelKeptReplies;
  if (read_keys_) ListReads(spec, arguments);
  // Across shards a key that is due is removed: by its own shard's clock it may not be due yet.
  const TransactionOptions options{.database = database,
                                   .now = now(),
                                   .limits = options_.limits,
                                   .may_write = gathered_ != nullptr,
                                   .due_is_gone = gathered_ == nullptr,
                                   .random_seed = ++random_seed_};
  const auto read = [&]() -> Reply {
    rows_.DropReadRows();
    Transaction txn(rows_, options);
    try {
      return spec.run(txn, arguments);
    } catch (CommandError& error) {
      return std::move(error.reply);
    } catch (MustWait& wait) {
      return std::move(wait.if_it_cannot);
    } catch (const NeedsLog&) {
      return Reply::NullArray();  // XREAD that would wait
    }
  };
  // What a read takes is free again afterwards, and is not repeated when the writes are applied.
  const CommandBudget before = rows_.budget();
  InterruptIfParked(spec, arguments);
  Result<Reply> reply = RunWithin([&] { return ScopeOf(spec, arguments); }, read);
  rows_.budget().RewindTo(before);
  return reply;
}

Result<Reply> ScriptRound::RunOrWait(const DataCommand& command) {
  const auto run = [&] {
    MustWait wait;
    try {
      Reply reply = RunBlockingCommand(command, rows_, options_, command.origin.has_waited);
      for (const std::string_view argument : command.arguments) written_bytes_ += argument.size();
      return reply;
    } catch (MustWait& must) {
      wait = std::move(must);
    }
    const DataCommand next = WaitingForm(command, wait);
    NothingYet nothing{EncodeClientCommand(next.database, next.arguments), wait.timeout_ms,
                       WaitSignatureOf(next)};
    for (const std::string_view key : KeysOf(SpecOf(next), next.arguments)) {
      const Row& row = rows_.Find(ValueRowKey(RowKind::kValue, next.database, key));
      nothing.revisions.emplace(row.key, row.exists() ? ReadHead(row.bytes).revision : Revision());
    }
    return nothing.Encode();
  };
  return RunWithin([&] { return ScopeOf(command, DataCommandTable()); }, run);
}

Result<Reply> ScriptRound::CheckReads() {
  if (is_early()) reads_->Abandon();
  InterruptIfAbandoned();
  if (gathered_ == nullptr) return Reply::Ok();
  return RunWithin([] { return CommandScope(); },
                   [&] {
                     gathered_->CheckReads();
                     return Reply::Ok();
                   });
}

void ScriptRound::KeepReply(const CommandOrigin& origin, std::string_view kept) {
  if (origin.session == 0) return;
  rows_.ChargeLastEdit();
  const std::size_t before = rows_.changed_bytes();
  KeptReplies(rows_, origin.session).Keep(origin, kept);
  rows_.ChargeLastEdit();
  session_bytes_ += rows_.changed_bytes() - before;  // a trim makes this negative
}

Result<std::string> ScriptRound::EndGathered(const CommandOrigin& origin, const Reply& reply) {
  SignChanges(rows_, first_change_, origin);
  interruption_.reset();
  written_bytes_ = 0;
  rows_.SetBudget({});
  return Guarded([&] {
    std::string kept = EncodeKept(reply, level());
    KeepReply(origin, kept);
    return kept;
  });
}

Result<Reply> ScriptRound::TakeWrites(const TakeChanges& take) {
  return RunWithin([] { return CommandScope(); },
                   [&] {
                     take(rows_, writes_);
                     return Reply::Ok();
                   });
}

Result<bool> ScriptRound::IsUnchanged(const WatchedKey& watched) {
  if (gathered_ != nullptr) {  // its shard has compared it with the stored row
    const Row* const row =
        rows_.FindChanged(ValueRowKey(RowKind::kValue, watched.database, watched.key));
    return row == nullptr || (row->exists() && ReadHead(row->bytes).revision == watched.revision);
  }
  return Uncharged(rows_, [&] {
    rows_.DropReadRows();
    Transaction txn(rows_, {.database = watched.database, .now = now(), .due_is_gone = true});
    return txn.IsUnchanged(watched.key, watched.revision);
  });
}

Result<bool> ScriptRound::EndRun(const CommandOrigin& origin, const Reply& reply) {
  const std::string kept = EncodeKept(reply, level());
  FinishedRun run{.origin = origin, .reply = kept, .reads_keys = std::exchange(reads_keys_, false)};
  // Only a large reply needs its stage.
  if (kept.size() <= kSmallReplyBytesMax || level() < kFeatureLevelKeptReplies)
    run.origin.follows = 0;
  run.writes.assign(writes_.begin(), writes_.end());
  if (run.reads_keys && read_keys_) run.read_keys.assign(read_keys_->begin(), read_keys_->end());
  runs_.push_back(EncodeFinishedRun(run));
  needs_log_ = needs_log_ || !writes_.empty() || interruption_ || rows_.has_hidden_due_key();
  interruption_.reset();
  writes_.clear();
  written_bytes_ = 0;
  rows_.SetBudget({});
  return Guarded([&] {
    ServeWaitingClients(rows_, options_);
    KeepReply(origin, kept);
    BeginRun();
    return true;
  });
}

Result<std::optional<std::string>> ScriptRound::FindText(TextKind kind, std::string_view name) {
  return Uncharged(rows_, [&]() -> std::optional<std::string> {
    const Row& row = rows_.Find(std::string(PrefixOf(kind)).append(name));
    return row.exists() ? std::optional<std::string>(row.bytes) : std::nullopt;
  });
}

Result<std::vector<std::string>> ScriptRound::Texts(TextKind kind) {
  return Uncharged(rows_, [&] {
    std::vector<std::string> texts;
    rows_.Scan(PrefixOf(kind), PrefixEnd(PrefixOf(kind)),
               [&](std::string_view, std::string_view text) {
                 texts.emplace_back(text);
                 return true;
               });
    return texts;
  });
}

Result<Reply> ScriptRound::RunOwn(const std::vector<std::string_view>& arguments) {
  const std::string encoded = EncodeClientCommand(0, arguments);
  if (gathered_ != nullptr) writes_.push_back(encoded);
  return Run(encoded);
}

Result<Reply> ScriptRound::SetText(TextKind kind, std::string_view name, std::string_view text) {
  SESHAT_TRY(InterruptIfLeased(rows_, interruption_));
  if (kind == TextKind::kUser) return RunOwn({"seshat.setuser", name, text});
  return RunOwn({"seshat.settext", WordOf(kind), name, text});
}

Result<Reply> ScriptRound::ClearTexts(TextKind kind) {
  SESHAT_TRY(InterruptIfLeased(rows_, interruption_));
  return RunOwn({"seshat.cleartexts", WordOf(kind)});
}

Result<Reply> ScriptRound::Publish(bool is_for_shard, std::string_view channel,
                                   std::string_view text) {
  return RunOwn({is_for_shard ? "seshat.spublish" : "seshat.publish", channel, text});
}

std::string ScriptRound::Encode() const {
  return EncodeFinishedRuns(begun_at_, now(), runs_,
                            is_early() ? reads_->encoded() : std::string_view());
}

std::string DumpTexts(const std::vector<std::string>& texts) {
  std::string dump;
  for (const std::string& text : texts) {
    dump.push_back(kDumpedLibrary);
    AppendDumpedText(text, dump);
  }
  SealDump(dump);
  return dump;
}

std::expected<std::vector<std::string>, Reply> ReadDumpedTexts(std::string_view dump) {
  try {
    return ReadDumpedLibraries(dump);
  } catch (CommandError& error) {
    return std::unexpected(std::move(error.reply));
  }
}

std::span<const CommandSpec> RoundCommands() {
  static constexpr CommandSpec kCommands[] = {
      {"seshat.cleartexts", 2, CommandFlag::kWrite, {}, {}, ClearTextsCommand},
      {"seshat.publish", 3, CommandFlag::kWrite, {}, {}, Publish<false>},
      {"seshat.settext", 4, CommandFlag::kWrite, {}, {}, SetTextCommand},
      {"seshat.setuser", 3, CommandFlag::kWrite, {}, {}, SetUserCommand},
      {"seshat.spublish", 3, CommandFlag::kWrite, {}, {}, Publish<true>},
  };
  return kCommands;
}

}  // namespace seshat
