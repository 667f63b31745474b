#include "seshat/routing/script_runner.h"

#include <fmt/format.h>

#include <algorithm>
#include <expected>
#include <utility>

#include "seshat/apply/atomic_exec.h"
#include "seshat/apply/command_read_ahead.h"
#include "seshat/apply/script_leases.h"
#include "seshat/base/check.h"
#include "seshat/base/glob_pattern.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"
#include "seshat/clients/command_text.h"
#include "seshat/clients/memory_limit.h"
#include "seshat/clients/owned_arguments.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

// Of the scripts that are loaded, and of the libraries.
constexpr std::size_t kTextBytesMax = 64 << 20;
// Of one script: all of it has to fit into one entry of the log.
constexpr std::size_t kWrittenBytesMax = 32 << 20;
constexpr std::size_t kWrittenWithLastCallBytesMax = 56 << 20;
// A round takes no further command once its writes, changed rows and replies are this large.
constexpr std::size_t kRoundBytesTarget = 4 << 20;
// MONITOR omits the calls of a round beyond this size.
constexpr std::size_t kMonitorBytesMax = 1 << 20;
// Lua gets an eighth of the node's memory, but enough to work with the largest value.
constexpr std::size_t kLuaBytesMin = 64 << 20;

// What follows the name of a script or function: numkeys key [key ...] arg [arg ...].
std::expected<ScriptCall, Reply> SplitArguments(Arguments from_numkeys, Reply if_no_number) {
  const std::optional<std::int64_t> count = ParseInteger(from_numkeys[0]);
  const Arguments rest = from_numkeys.subspan(1);
  if (!count) return std::unexpected(std::move(if_no_number));
  if (*count > static_cast<std::int64_t>(rest.size())) {
    return std::unexpected(Reply::Error("ERR Number of keys can't be greater than number of args"));
  }
  if (*count < 0) return std::unexpected(Reply::Error("ERR Number of keys can't be negative"));
  const auto key_count = static_cast<std::size_t>(*count);
  return ScriptCall{.keys = rest.first(key_count), .arguments = rest.subspan(key_count)};
}

Reply WritesTooMuch() {
  return Reply::Error(
      fmt::format("ERR this script writes too much: the limit is {} MiB", kWrittenBytesMax >> 20));
}

Reply RefusesToWrite() {
  return Reply::Error("ERR Can not execute a script with write flag using *_ro command.");
}

Reply NeedsMemory() {
  return Reply::Error(
      "OOM allow-oom flag is not set on the script, can not run it when used memory > "
      "'maxmemory'");
}

bool IsFlushOption(Arguments arguments) {
  return arguments.size() == 2 ||
         (arguments.size() == 3 &&
          (EqualsIgnoringCase(arguments[2], "sync") || EqualsIgnoringCase(arguments[2], "async")));
}

// `user`: who runs the script; null: somebody who may do everything.
std::optional<Reply> DenialInScript(LocalClients& clients, const User* user,
                                    const CommandSpec& spec, Arguments arguments) {
  // What no script may call is refused to all.
  const bool may_call = user == nullptr || user->MayDoEverything();
  if (may_call || Has(spec.flags, CommandFlag::kNoScript)) return std::nullopt;
  const std::shared_ptr<const UserRules> rules = user->rules();
  const std::optional<Denial> denial = rules->Check(spec, arguments);
  if (!denial) return rules->DenialOfOtherKeys(spec, arguments);
  clients.NoteRefusal({.reason = denial->ReasonName(),
                       .context = "lua",
                       .object = std::string(denial->object),
                       .user = user->name});
  return ErrorQuoting("ERR ACL failure in script: " + denial->Message(user->name));
}

Reply FlagNames(const ScriptFlags& flags) {
  std::vector<Reply> names;
  const auto add = [&](bool is_set, std::string_view name) {
    if (is_set) names.push_back(Reply::Simple(name));
  };
  add(flags.no_writes, "no-writes");
  add(flags.allow_oom, "allow-oom");
  add(flags.allow_stale, "allow-stale");
  add(flags.no_cluster, "no-cluster");
  add(flags.allow_cross_slot_keys, "allow-cross-slot-keys");
  return Reply::Set(std::move(names));
}

