#include "import_target.h"

#include <algorithm>
#include <cstddef>
#include <random>
#include <utility>

#include "checks/source_document.h"
#include "command_words.h"
#include "import_failure.h"
#include "seshat/base/integer_text.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

// SESHAT.ATOMIC, and the removal of the guard.
constexpr std::size_t kCommandsBeforeBatch = 2;
constexpr int kQueuingBreaksMax = 4;

std::uint64_t RandomOwner() {
  std::random_device device;
  return std::uniform_int_distribution<std::uint64_t>()(device);
}

bool IsSizeError(std::string_view error) {
  return error.contains("; not applied") || error.contains(" has at most ");
}

// One EXISTS settles the usual case, in which none does.
CommandWords ExistingOn(ServerLink& link, std::uint64_t database, const CommandWords& names) {
  CommandWords exists = {"EXISTS"};
  exists.insert(exists.end(), names.begin(), names.end());
  CommandList together;
  together.Add({"SELECT", std::to_string(database)});
  together.Add(exists);
  if (link.Call(together)[1].integer == 0) return {};
  CommandList each;
  for (const std::string& name : names) each.Add({"EXISTS", name});
  const std::vector<Reply> replies = link.Call(each);
  CommandWords existing;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (replies[i].integer != 0) existing.push_back(names[i]);
  }
  return existing;
}

[[noreturn]] void FailAsExisting(std::uint64_t database, const std::string& name) {
  FailImport(ErrorCode::kIo, "{} exists in the target; --replace overwrites it",
             DescribeKey(database, name));
}

// One command, because a position in the stream counts them. Empty: the failure stops the import.
CommandWords SubstituteForFailed(const CommandWords& words, std::string_view error) {
  if (words.size() < 2) return {};
  if (IsJsonCommand(LowerCaseName(words[0]))) return {"TYPE", words[1]};
  if (!IsAnyOf(words[0], {"rename", "renamenx"}) || !error.contains("ERR no such key")) return {};
  // The target may lack a document. A placeholder makes the cutover compare the new key.
  SourceDocument placeholder;
  placeholder.Append("{}");
  return {"RESTORE", words.back(), "0", placeholder.Payload(), "REPLACE"};
}

ServerClient ConnectToTarget(std::vector<RedisEndpoint> nodes, ImportReport& report) {
  try {
    return {std::move(nodes), report};
  } catch (const ImportFailure& failure) {
    const bool has_answered = failure.error.code() == ErrorCode::kPermissionDenied ||
                              failure.error.code() == ErrorCode::kIo;
    FailImport(ErrorCode::kFailedPrecondition, "{}{}", failure.error.message(),
               has_answered ? ""
                            : "\nIs a node running there? --to is its client address."
                              "\nIf it uses TLS, give rediss:// and the --target-tls-* flags.");
  }
}

}  // namespace

ImportTarget::ImportTarget(std::vector<RedisEndpoint> nodes, Duration patience,
                           ImportReport& report)
    : report_(report), client_(ConnectToTarget(std::move(nodes), report)), owner_(RandomOwner()) {
  client_.FailOver(patience);
}

TargetFacts ImportTarget::ReadFacts() {
  TargetFacts facts;
  const auto read = [&](std::string_view name, std::uint64_t& value) {
    const Reply reply = client_.Try(0, {"CONFIG", "GET", name});
    if (const auto number = ParseInteger(FieldOf(reply, name).text)) {
      value = static_cast<std::uint64_t>(*number);
    }
  };
  read("databases", facts.database_count);
  read("proto-max-bulk-len", facts.value_bytes_max);
  const Reply names = client_.Try(0, {"COMMAND", "LIST"});
  for (const Reply& name : names.items) facts.commands.insert(LowerCaseName(name.text));
  // The list also has the commands of a feature level that the cluster has not reached.
  if (facts.commands.contains("seshat.tojson") &&
      QueueAndDiscard({"SESHAT.TOJSON", kCheckpointKey}).text.starts_with("ERR unknown command")) {
    facts.commands.erase("seshat.tojson");
  }
  facts.libraries = client_.Libraries();
  return facts;
}

