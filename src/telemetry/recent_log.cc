#include "recent_log.h"

#include <algorithm>
#include <string_view>
#include <utility>
#include <vector>

namespace seshat {
namespace {

constexpr std::size_t kSharedTextBytesMax = 1024;

std::string ShareableLine(LogEvent event) {
  std::deque<std::string> texts;
  const auto cut = [&](std::string_view& text, std::size_t shareable_bytes) {
    const std::size_t kept = std::min(shareable_bytes, kSharedTextBytesMax);
    if (text.size() > kept) text = texts.emplace_back(text.substr(0, kept)).append(kOmittedText);
  };
  cut(event.message, event.shareable_bytes);
  std::vector<LogField> fields(event.fields.begin(), event.fields.end());
  for (LogField& field : fields) cut(field.text, field.shareable_bytes);
  event.fields = fields;
  return ToJsonLine(event) + "\n";
}

}  // namespace

void RecentLog::Add(const LogEvent& event) {
  // Clients could push out the node's own events with these, and little of them would remain.
  if (event.target == "client" || event.target == "audit") return;
  std::string line = ShareableLine(event);
  const MutexLock lock(mutex_);
  bytes_ += line.size();
  lines_.push_back(std::move(line));
  while (bytes_ > kBytesMax) {
    bytes_ -= lines_.front().size();
    lines_.pop_front();
  }
}

std::string RecentLog::Text() const {
  std::string text;
  const MutexLock lock(mutex_);
  text.reserve(bytes_);
  for (const std::string& line : lines_) text += line;
  return text;
}

}  // namespace seshat