void CountCall(v1::ScriptCalls& calls, const CommandSpec& spec, const AuditedCall& call,
               bool was_denied, Duration took) {
  const bool is_error = !call.has_succeeded;
  const bool is_audited = Has(spec.flags, CommandFlag::kAudited);
  const bool is_denied = is_audited && was_denied;
  const bool has_object = is_audited && spec.run != nullptr && spec.node.audited_object != nullptr;
  const std::string object = has_object ? spec.node.audited_object(call) : std::string();
  auto& totals = *calls.mutable_totals();
  const auto found = std::find_if(totals.begin(), totals.end(), [&](const auto& each) {
    return each.command() == spec.full_name && each.is_error() == is_error &&
           each.is_denied() == is_denied && each.audited_object() == object;
  });
  v1::ScriptCalls::Total& total = found == totals.end() ? *totals.Add() : *found;
  if (total.calls() == 0) total.set_command(std::string(spec.full_name));
  total.set_is_error(is_error);
  total.set_is_denied(is_denied);
  if (has_object) total.set_audited_object(object);
  total.set_calls(total.calls() + 1);
  total.set_nanoseconds(total.nanoseconds() + took.count());
}

}  // namespace

// What the running script calls.
class ScriptRunner::Host final : public ScriptHost, private ScriptCaller {
 public:
  Host(ScriptRunner& runner, const ScriptFlags& flags, bool is_read_only)
      : runner_(runner),
        database_(runner.database_),
        may_write_(!is_read_only && !flags.no_writes),
        may_use_memory_(flags.allow_oom) {}

  Reply Call(Arguments arguments) override {
    const auto found = runner_.env_.commands.Resolve(arguments, level());
    if (!found) {
      const CommandSpec* const known = runner_.env_.commands.Find(arguments[0]);
      if (known != nullptr && !known->subcommands.empty()) return NotFromScripts();
      return Reply::Error(known != nullptr && known->level <= level()
                              ? "ERR Wrong number of args calling Redis command from script"
                              : "ERR Unknown Redis command called from script");
    }
    const CommandSpec& spec = **found;
    const Environment& env = runner_.env_;
    if (runner_.is_monitored_) {
      std::string line =
          Monitors::Line(env.ports.clock->WallNow(), database_, "lua", spec, arguments);
      if (runner_.monitor_bytes_ + line.size() <= kMonitorBytesMax) {
        runner_.monitor_bytes_ += line.size();
        runner_.calls_.add_lines(std::move(line));
      }
    }
    const MonotonicTime begun_at = env.Now();
    AccessTimes::Batch(runner_.clients_.access_times, begun_at).Touch(spec, arguments);
    const auto denial = DenialInScript(runner_.clients_, runner_.user_.get(), spec, arguments);
    Reply reply = denial ? *denial : Run(spec, arguments);
    CountCall(runner_.calls_, spec,
              {.arguments = arguments, .database = database_, .has_succeeded = !reply.IsError()},
              denial.has_value(), env.Now() - begun_at);
    return reply;
  }

  Reply Run(const CommandSpec& spec, Arguments arguments) {
    const bool writes = Has(spec.flags, CommandFlag::kWrite | CommandFlag::kMayReplicate);
    if (writes && !may_write_) {
      return Reply::Error("ERR Write commands are not allowed from read-only scripts.");
    }
    if (writes && !FitsInEntry(arguments)) {
      runner_.writes_too_much_ = true;
      runner_.stop().store(true, std::memory_order_relaxed);
      return WritesTooMuch();
    }
    if (spec.node.in_script != nullptr) return spec.node.in_script(*this, arguments);
    if (spec.run == nullptr || Has(spec.flags, CommandFlag::kNoScript)) return NotFromScripts();
    if (Has(spec.flags, CommandFlag::kDenyOom) && !may_use_memory_ && runner_.is_out_of_memory_) {
      return Reply::Error("OOM command not allowed when used memory > 'maxmemory'.");
    }
    if (Has(spec.flags, CommandFlag::kAudited)) AuditStart(spec);
    Reply reply = runner_.Take(runner_.round_->Call(spec, database_, arguments));
    if (runner_.round_->interruption() || runner_.round_->refusal()) {
      runner_.stop().store(true, std::memory_order_relaxed);
    }
    return reply;
  }

