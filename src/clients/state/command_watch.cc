#include "seshat/clients/command_watch.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <utility>

namespace seshat {
namespace {

constexpr std::string_view kRedacted = "(redacted)";
// Source: Redis 7.0.15, slowlog.h and latency.h.
constexpr std::size_t kArgumentsMax = 32;
constexpr std::size_t kArgumentBytesMax = 128;
constexpr std::size_t kSamplesMax = 160;

// As Redis's MONITOR writes it: sdscatrepr.
void AppendQuoted(std::string& line, std::string_view text) {
  constexpr std::string_view kPlain = "\\\"\n\r\t\a\b";
  constexpr std::string_view kLetters = "\\\"nrtab";
  line += '"';
  for (char c : text) {
    if (const std::size_t place = kPlain.find(c); place != std::string_view::npos) {
      line += '\\';
      line += kLetters[place];
    } else if (c >= ' ' && c <= '~') {
      line += c;
    } else {
      line += fmt::format("\\x{:02x}", static_cast<unsigned char>(c));
    }
  }
  line += '"';
}

std::vector<std::string> CutArguments(const std::vector<std::string_view>& arguments) {
  const bool has_more = arguments.size() > kArgumentsMax;
  const std::size_t shown = has_more ? kArgumentsMax - 1 : arguments.size();
  std::vector<std::string> cut;
  for (std::size_t i = 0; i < shown; ++i) {
    std::string_view text = arguments[i];
    cut.emplace_back(text.substr(0, kArgumentBytesMax));
    if (text.size() > kArgumentBytesMax) {
      cut.back() += fmt::format("... ({} more bytes)", text.size() - kArgumentBytesMax);
    }
  }
  if (has_more) cut.push_back(fmt::format("... ({} more arguments)", arguments.size() - shown));
  return cut;
}

// The arguments as others may see them: passwords are "(redacted)".
std::vector<std::string_view> ShownArguments(const CommandSpec& spec, Arguments arguments) {
  std::vector<std::string_view> shown(arguments.begin(), arguments.end());
  for (std::size_t i = 1; spec.node.is_secret != nullptr && i < shown.size(); ++i) {
    if (spec.node.is_secret(arguments, i)) shown[i] = kRedacted;
  }
  return shown;
}

}  // namespace

void Monitors::Add(std::shared_ptr<Inbox> inbox) {
  MutexLock lock(mutex_);
  inboxes_.push_back(std::move(inbox));
  any_.store(true, std::memory_order_relaxed);
}

void Monitors::Remove(const std::shared_ptr<Inbox>& inbox) {
  MutexLock lock(mutex_);
  std::erase(inboxes_, inbox);
  any_.store(!inboxes_.empty(), std::memory_order_relaxed);
}

std::string Monitors::Line(UnixMillis now, int database, std::string_view caller,
                           const CommandSpec& spec, Arguments arguments) {
  std::string line =
      fmt::format("{}.{:03}000 [{} {}]", now.value / 1000, now.value % 1000, database, caller);
  for (std::string_view argument : ShownArguments(spec, arguments)) {
    line += ' ';
    AppendQuoted(line, argument);
  }
  return line;
}

void Monitors::Tell(std::string line) {
  const auto message = std::make_shared<const Reply>(Reply::Simple(std::move(line)));
  MutexLock lock(mutex_);
  for (const std::shared_ptr<Inbox>& inbox : inboxes_) inbox->Put(message);
}

void SlowLog::Add(SlowCommand command, const CommandSpec& spec, Arguments arguments,
                  std::size_t entries_max) {
  command.arguments = CutArguments(ShownArguments(spec, arguments));
  MutexLock lock(mutex_);
  command.id = next_id_++;
  Push(std::move(command), entries_max);
}

void AccessLog::Add(RefusedAccess refused, std::size_t entries_max) {
  // Redis counts a refusal with an equal one among the last ten, if that is at most a minute old.
  constexpr std::ptrdiff_t kCompared = 10;
  constexpr std::int64_t kTogetherMs = 60'000;
  MutexLock lock(mutex_);
  const auto end = newest_first_.begin() + std::min(kCompared, std::ssize(newest_first_));
  const auto known = std::find_if(newest_first_.begin(), end, [&](const RefusedAccess& other) {
    return refused.reason == other.reason && refused.context == other.context &&
           refused.object == other.object && refused.user == other.user &&
           std::abs(refused.at.value - other.at.value) <= kTogetherMs;
  });
  refused.id = known != end ? known->id : next_id_++;
  refused.first_at = known != end ? known->first_at : refused.at;
  if (known != end) {
    refused.count += known->count;
    newest_first_.erase(known);
  }
  Push(std::move(refused), entries_max);
}

void LatencyMonitor::Add(std::string_view event, UnixMillis now, Duration took) {
  const Sample sample{
      .at_s = now.value / 1000,
      .took_ms = std::chrono::duration_cast<std::chrono::milliseconds>(took).count()};
  MutexLock lock(mutex_);
  Event& known = events_[std::string(event)];
  known.max_ms = std::max(known.max_ms, sample.took_ms);
  if (!known.samples.empty() && known.samples.back().at_s == sample.at_s) {
    known.samples.back().took_ms = std::max(known.samples.back().took_ms, sample.took_ms);
    return;
  }
  known.samples.push_back(sample);
  if (known.samples.size() > kSamplesMax) known.samples.pop_front();
}

std::map<std::string, LatencyMonitor::Event, std::less<>> LatencyMonitor::Events() const {
  MutexLock lock(mutex_);
  return events_;
}

std::size_t LatencyMonitor::Clear() {
  MutexLock lock(mutex_);
  return std::exchange(events_, {}).size();
}

bool LatencyMonitor::Clear(std::string_view event) {
  MutexLock lock(mutex_);
  const auto found = events_.find(event);
  if (found == events_.end()) return false;
  events_.erase(found);
  return true;
}

}  // namespace seshat
