#include "import_report.h"

#include <fmt/format.h>

#include "seshat/rdb/quoted_text.h"

namespace seshat {

void ImportReport::Progress(const std::string& text) {
  const MutexLock lock(mutex_);
  const auto now = std::chrono::steady_clock::now();
  if (text == shown_ || now - shown_at_ < std::chrono::seconds(1)) return;
  shown_at_ = now;
  shown_ = text;
  output_.progress(text);
}

void ImportReport::Notice(const std::string& text) {
  const MutexLock lock(mutex_);
  shown_.clear();
  output_.notice(text);
}

void ImportReport::NoticeOnce(const std::string& text) {
  const MutexLock lock(mutex_);
  if (noticed_.insert(text).second) output_.notice(text);
}

void ImportReport::Finding(const std::string& text) {
  const MutexLock lock(mutex_);
  ++finding_count_;
  output_.finding(text);
}

std::uint64_t ImportReport::finding_count() const {
  const MutexLock lock(mutex_);
  return finding_count_;
}

void ImportReport::LeftOut(std::uint64_t database, const std::string& name, std::string_view why) {
  constexpr std::size_t kRememberedMax = 1'000'000;
  const MutexLock lock(mutex_);
  if (!lists_left_out_) return;
  if (left_out_hashes_.size() == kRememberedMax) left_out_hashes_.clear();
  if (!left_out_hashes_.insert(std::hash<std::string>()(name) + database).second) return;
  ++left_out_count_;
  output_.finding(fmt::format("left out: {} {}", DescribeKey(database, name), why));
}

void ImportReport::EndLeftOutList() {
  const MutexLock lock(mutex_);
  lists_left_out_ = false;
}

std::string ImportReport::LeftOutSummary() const {
  const MutexLock lock(mutex_);
  return left_out_count_ == 0 ? "" : fmt::format(" Left out {}.", Counted(left_out_count_, "key"));
}

std::string Counted(std::uint64_t count, const std::string& noun) {
  return fmt::format("{} {}{}", count, noun, count == 1 ? "" : "s");
}

std::string DescribeKey(std::uint64_t database, const std::string& name) {
  const std::string key = "key " + QuotedText(name);
  return database == 0 ? key : fmt::format("{} in database {}", key, database);
}

}  // namespace seshat