  std::optional<bool> MayCall(Arguments arguments) override {
    const auto found = runner_.env_.commands.Resolve(arguments, level());
    if (!found) return std::nullopt;
    return runner_.user_ == nullptr || !runner_.user_->rules()->Check(**found, arguments);
  }

  void Log(ScriptLogLevel level, std::string_view text) override {
    const auto& log = runner_.env_.ports.log_of_clients;
    if (log) log(kLogLevelsOfRedis.at(static_cast<std::size_t>(level)), text);
  }

  // A script that reads without locks may loop on a state that never existed.
  void OnProgress() override {
    if (++progress_ < next_check_) return;
    next_check_ *= 2;
    runner_.Take(runner_.round_->CheckReads());
    if (runner_.round_->interruption()) runner_.stop().store(true, std::memory_order_relaxed);
  }

 private:
  FeatureLevel level() const { return runner_.round_->level(); }

  static Reply NotFromScripts() {
    return Reply::Error("ERR This Redis command is not allowed from script");
  }

  // The client's node records the outcome, but may fail before it learns of the call.
  void AuditStart(const CommandSpec& spec) {
    if (std::exchange(last_audited_, &spec) == &spec) return;
    runner_.env_.Audit(
        {.user = runner_.user_ != nullptr ? runner_.user_->name : kAuditedUnknownUser,
         .via = "script",
         .action = std::string(spec.full_name),
         .outcome = AuditOutcome::kStarted});
  }

  bool FitsInEntry(Arguments arguments) const {
    const std::size_t bytes = runner_.round_->written_bytes();
    return bytes <= kWrittenBytesMax && bytes + BytesOf(arguments) <= kWrittenWithLastCallBytesMax;
  }

  UnixMillis now() const override { return runner_.round_->WallTime(); }
  void SelectDatabase(int database) override { database_ = database; }
  Reply Publish(ChannelKind kind, std::string_view channel, std::string_view text) override {
    if (auto refusal = RefusalToPublish(runner_.env_.options.redis_mode, channel)) return *refusal;
    runner_.Take(runner_.round_->Publish(kind == ChannelKind::kShardChannel, channel, text));
    return IntegerReply(runner_.clients_.subscriptions.SubscriberCount(kind, channel));
  }

  ScriptRunner& runner_;
  int database_;
  const bool may_write_;
  const bool may_use_memory_;
  const CommandSpec* last_audited_ = nullptr;
  std::uint64_t progress_ = 0;
  std::uint64_t next_check_ = 4096;  // some milliseconds
};

void ScriptRunner::SetRound(ScriptRound* round) {
  if (engine_ == nullptr) {
    ScriptLimits limits;
    limits.memory_bytes =
        std::clamp<std::size_t>(MemoryLimit() / 8, kLuaBytesMin, limits.memory_bytes);
    engine_ = std::make_unique<ScriptEngine>(limits);
  }
  round_ = round;
  libraries_are_read_ = false;
  current_libraries_.clear();
  monitor_bytes_ = 0;
}

CommandOutcome ScriptRunner::WithCalls(const CommandOrigin& origin, Reply reply) {
  calls_.set_lists_reads(origin.lists_reads);
  calls_.set_omits_reads(origin.lists_reads && !round_->read_keys());
  if (const auto& keys = round_->read_keys())
    calls_.mutable_read_keys()->Add(keys->begin(), keys->end());
  CommandOutcome outcome = CommandOutcome::Applied(std::move(reply));
  // An interrupted command will run again.
  if (!round_->interruption()) outcome.script_calls = calls_.SerializeAsString();
  calls_.Clear();
  return outcome;
}

Result<CommandOutcome> ScriptRunner::RunGathered(const DataCommand& command, std::string_view bytes,
                                                 bool& was_stopped) {
  user_ = clients_.users.CallerOf(command.origin);
  continues_until_ = {};  // the batch may run again, and the killed script with it
  CommandOutcome outcome = WithCalls(command.origin, RunCommand(command, bytes));
  was_stopped = std::exchange(was_stopped_, false);
  if (failure_) return std::unexpected(*std::exchange(failure_, std::nullopt));
  return outcome;
}

