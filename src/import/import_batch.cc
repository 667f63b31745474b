#include "import_batch.h"

namespace seshat {
namespace {

// Each word may rewrite a page of 2 KiB, and a transaction across shards may write 48 MiB.
constexpr std::size_t kBatchWords = 4096;
constexpr std::size_t kBatchBytes = std::size_t{1} << 20;
constexpr std::size_t kFactorBetweenPositions = 4;

}  // namespace

void BatchBuilder::Select(std::uint64_t database) {
  if (database != database_) EndStrings();
  database_ = database;
}

void BatchBuilder::AddString(std::string key, std::string value) {
  batch_.position.reset();
  if (strings_.empty()) strings_.emplace_back("MSET");
  string_bytes_ += key.size() + value.size();
  strings_.push_back(std::move(key));
  strings_.push_back(std::move(value));
}

CommandList& BatchBuilder::Commands() {
  batch_.position.reset();
  EndStrings();
  EnterDatabase();
  return batch_.commands;
}

void BatchBuilder::EndStrings() {
  if (strings_.empty()) return;
  EnterDatabase();
  batch_.commands.Add(strings_);
  strings_.clear();
  string_bytes_ = 0;
}

void BatchBuilder::EnterDatabase() {
  if (batch_database_ != database_) batch_.commands.Add({"SELECT", std::to_string(database_)});
  batch_database_ = database_;
}

bool BatchBuilder::IsFull(std::size_t factor) const {
  return batch_.commands.word_count() + strings_.size() >= factor * kBatchWords ||
         batch_.commands.bytes().size() + string_bytes_ >= factor * kBatchBytes;
}

void BatchBuilder::Reach(const StreamPosition& position) {
  batch_.position = position;
  has_had_position_ = true;
  began_within_key_ = false;
  if (IsFull(1)) Flush();
}

void BatchBuilder::AllowCut() {
  began_within_key_ = false;
  if (IsFull(has_had_position_ ? kFactorBetweenPositions : 1)) Flush();
}

void BatchBuilder::AllowCutWithin(std::string_view key) {
  if (!IsFull(has_had_position_ ? kFactorBetweenPositions : 1)) return;
  if (began_within_key_) batch_.only_slot = SlotOf(key);
  Flush();
  began_within_key_ = true;
}

void BatchBuilder::Flush() {
  EndStrings();
  if (batch_.commands.empty() && !batch_.position && batch_.expired_count == 0) return;
  batch_database_ = 0;
  deliver_(std::exchange(batch_, {}));
}

}  // namespace seshat