CommandWords ImportTarget::Existing(std::uint64_t database, const CommandWords& names) {
  CommandWords existing;
  client_.Retry([&](ServerLink& link) { existing = ExistingOn(link, database, names); });
  return existing;
}

const std::optional<ImportCheckpoint>& ImportTarget::Load() {
  const Reply value = client_.Try(0, {"GET", kCheckpointKey});
  if (value.IsError() && !value.text.starts_with("WRONGTYPE")) {
    client_.Call(0, {"GET", kCheckpointKey});  // for its error
  }
  stored_ = value.text;
  checkpoint_ = DecodeCheckpoint(stored_);
  if (!value.IsNull() && !checkpoint_) {
    FailImport(ErrorCode::kFailedPrecondition,
               "the target has a key {} that is not a checkpoint of this version",
               QuotedText(kCheckpointKey));
  }
  return checkpoint_;
}

void ImportTarget::Store(ImportCheckpoint checkpoint, const CommandList& commands) {
  Transact({.commands = commands}, std::move(checkpoint));
}

void ImportTarget::Commit(const ImportBatch& batch) {
  if (batch.long_transaction) {
    return CutLongTransaction(batch, [this](const ImportBatch& part) { Commit(part); });
  }
  ImportCheckpoint next = checkpoint_.value();
  next.key_count += batch.key_count;
  next.has_groups |= batch.has_groups;
  next.may_have_inexact_streams |= batch.may_have_inexact_streams;
  next.has_json_commands |= batch.has_json_commands;
  if (!next.primaries.empty()) next.primaries[batch.primary].position = batch.position;
  try {
    const bool is_repaired_later = next.has_json_commands && !batch.boundaries.empty();
    is_repaired_later ? TransactSkippingJson(batch, next) : Transact(batch, next);
  } catch (const Refusal& refusal) {
    if (refusal.is_of_condition) {
      for (const auto& [database, names] : batch.new_keys) {
        const CommandWords existing = Existing(database, names);
        if (!existing.empty()) FailAsExisting(database, existing[0]);
      }
    }
    const std::vector<ImportBatch> halves = HalveBatch(batch, refusal.is_of_size);
    if (halves.empty()) throw;
    for (const ImportBatch& half : halves) Commit(half);
    return;
  }
  for (const auto& [database, names] : batch.new_keys) copied_[database] += std::ssize(names);
}

void ImportTarget::TransactSkippingJson(ImportBatch batch, const ImportCheckpoint& next) {
  while (true) {
    try {
      return Transact(batch, next);
    } catch (const Refusal& refusal) {
      if (!refusal.failed_command) throw;
      const std::string& error = refusal.error.message();
      const CommandWords substitute =
          SubstituteForFailed(CommandOfBatch(batch, *refusal.failed_command), error);
      if (substitute.empty()) throw;
      report_.Notice("skipped until the cutover: " + error);
      ReplaceCommandOfBatch(batch, *refusal.failed_command, substitute);
    }
  }
}

void ImportTarget::CheckOwnership() {
  if (client_.Call(0, {"GET", kCheckpointKey}).text != stored_) throw TakenOver();
}

void ImportTarget::RemoveCheckpoint() {
  Transact({}, std::nullopt);
}

// A transaction across shards sends the pages that it changes through the log, which for a large
// key are many times its commands. A guard in the key's slot keeps it within one shard.
const std::string& ImportTarget::GuardIn(Slot slot) {
  for (int number = 0; slot_guard_.empty() || SlotOf(slot_guard_) != slot; ++number) {
    slot_guard_ = fmt::format("{}:{}", kCheckpointKey, number);
  }
  return slot_guard_;
}