Result<RoundOutcome> ScriptRunner::Run(const std::vector<RoundCommand>& commands, bool is_early,
                                       GroupId group, const ShardGroup& replica,
                                       const ReplicatedLimits& limits) {
  Replies stopped;
  for (std::size_t i = 0; i < commands.size(); ++i) {
    if (*commands[i].killed) stopped.emplace(i, **commands[i].killed);
  }
  for (;;) {
    SESHAT_TRY_ASSIGN(const std::unique_ptr<ScriptRound> round,
                      ScriptRound::Begin(*env_.ports.store, {.group = group,
                                                             .term = replica.GetStatus().core.term,
                                                             .stamp = replica.CurrentStamp(),
                                                             .limits = limits,
                                                             .random_seed = random_.Next(),
                                                             .is_early = is_early}));
    SetRound(round.get());
    const TimeSlice slice(*env_.ports.clock);
    std::optional<std::vector<CommandOutcome>> outcomes = RunAll(commands, slice, stopped);
    round_ = nullptr;
    if (failure_) return std::unexpected(*std::exchange(failure_, std::nullopt));
    // The reply of a stopped run depends on reads that the next attempt would not record.
    if (is_early && (!outcomes || round->is_abandoned())) return RoundOutcome();
    if (!outcomes) continue;
    return RoundOutcome{.commands = *std::move(outcomes),
                        .finished = round->Encode(),
                        .is_read = IsLinearizableRead(*round, group, replica),
                        .has_used_slice = slice.IsUsed()};
  }
}

bool ScriptRunner::IsLinearizableRead(const ScriptRound& round, GroupId group,
                                      const ShardGroup& replica) const {
  // An entry raises the shard to the cluster's level, and then the round runs again.
  if (round.level() < env_.Cluster()->feature_level) return false;
  ReadPermit permit;
  if (round.needs_log() || !replica.TryLeaseRead(permit)) return false;
  // Entries of an earlier leader may have been applied meanwhile.
  const Result<AppliedState> applied = ReadAppliedState(*env_.ports.store, group);
  return applied && applied->revision == round.begun_at();
}

std::optional<std::vector<CommandOutcome>> ScriptRunner::RunAll(
    const std::vector<RoundCommand>& commands, const TimeSlice& slice, Replies& stopped) {
  std::vector<CommandOutcome> outcomes;
  outcomes.reserve(commands.size());
  DataCommand command;
  std::size_t round_bytes = 0;
  std::size_t i = 0;
  CommandReadAhead ahead(env_.commands, i, commands.size(),
                         [&](CommandRows& rows, std::size_t at) { rows.Add(commands[at].bytes); });
  for (; i < commands.size(); ++i) {
    if (round_bytes + round_->changed_bytes() > kRoundBytesTarget) break;
    // A command that was stopped would run again in the next round.
    if (i > 0 && stopped.lower_bound(i) == stopped.end() && slice.IsUsed()) break;
    const Status decoded = DecodeDataCommand(commands[i].bytes, command);
    SESHAT_CHECK_MSG(decoded, "it was checked when it came");
    const CommandOrigin origin = command.origin;
    user_ = clients_.users.CallerOf(origin);
    if (std::optional<Reply> kept = Take(round_->FindKept(origin))) {
      outcomes.push_back(CommandOutcome::Applied(*std::move(kept)));
      continue;
    }
    const auto known = stopped.find(i);
    if (env_.Now() >= commands[i].deadline) {
      outcomes.push_back(TimedOutBehindScripts());
      continue;
    }
    // An early round may run again, and a killed script within a transaction with it.
    continues_until_ = round_->is_early() ? MonotonicTime() : commands[i].deadline;
    was_killed_ = false;
    outcomes.push_back(CommandOutcome::Applied(known == stopped.end() ? Reply() : known->second));
    // A stopped command is turned away too, or the later ones would overtake an earlier one.
    if (Take(round_->Admit(command, env_.commands)) && known == stopped.end()) {
      outcomes.back() = WithCalls(command.origin, RunCommand(command, commands[i].bytes));
    }
    if (round_->refusal()) {
      was_stopped_ = false;
      stopped.emplace(i, *round_->refusal());
      return std::nullopt;
    }
    Reply& reply = outcomes.back().reply;
    const std::optional<TurnedAway> why = round_->interruption();
    // A killed command keeps its error, because one that is turned away would be sent again.
    std::optional<Reply>& killed = *commands[i].killed;
    if (why && !killed) reply = ReplyOf(*why);
    if (why && round_->is_early()) {
      was_stopped_ = false;
      return std::nullopt;
    }
    if (why == kTextsAreLeased) lease_->RevokeAll();
    if (why) libraries_are_read_ = false;  // the command may have changed `libraries_`
    const bool was_stopped = std::exchange(was_stopped_, false);
    if (was_stopped && was_killed_) killed = reply;
    const std::optional<Reply> no_room = Take(round_->RefusalOfReply(origin, reply));
    if (no_room) outcomes.back() = CommandOutcome::Applied(*no_room);
    const bool must_undo = (was_stopped || why || no_room) && round_->written_bytes() > 0;
    if (was_stopped || must_undo) stopped.insert_or_assign(i, reply);
    if (failure_ || must_undo) return std::nullopt;
    round_bytes += round_->written_bytes() + round_->read_key_bytes() + MemoryOf(reply);
    // The shard must still turn away the commands behind it.
    Take(why == TurnedAway::kBehind ? round_->EndRun(origin, ReplyOf(*why))
                                    : round_->EndRun(origin, reply));
    // Each undone command repeats the round, so it ends with the first that has found no room.
    if (known != stopped.end() && RoomNeededBy(reply) > 0) break;
  }
  return outcomes;
}

