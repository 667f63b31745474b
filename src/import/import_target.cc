#include "import_target.h"

#include <cstddef>
#include <random>
#include <utility>

#include "import_failure.h"
#include "seshat/base/integer_text.h"
#include "seshat/rdb/quoted_text.h"

namespace seshat {
namespace {

std::uint64_t RandomOwner() {
  std::random_device device;
  return std::uniform_int_distribution<std::uint64_t>()(device);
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

ServerClient ConnectToTarget(std::vector<RedisEndpoint> nodes, ImportReport& report) {
  try {
    return {std::move(nodes), report};
  } catch (const ImportFailure& failure) {
    const bool has_answered = failure.error.code() == ErrorCode::kPermissionDenied ||
                              failure.error.code() == ErrorCode::kIo;
    FailImport(ErrorCode::kFailedPrecondition, "{}{}", failure.error.message(),
               has_answered ? "" : "\nIs a node running there? --to is its client address.");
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
  for (const Reply& name : names.items) facts.commands.insert(name.text);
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
  ImportCheckpoint next = checkpoint_.value();
  next.key_count += batch.key_count;
  next.holds_keys |= batch.holds_keys;
  next.holds_fields |= batch.holds_fields;
  if (!next.primaries.empty()) next.primaries[batch.primary].position = batch.position;
  Transact(batch, std::move(next));
  for (const auto& [database, names] : batch.new_keys) copied_[database] += std::ssize(names);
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

void ImportTarget::Transact(const ImportBatch& batch, std::optional<ImportCheckpoint> next) {
  if (next) {
    next->owner = owner_;
    next->sequence = ++sequence_;
  }
  const std::string text = next ? EncodeCheckpoint(*next) : "";
  const std::string guard(batch.only_slot ? GuardIn(*batch.only_slot) : kCheckpointKey);
  std::optional<Reply> replies;
  client_.Retry([&](ServerLink& link) {
    // EXEC gives null also when slots have moved.
    do {
      replies = Attempt(link, batch, guard, text);
    } while (replies && replies->IsNull());
  });
  checkpoint_ = std::move(next);
  if (!batch.only_slot) stored_ = text;
  left_guard_ = batch.only_slot ? guard : "";
  if (replies) return CheckReplies(batch, *replies);
  if (!batch.commands.empty()) {
    report_.Notice(
        "a batch was applied, but its replies were lost; check the result with --verify");
  }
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
  FailIfAnyExists(link, batch);

  CommandList begin;
  begin.Add({"SELECT", "0"});
  begin.Add({"MULTI"});
  link.Call(begin);
  if (!batch.commands.empty()) link.Call(batch.commands);
  CommandList end;
  end.Add({"SELECT", "0"});
  if (!left_guard_.empty() && left_guard_ != guard) end.Add({"DEL", left_guard_});
  next.empty() ? end.Add({"DEL", guard}) : end.Add({"SET", guard, next});
  end.Add({"EXEC"});
  std::vector<Reply> replies = link.Ask(end);
  for (std::size_t i = 0; i + 1 < replies.size(); ++i) link.Check(replies[i], end, i);
  if (replies.back().IsError()) {
    FailImport(ErrorCode::kIo, "{} refused a transaction{}: {}", link.name(),
               batch.commands.empty()
                   ? ""
                   : " that ends with " + batch.commands.Describe(batch.commands.size() - 1),
               EscapedText(replies.back().text));
  }
  return std::move(replies.back());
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
    FailImport(ErrorCode::kIo, "{} exists in the target; --replace overwrites it",
               DescribeKey(database, existing[0]));
  }
}

// The other commands of the transaction were applied, so the stream must not resume after them.
void ImportTarget::CheckReplies(const ImportBatch& batch, const Reply& replies) {
  for (std::size_t i = 0; i < replies.items.size(); ++i) {
    if (!replies.items[i].IsError()) continue;
    const bool is_of_batch = i < batch.commands.size();
    if (is_of_batch && checkpoint_->phase == ImportPhase::kReplay) {
      ImportCheckpoint failed = *checkpoint_;
      failed.phase = ImportPhase::kFailed;
      Store(failed);
    }
    FailImport(ErrorCode::kIo, "{} failed in the target: {}",
               is_of_batch ? batch.commands.Describe(i) : "writing the checkpoint",
               EscapedText(replies.items[i].text));
  }
}

}  // namespace seshat