Reply ImportTarget::QueueAndDiscard(std::initializer_list<std::string_view> words) {
  Reply queued;
  client_.Retry([&](ServerLink& link) {
    queued = link.Try({"MULTI"});
    if (queued.IsError()) return;
    queued = link.Try(words);
    if (link.Try({"DISCARD"}).IsError()) link.Try({"EXEC"});  // aborts, after that error
  });
  return queued;
}

void ImportTarget::Require(std::initializer_list<std::string_view> words) {
  const Reply reply = QueueAndDiscard(words);
  if (!reply.IsError()) return;
  std::string name;
  client_.Retry([&](ServerLink& link) { name = link.name(); });
  FailImport(ErrorCode::kFailedPrecondition, "the target {} refuses {}: {}\n{}", name,
             *words.begin(), EscapedText(reply.text),
             reply.text.starts_with("NOPERM")
                 ? "Allow it to the target's user."
                 : "--to must be Seshat 1.0 or later. Are the source and --to swapped?");
}

void ImportTarget::Transact(const ImportBatch& batch, std::optional<ImportCheckpoint> next) {
  if (next) {
    next->owner = owner_;
    next->sequence = ++sequence_;
  }
  const std::string text = next ? EncodeCheckpoint(*next) : "";
  const std::string guard(batch.only_slot ? GuardIn(*batch.only_slot) : kCheckpointKey);
  std::optional<Reply> replies;
  is_in_doubt_ = false;
  queuing_breaks_ = 0;
  client_.Retry([&](ServerLink& link) {
    // EXEC gives null also when slots have moved.
    do {
      replies = Attempt(link, batch, guard, text);
    } while (replies && replies->IsNull());
  });
  checkpoint_ = std::move(next);
  if (!batch.only_slot) stored_ = text;
  left_guard_ = batch.only_slot ? guard : "";
}

std::optional<Reply> ImportTarget::Attempt(ServerLink& link, const ImportBatch& batch,
                                           const std::string& guard, const std::string& next) {
  CommandList look;
  look.Add({"SELECT", "0"});
  look.Add({"WATCH", guard});
  look.Add({"GET", guard});
  look.Add({"GET", kCheckpointKey});
  const std::vector<Reply> found = link.Call(look);
  const bool is_applied = found[2].text == next;
  if (is_applied || found[3].text != stored_) {
    link.Call({"UNWATCH"});
    if (is_applied) return std::nullopt;
    throw TakenOver();
  }
  if (is_in_doubt_) {
    // Touching the guard defeats the earlier EXEC, so that a refusal of the next one is final.
    CommandList touch;
    touch.Add({"MULTI"});
    touch.Add({"SET", guard, found[2].text});
    if (found[2].IsNull()) touch.Add({"DEL", guard});
    touch.Add({"EXEC"});
    is_in_doubt_ = link.Call(touch).back().IsNull();
    return Reply::NullArray();
  }
  if (!has_conditions_) FailIfAnyExists(link, batch);

  CommandList begin;
  begin.Add({"SELECT", "0"});
  begin.Add({"MULTI"});
  has_conditions_ ? begin.Add({"SESHAT.ATOMIC", "NX"}) : begin.Add({"SESHAT.ATOMIC"});
  begin.Add({"DEL", guard});  // or SWAPDB would move it to another database
  link.Call(begin);
  if (!batch.commands.empty()) Queue(link, batch);
  CommandList end;
  end.Add({"SELECT", "0"});
  if (!left_guard_.empty() && left_guard_ != guard) end.Add({"DEL", left_guard_});
  next.empty() ? end.Add({"DEL", guard}) : end.Add({"SET", guard, next});
  end.Add({"EXEC"});
  is_in_doubt_ = true;
  std::vector<Reply> replies = link.Ask(end);
  is_in_doubt_ = false;
  const auto error = std::ranges::find_if(replies, &Reply::IsError);
  if (error != replies.end()) throw RefusalOf(link, batch, error->text);
  return std::move(replies.back());
}