Reply ScriptRunner::RunCommand(const DataCommand& command, std::string_view bytes) {
  is_monitored_ = command.origin.is_monitored;
  is_out_of_memory_ = command.origin.is_out_of_memory || env_.settings.IsOutOfMemory();
  if (command.kind != DataCommand::Kind::kTransaction) return RunClientCommand(command, bytes);
  if (!command.origin.runs_scripts) return Take(round_->Run(bytes));
  for (const WatchedKey& watched : command.watched) {
    if (!Take(round_->IsUnchanged(watched))) return Reply::NullArray();
  }
  std::vector<Reply> replies;
  DataCommand part;
  AtomicExec atomic;
  for (std::string_view part_bytes : command.commands) {
    SESHAT_CHECK(DecodeDataCommand(part_bytes, part));
    const std::size_t written_before = round_->written_bytes();
    replies.push_back(RunClientCommand(part, part_bytes));
    if (!round_->interruption() && !round_->refusal() && !atomic.Accept(part, replies.back())) {
      was_stopped_ = true;  // so the run is undone
      return replies.back();
    }
    if (!round_->HoldReply(replies.back())) return *round_->refusal();
    if (!was_stopped_) continue;
    if (round_->written_bytes() > written_before || env_.Now() >= continues_until_) {
      return ExecAborted(replies.back());
    }
    was_stopped_ = false;
  }
  return Reply::Array(std::move(replies));
}

Reply ScriptRunner::RunClientCommand(const DataCommand& command, std::string_view bytes) {
  const auto spec = env_.commands.Resolve(command.arguments);
  if (!spec || !Has((*spec)->flags, CommandFlag::kRunsScripts)) return Take(round_->Run(bytes));
  database_ = command.database;
  is_read_only_ = Has((*spec)->flags, CommandFlag::kReadOnly);
  Reply reply = (this->*(*spec)->node.before_log)(command.arguments);
  // A node would send the script again if its error, once encoded, looked like a rejection.
  if (reply.IsError() && ErrorQuoting(reply.text).turned_away)
    reply = Reply::Error("ERR " + reply.text);
  NoteStop(reply);
  return reply;
}

void ScriptRunner::NoteStop(Reply& reply) {
  was_stopped_ = stop().exchange(false, std::memory_order_relaxed) && !round_->interruption();
  const bool writes_too_much = std::exchange(writes_too_much_, false);
  if (!was_stopped_) return;
  was_killed_ = !writes_too_much;
  if (env_.stopping) {
    reply = NotApplied("this node is stopping");
  } else if (writes_too_much) {
    reply = WritesTooMuch();
  } else if (clients_.running_script.is_overdue()) {
    reply = Reply::Error("ERR Script killed after limits.request_ms_max; not applied");
  } else if (!reply.IsError()) {  // it has ended before it noticed
    reply = Reply::Error("ERR Script killed by user with SCRIPT KILL...");
  }
}

// --- Scripts.

Reply ScriptRunner::Eval(Arguments arguments) {
  const Result<RecentScripts::Script> script =
      env_.Cluster()->shards.size() == 1 ? recent_.Add(arguments[1]) : recent_.Read(arguments[1]);
  if (!script) return Reply::Error(script.error().message());
  return RunScript(**script, arguments);
}

