#include "seshat/clients/running_script.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/clients/command_text.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {

Reply ScriptStatistics(Reply running, const LibraryCounts& counts) {
  const Reply lua = MapReply({{"libraries_count", IntegerReply(counts.libraries)},
                              {"functions_count", IntegerReply(counts.functions)}});
  return MapReply({{"running_script", std::move(running)}, {"engines", MapReply({{"LUA", lua}})}});
}

Reply ScriptStatistics(const ScriptStatus& script) {
  const auto ms = std::chrono::duration_cast<std::chrono::milliseconds>(script.duration).count();
  return ScriptStatistics(MapReply({{"name", script.name},
                                    {"command", Reply::Array(BulkItems(script.command))},
                                    {"duration_ms", Reply::Integer(ms)}}),
                          script.counts);
}

Reply ScriptBusy(ScriptKind kind) {
  return BusyWith(kind == ScriptKind::kFunction ? "FUNCTION" : "SCRIPT");
}

void RunningScript::Begin(ScriptKind kind, std::string_view name, Arguments command,
                          const LibraryCounts& counts, MonotonicTime now) {
  const MutexLock lock(mutex_);
  kind_ = kind;
  name_ = name;
  command_.assign(command.begin(), command.end());
  counts_ = counts;
  since_ = now;
  is_overdue_ = false;
  stop_.store(all_stop_, std::memory_order_relaxed);
  runs_.store(true, std::memory_order_relaxed);
}

void RunningScript::End() {
  const MutexLock lock(mutex_);
  runs_.store(false, std::memory_order_relaxed);
}

bool RunningScript::Kill(ScriptKind kind) {
  const MutexLock lock(mutex_);
  if (!runs_.load(std::memory_order_relaxed) || kind_ != kind) return false;
  stop_.store(true, std::memory_order_relaxed);
  return true;
}

void RunningScript::KillIfOverdue(MonotonicTime now, Duration limit) {
  constexpr Duration kLoadingMax = std::chrono::milliseconds(500);  // as in Redis
  if (!runs()) return;
  const MutexLock lock(mutex_);
  if (!runs()) return;
  is_overdue_ = now - since_ >= limit;
  if (is_overdue_ || (command_.empty() && now - since_ > kLoadingMax)) {
    stop_.store(true, std::memory_order_relaxed);
  }
}

bool RunningScript::is_overdue() const {
  const MutexLock lock(mutex_);
  return is_overdue_;
}

void RunningScript::StopAll() {
  const MutexLock lock(mutex_);
  all_stop_ = true;
  stop_.store(true, std::memory_order_relaxed);
}

std::optional<Reply> RunningScript::BusyReply(MonotonicTime now, Duration limit) const {
  if (!runs_.load(std::memory_order_relaxed)) return std::nullopt;
  const MutexLock lock(mutex_);
  if (!runs_.load(std::memory_order_relaxed) || now - since_ < limit) return std::nullopt;
  return ScriptBusy(kind_);
}

std::optional<ScriptStatus> RunningScript::Describe(MonotonicTime now,
                                                    std::size_t command_bytes_max) const {
  const MutexLock lock(mutex_);
  if (!runs_.load(std::memory_order_relaxed)) return std::nullopt;
  ScriptStatus status{.kind = kind_,
                      .name = name_,
                      .duration = std::max(now - since_, Duration::zero()),
                      .counts = counts_};
  std::size_t bytes = 0;
  for (const std::string& word : command_) {
    if (bytes >= command_bytes_max) break;
    status.command.push_back(word.substr(0, command_bytes_max - bytes));
    bytes += word.size() + 1;
  }
  return status;
}

}  // namespace seshat