// A server closes the connection at a request that exceeds its limits, and its error may be lost.
void ImportTarget::Queue(ServerLink& link, const ImportBatch& batch) {
  std::vector<Reply> replies;
  try {
    replies = link.Ask(batch.commands);
  } catch (const ImportFailure& failure) {
    const std::string reason = failure.error.message().substr(link.name().size() + 2);
    if (IsTemporaryError(reason) || ++queuing_breaks_ < kQueuingBreaksMax) throw;
    throw RefusalOf(link, batch,
                    "it closes the connection; a request has at most 1048576 arguments, and "
                    "limits.request_bytes_max");
  }
  queuing_breaks_ = 0;
  for (std::size_t i = 0; i < replies.size(); ++i) {
    if (!replies[i].IsError()) continue;
    if (IsSizeError(replies[i].text)) throw RefusalOf(link, batch, replies[i].text);
    try {
      link.Check(replies[i], batch.commands, i);
    } catch (const ImportFailure& failure) {
      throw Refusal{failure};
    }
  }
}

ImportTarget::Refusal ImportTarget::RefusalOf(const ServerLink& link, const ImportBatch& batch,
                                              std::string_view error) {
  constexpr std::string_view kAborted = "EXECABORT Transaction discarded because of: ";
  constexpr std::string_view kFailed = "ERR SESHAT.ATOMIC: command ";  // "N failed: ERROR"
  if (error.starts_with(kAborted)) error.remove_prefix(kAborted.size());
  std::string what = link.name() + " refused a transaction";
  std::optional<std::size_t> failed_command;
  if (error.starts_with(kFailed)) {
    error.remove_prefix(kFailed.size());
    const auto number = ParseInteger(error.substr(0, error.find(' '))).value_or(0);
    failed_command = static_cast<std::size_t>(number) - kCommandsBeforeBatch;
    const CommandWords words = CommandOfBatch(batch, *failed_command);
    what = (words.empty() ? "writing the checkpoint" : DescribeCommand(words)) +
           " failed in the target";
    error.remove_prefix(error.find(": ") + 2);
  } else if (!batch.commands.empty()) {
    what += " that ends with " + batch.commands.Describe(batch.commands.size() - 1);
  }
  what += ": " + EscapedText(error);
  if (IsTemporaryError(error)) FailImport(ErrorCode::kUnavailable, "{}", what);
  return {{Error(ErrorCode::kIo, what)},
          !failed_command && IsSizeError(error),
          error.starts_with("BUSYKEY "),
          failed_command};
}

// Then no new key can exist, and looking each one up would only slow the import. A count that has
// differed once is not trusted again, because keys that expire could make up for those of others.
bool ImportTarget::HasOnlyCopiedKeys(ServerLink& link, std::uint64_t database) {
  if (has_other_keys_) return false;
  CommandList count;
  count.Add({"SELECT", std::to_string(database)});
  count.Add({"DBSIZE"});
  const std::int64_t own_keys = database != 0 ? 0 : left_guard_.empty() ? 1 : 2;
  has_other_keys_ = link.Call(count)[1].integer != copied_[database] + own_keys;
  return !has_other_keys_;
}

void ImportTarget::FailIfAnyExists(ServerLink& link, const ImportBatch& batch) {
  for (const auto& [database, names] : batch.new_keys) {
    if (HasOnlyCopiedKeys(link, database)) continue;
    const CommandWords existing = ExistingOn(link, database, names);
    if (existing.empty()) continue;
    // An earlier attempt may have been applied just now. If so, the next one finds that out.
    link.Call({"SELECT", "0"});
    if (link.Call({"GET", kCheckpointKey}).text != stored_) {
      FailImport(ErrorCode::kUnavailable, "{}: the checkpoint has changed", link.name());
    }
    FailAsExisting(database, existing[0]);
  }
}

}  // namespace seshat