Reply ScriptRunner::EvalSha(Arguments arguments) {
  const RecentScripts::Script script = FindScript(arguments[1]);
  if (script) return RunScript(*script, arguments);
  return Reply::Error("NOSCRIPT No matching script. Please use EVAL.");
}

RecentScripts::Script ScriptRunner::FindScript(std::string_view sha1) {
  const std::string name = InLowerCase(sha1);
  if (auto recent = recent_.Find(name)) return recent;
  const std::optional<std::string> text = Take(round_->FindText(TextKind::kScript, name));
  if (!text) return nullptr;
  const Result<RecentScripts::Script> script = recent_.Read(*text);
  SESHAT_CHECK_MSG(script, "it was read when it was loaded");
  return *script;
}

Reply ScriptRunner::RunScript(const LuaScript& script, Arguments arguments) {
  const auto split = SplitArguments(arguments.subspan(2), NotAnInteger());
  if (!split) return split.error();
  if (is_read_only_ && script.has_shebang && !script.flags.no_writes) return RefusesToWrite();
  if (script.has_shebang && IsOutOfMemory(script.flags)) return NeedsMemory();
  Host host(*this, script.flags, is_read_only_);
  const Busy busy(*this, ScriptKind::kScript, script.sha1, arguments);
  return engine_->Run(script, Seeded(*split), host);
}

ScriptCall ScriptRunner::Seeded(ScriptCall call) {
  call.random_seed = static_cast<std::uint32_t>(round_->NextSeed());
  call.stop = &stop();
  return call;
}

bool ScriptRunner::IsOutOfMemory(const ScriptFlags& flags) const {
  return !flags.allow_oom && !flags.no_writes && is_out_of_memory_;
}

Reply ScriptRunner::LoadScript(Arguments arguments) {
  const Result<LuaScript> script = ReadScript(arguments[2]);
  if (!script) return Reply::Error(script.error().message());
  const Busy busy(*this, ScriptKind::kScript, script->sha1, arguments);
  if (const Status compiled = engine_->Compile(*script, &stop()); !compiled) {
    return Reply::Error(compiled.error().message());
  }
  const std::optional<std::string> known = Take(round_->FindText(TextKind::kScript, script->sha1));
  if (!known) {
    if (std::optional<Reply> refusal = RefusalOf(TextKind::kScript, arguments[2])) return *refusal;
    Take(round_->SetText(TextKind::kScript, script->sha1, arguments[2]));
    if (!round_->interruption()) loaded_count_.fetch_add(1, std::memory_order_relaxed);
  }
  return Reply::Bulk(script->sha1);
}

std::optional<Reply> ScriptRunner::RefusalOf(TextKind kind, std::string_view text) {
  std::size_t bytes = text.size();
  for (const std::string& other : Take(round_->Texts(kind))) bytes += other.size();
  if (bytes <= kTextBytesMax) return std::nullopt;
  return Reply::Error(fmt::format("ERR what is loaded may take {} MiB: {} FLUSH makes room",
                                  kTextBytesMax >> 20,
                                  kind == TextKind::kScript ? "SCRIPT" : "FUNCTION"));
}

Reply ScriptRunner::FindScripts(Arguments arguments) {
  std::vector<Reply> found;
  for (std::string_view sha1 : arguments.subspan(2)) {
    // With several shards, what counts is the recent scripts of the client's node.
    const bool is_known =
        env_.Cluster()->shards.size() == 1
            ? FindScript(sha1) != nullptr
            : Take(round_->FindText(TextKind::kScript, InLowerCase(sha1))).has_value();
    found.push_back(Reply::Integer(is_known ? 1 : 0));
  }
  return Reply::Array(std::move(found));
}

Reply ScriptRunner::FlushScripts(Arguments arguments) {
  if (!IsFlushOption(arguments)) {
    return Reply::Error("ERR SCRIPT FLUSH only support SYNC|ASYNC option");
  }
  recent_.Clear();
  loaded_count_.store(0, std::memory_order_relaxed);
  Take(round_->ClearTexts(TextKind::kScript));
  return Reply::Ok();
}

// --- Functions.

