#include "import_batch.h"

#include "command_split.h"
#include "held_expiry.h"
#include "seshat/rdb/aof_reader.h"

namespace seshat {
namespace {

// Each word may rewrite a page of 2 KiB, and a transaction across shards may write 48 MiB.
constexpr std::size_t kBatchWords = 4096;
constexpr std::size_t kBatchBytes = std::size_t{1} << 20;
// A transaction of the source stays whole up to this many times the size of a batch.
constexpr std::size_t kWholeTransactionFactor = 4;

using TakeCommand = std::function<void(std::uint64_t database, const CommandWords&)>;

// Consumes the SELECTs that a BatchBuilder has written.
auto WithDatabase(TakeCommand take) {
  return [take = std::move(take), database = std::uint64_t{0}](const CommandWords& words) mutable {
    if (words[0] != "SELECT") return take(database, words);
    database = std::stoull(words[1]);
  };
}

void ForEachCommandOf(const ImportBatch& batch, TakeCommand take) {
  auto pass = WithDatabase(std::move(take));
  if (batch.long_transaction) return batch.long_transaction->Drain(pass);
  ByteInput input{std::string_view(batch.commands.bytes())};
  for (CommandWords words; ReadAofCommand(input, words).value();) pass(words);
}

// Of the commands from `first` to before `end`, as a batch of their own.
std::vector<BatchBoundary> BoundariesOfPart(const ImportBatch& batch, std::size_t first,
                                            std::size_t end) {
  std::vector<BatchBoundary> part;
  for (BatchBoundary boundary : batch.boundaries) {
    if (boundary.command_count > end) break;
    if (boundary.command_count <= first) {
      boundary.position.applied_count += first - std::exchange(boundary.command_count, first);
      part.clear();
    }
    boundary.command_count -= first;
    part.push_back(std::move(boundary));
  }
  return part;
}

// `is_full` gets a part, and the index in the batch of the command after it. The first part has the
// batch's counts and conditions.
void CutBatch(const ImportBatch& batch,
              const std::function<bool(const CommandList&, std::size_t)>& is_full,
              const std::function<void(const ImportBatch&)>& take) {
  ImportBatch part = batch;
  part.commands = {};
  part.long_transaction.reset();
  std::uint64_t selected = 0;
  std::size_t first = 0;
  std::size_t index = 0;
  bool follows_condition = false;
  ForEachCommandOf(batch, [&](std::uint64_t database, const CommandWords& words) {
    // FLUSHALL releases expiry, so it stays with the command that holds it again.
    if (words[0] != kExpiryCommand && !follows_condition && is_full(part.commands, index)) {
      part.boundaries = BoundariesOfPart(batch, std::exchange(first, index), index);
      const std::vector<BatchBoundary> at_end = BoundariesOfPart(batch, index, index);
      part.position = at_end.empty() ? std::nullopt : std::optional(at_end[0].position);
      take(part);
      part = {.only_slot = batch.only_slot, .primary = batch.primary};
      selected = 0;
    }
    if (std::exchange(selected, database) != database) {
      part.commands.Add({"SELECT", std::to_string(database)});
    }
    part.commands.Add(words);
    follows_condition = words[0] == "EXISTS";
    ++index;
  });
  part.boundaries = BoundariesOfPart(batch, first, index);
  part.position = batch.position;
  take(part);
}

}  // namespace

std::vector<ImportBatch> HalveBatch(const ImportBatch& batch, bool may_cut_transaction) {
  std::size_t count = 0;
  ForEachCommandOf(batch, [&](std::uint64_t, const CommandWords&) { ++count; });
  std::vector<std::size_t> cuts;
  for (const BatchBoundary& boundary : batch.boundaries) {
    const std::size_t before = boundary.command_count;
    if (before > 0 && before < count) cuts.push_back(before);
  }
  if (count < 2 || (cuts.empty() && !may_cut_transaction)) return {};
  const std::size_t cut = cuts.empty() ? count / 2 : cuts[cuts.size() / 2];
  std::vector<ImportBatch> halves;
  CutBatch(
      batch, [&](const CommandList&, std::size_t index) { return index >= cut && halves.empty(); },
      [&](const ImportBatch& half) { halves.push_back(half); });
  if (halves.size() == 1) halves.clear();
  return halves;
}

void CutLongTransaction(const ImportBatch& batch,
                        const std::function<void(const ImportBatch&)>& take) {
  const auto is_full = [](const CommandList& part, std::size_t) {
    return part.word_count() >= kBatchWords || part.bytes().size() >= kBatchBytes;
  };
  CutBatch(batch, is_full, take);
}

CommandWords CommandOfBatch(const ImportBatch& batch, std::size_t index) {
  CommandWords found;
  std::size_t count = 0;
  ForEachCommandOf(batch, [&](std::uint64_t, const CommandWords& words) {
    if (count++ == index) found = words;
  });
  return found;
}

void ReplaceCommandOfBatch(ImportBatch& batch, std::size_t index, const CommandWords& replacement) {
  const CommandList old = std::exchange(batch.commands, {});
  ByteInput input{std::string_view(old.bytes())};
  std::size_t count = 0;
  for (CommandWords words; ReadAofCommand(input, words).value();) {
    batch.commands.Add(words[0] != "SELECT" && count++ == index ? replacement : words);
  }
}

void BatchBuilder::Select(std::uint64_t database) {
  if (database != database_) EndStrings();
  database_ = database;
}

void BatchBuilder::Add(std::initializer_list<std::string_view> words) {
  reached_ ? AddWhole(CommandWords(words.begin(), words.end())) : Commands().Add(words);
}

void BatchBuilder::Add(const CommandWords& words) {
  SplitCommand(words, [this](const CommandWords& part) { AddWhole(part); });
}

void BatchBuilder::AddWhole(const CommandWords& words) {
  if (!reached_) return Commands().Add(words);
  if (++open_.command_count <= reached_->applied_count) return;
  if (std::exchange(open_.database, database_) != database_) {
    open_.commands.Add({"SELECT", std::to_string(database_)});
  }
  open_.commands.Add(words);
  open_.word_count += words.size();
  for (const std::string& word : words) open_.bytes += word.size();
}

void BatchBuilder::AddString(std::string key, std::string value, bool if_absent) {
  if (reached_) return Add({"SET", key, value});
  if (strings_.empty()) strings_.emplace_back(if_absent ? "MSETNX" : "MSET");
  string_bytes_ += key.size() + value.size();
  strings_.push_back(std::move(key));
  strings_.push_back(std::move(value));
}

CommandList& BatchBuilder::Commands() {
  EndStrings();
  EnterDatabase(database_);
  return batch_.commands;
}

void BatchBuilder::EndStrings() {
  if (strings_.empty()) return;
  EnterDatabase(database_);
  batch_.commands.Add(strings_);
  strings_.clear();
  string_bytes_ = 0;
}

void BatchBuilder::EnterDatabase(std::uint64_t database) {
  if (batch_database_ != database) batch_.commands.Add({"SELECT", std::to_string(database)});
  batch_database_ = database;
}

bool BatchBuilder::IsFull() const {
  return batch_.commands.word_count() + strings_.size() >= kBatchWords ||
         batch_.commands.bytes().size() + string_bytes_ >= kBatchBytes;
}

void BatchBuilder::Reach(const StreamPosition& position) {
  const bool ends_snapshot = !reached_;
  if (!ends_snapshot) EndTransaction(position);
  batch_.position = reached_ = position;
  if (ends_snapshot || batch_.long_transaction || IsFull()) Flush();
}

void BatchBuilder::EndTransaction(const StreamPosition& position) {
  const bool is_long = open_.word_count > kWholeTransactionFactor * kBatchWords ||
                       open_.bytes > kWholeTransactionFactor * kBatchBytes;
  if (is_long) Flush();
  if (batch_.boundaries.empty()) batch_.boundaries.push_back({0, *reached_});
  if (is_long) {
    batch_.long_transaction = std::make_shared<CommandSpool>(std::move(open_.commands));
  } else {
    std::size_t count = batch_.boundaries.back().command_count;
    open_.commands.Drain(WithDatabase([&](std::uint64_t database, const CommandWords& words) {
      EnterDatabase(database);
      batch_.commands.Add(words);
      ++count;
    }));
    if (count == batch_.boundaries.back().command_count) batch_.boundaries.pop_back();
    batch_.boundaries.push_back({count, position});
  }
  open_ = {};
}

void BatchBuilder::AllowCut() {
  began_within_key_ = false;
  if (!reached_ && IsFull()) Flush();
}

void BatchBuilder::AllowCutWithin(std::string_view key) {
  if (reached_ || !IsFull()) return;
  if (began_within_key_) batch_.only_slot = SlotOf(key);
  Flush();
  began_within_key_ = true;
}

void BatchBuilder::Flush() {
  EndStrings();
  if (!batch_.position && (reached_ || (batch_.commands.empty() && batch_.expired_count == 0))) {
    return;
  }
  batch_database_ = 0;
  deliver_(std::exchange(batch_, {}));
}

}  // namespace seshat