void ScriptRunner::ReadLibraries() {
  if (std::exchange(libraries_are_read_, true)) return;
  current_libraries_.clear();
  LibraryCache libraries;
  for (const std::string& text : Take(round_->Texts(TextKind::kLibrary))) {
    Result<LuaLibrary> library = ReadLibrary(text);
    SESHAT_CHECK_MSG(library, "it was read when it was loaded");
    const Library* const known = libraries_.Find(library->name);
    if (known != nullptr && known->text.sha1 == library->sha1) {
      libraries.Put({*std::move(library), known->functions});
    } else if (std::expected<Library, Reply> compiled = Compile(*std::move(library))) {
      libraries.Put(*std::move(compiled));
    }
  }
  libraries_ = std::move(libraries);
}

std::expected<ScriptRunner::Library, Reply> ScriptRunner::Compile(LuaLibrary text) {
  Host host(*this, {}, true);
  const Busy busy(*this, ScriptKind::kFunction, text.name, {});
  Result<std::vector<ScriptFunction>> functions = engine_->Load(text, host, &stop());
  if (!functions) return std::unexpected(Reply::Error(functions.error().message()));
  return Library{std::move(text), *std::move(functions)};
}

bool ScriptRunner::IsCurrent(const LuaLibrary& library) {
  if (libraries_are_read_ || current_libraries_.contains(library.sha1)) return true;
  if (Take(round_->FindText(TextKind::kLibrary, library.name)) != library.body) return false;
  current_libraries_.insert(library.sha1);
  return true;
}

LibraryCache::Found ScriptRunner::FindFunction(std::string_view name) {
  // No two libraries have a function of the same name, so the others cannot matter.
  const LibraryCache::Found cached = libraries_.FindFunction(name);
  if (cached.library != nullptr && IsCurrent(cached.library->text)) return cached;
  ReadLibraries();
  return libraries_.FindFunction(name);
}

Reply ScriptRunner::CallFunction(Arguments arguments) {
  const LibraryCache::Found found = FindFunction(arguments[1]);
  if (found.function == nullptr) return Reply::Error("ERR Function not found");
  const auto split =
      SplitArguments(arguments.subspan(2), Reply::Error("ERR Bad number of keys provided"));
  if (!split) return split.error();
  const ScriptFlags& flags = found.function->flags;
  if (!flags.no_writes && is_read_only_) return RefusesToWrite();
  if (IsOutOfMemory(flags)) return NeedsMemory();
  Host host(*this, flags, false);
  const Busy busy(*this, ScriptKind::kFunction, found.function->name, arguments);
  return engine_->Run(found.library->text, found.function->name, Seeded(*split), host);
}

Reply ScriptRunner::LoadLibrary(Arguments arguments) {
  const Arguments options = arguments.subspan(2, arguments.size() - 3);
  for (std::string_view option : options) {
    if (EqualsIgnoringCase(option, "replace")) continue;
    return Reply::Error("ERR Unknown option given: " + std::string(QuotableText(option)));
  }
  return AddLibrary(arguments.back(), !options.empty());
}

bool ScriptRunner::IsRepeatedByClients() const {
  return env_.options.redis_mode == RedisMode::kCluster && env_.Cluster()->shards.size() > 1;
}

Reply ScriptRunner::AddLibrary(std::string_view code, bool replaces) {
  ReadLibraries();
  Result<LuaLibrary> text = ReadLibrary(code);
  if (!text) return Reply::Error(text.error().message());
  const Library* const old = libraries_.Find(text->name);
  if (old != nullptr && !replaces) {
    if (IsRepeatedByClients() && old->text.sha1 == text->sha1) return Reply::Bulk(text->name);
    return Reply::Error("ERR Library '" + text->name + "' already exists");
  }
  std::expected<Library, Reply> library = Compile(*std::move(text));
  if (!library) return library.error();
  for (const ScriptFunction& function : library->functions) {
    const LibraryCache::Found other = libraries_.FindFunction(function.name);
    if (other.function == nullptr || other.library->text.name == library->text.name) continue;
    return Reply::Error("ERR Function " + function.name + " already exists");
  }
  if (std::optional<Reply> refusal = RefusalOf(TextKind::kLibrary, code)) return *refusal;
  const std::string name = library->text.name;
  Take(round_->SetText(TextKind::kLibrary, name, code));
  libraries_.Put(*std::move(library));
  return Reply::Bulk(name);
}

Reply ScriptRunner::DeleteLibrary(Arguments arguments) {
  ReadLibraries();
  if (!libraries_.Remove(arguments[2])) {
    return IsRepeatedByClients() ? Reply::Ok() : Reply::Error("ERR Library not found");
  }
  Take(round_->SetText(TextKind::kLibrary, arguments[2], ""));
  return Reply::Ok();
}

Reply ScriptRunner::FlushLibraries(Arguments arguments) {
  if (arguments.size() > 3) return WrongSubcommand("FUNCTION", "flush");
  if (!IsFlushOption(arguments)) {
    return Reply::Error("ERR FUNCTION FLUSH only supports SYNC|ASYNC option");
  }
  libraries_ = LibraryCache();
  Take(round_->ClearTexts(TextKind::kLibrary));
  return Reply::Ok();
}

Reply ScriptRunner::ListLibraries(Arguments arguments) {
  std::optional<std::string_view> pattern;
  bool has_code = false;
  for (OptionCursor cursor(arguments, 2); !cursor.empty();) {
    if (!has_code && cursor.Take("withcode")) {
      has_code = true;
    } else if (pattern || !cursor.Take("libraryname")) {
      return Reply::Error("ERR Unknown argument " + std::string(cursor.Next()));
    } else if (cursor.empty()) {
      return Reply::Error("ERR library name argument was not given");
    } else {
      pattern = cursor.Next();
      if (auto refusal = RefusalOfPattern(*pattern)) return *std::move(refusal);
    }
  }
  ReadLibraries();
  std::vector<Reply> libraries;
  for (const auto& [name, library] : libraries_.by_name()) {
    if (pattern && !MatchesGlob(*pattern, name, LetterCase::kIgnored)) continue;
    std::vector<Reply> functions;
    for (const ScriptFunction& function : library.functions) {
      functions.push_back(
          MapReply({{"name", function.name},
                    {"description",
                     function.description ? Reply::Bulk(*function.description) : Reply::Null()},
                    {"flags", FlagNames(function.flags)}}));
    }
    Reply facts = MapReply({{"library_name", name},
                            {"engine", "LUA"},
                            {"functions", Reply::Array(std::move(functions))}});
    if (has_code) facts = MapReply({{"library_code", library.text.body}}, std::move(facts));
    libraries.push_back(std::move(facts));
  }
  return Reply::Array(std::move(libraries));
}

Reply ScriptRunner::CountFunctions(Arguments /*arguments*/) {
  ReadLibraries();
  return ScriptStatistics(Reply::Null(), libraries_.counts());
}

Reply ScriptRunner::DumpLibraries(Arguments /*arguments*/) {
  return Reply::Bulk(DumpTexts(Take(round_->Texts(TextKind::kLibrary))));
}

// All of them, or none.
Reply ScriptRunner::RestoreLibraries(Arguments arguments) {
  if (arguments.size() > 4) return WrongSubcommand("FUNCTION", "restore");
  const std::string_view policy = arguments.size() == 4 ? arguments[3] : "append";
  const bool flushes = EqualsIgnoringCase(policy, "flush");
  const bool replaces = EqualsIgnoringCase(policy, "replace");
  if (!flushes && !replaces && !EqualsIgnoringCase(policy, "append")) {
    return Reply::Error(
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  const std::expected<std::vector<std::string>, Reply> texts = ReadDumpedTexts(arguments[2]);
  if (!texts) return texts.error();
  ReadLibraries();
  const std::vector<std::string> old = Take(round_->Texts(TextKind::kLibrary));
  const auto clear = [&] {
    libraries_ = LibraryCache();
    Take(round_->ClearTexts(TextKind::kLibrary));
  };
  if (flushes) clear();
  for (const std::string& text : *texts) {
    Reply added = AddLibrary(text, replaces);
    if (!added.IsError()) continue;
    std::erase(added.text, '\'');  // as Redis words it here
    clear();
    for (const std::string& before : old) AddLibrary(before, false);
    return added;
  }
  return Reply::Ok();
}

// --- Users.

Reply ScriptRunner::SetUser(Arguments arguments) {
  return Take(clients_.users.SetUser(*round_, arguments));
}

Reply ScriptRunner::DeleteUsers(Arguments arguments) {
  return Take(Users::DeleteUsers(*round_, arguments.subspan(2)));
}

}  // namespace seshat
