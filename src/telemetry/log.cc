#include "seshat/telemetry/log.h"

#include <fmt/chrono.h>
#include <fmt/format.h>
#include <pthread.h>
#include <spdlog/pattern_formatter.h>
#include <spdlog/sinks/stdout_color_sinks.h>
#include <spdlog/sinks/stdout_sinks.h>
#include <spdlog/spdlog.h>
#include <unistd.h>
#include <utf8cpp/utf8/unchecked.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <ctime>
#include <memory>
#include <utility>

#include "recent_log.h"
#include "repeat_limiter.h"
#include "seshat/base/mutex.h"

namespace seshat {
namespace {

using LogListener = std::function<void(const LogEvent&)>;

class LogState {
 public:
  LogState() { Start(LogLevel::kInfo, LogFormatSetting::kAuto); }

  void Start(LogLevel level, LogFormatSetting format);
  void Write(const LogEvent& event) SESHAT_EXCLUDES(mutex_);
  void SetListener(LogListener listener) SESHAT_EXCLUDES(mutex_) {
    auto shared = listener ? std::make_shared<const LogListener>(std::move(listener)) : nullptr;
    const MutexLock lock(mutex_);
    listener_.swap(shared);
  }

  std::shared_ptr<spdlog::logger> logger;
  NodeId node;
  RepeatLimiter repeats;
  RecentLog recent;

 private:
  bool is_json_ = false;
  std::shared_ptr<spdlog::logger> unfiltered_;  // the callers of Write check the level

  Mutex mutex_;
  std::shared_ptr<const LogListener> listener_ SESHAT_GUARDED_BY(mutex_);
};

// What the library calls a level, and what is written.
struct LevelNames {
  spdlog::level::level_enum in_library;
  std::string_view text;
};

const LevelNames& NamesOf(LogLevel level) {
  static constexpr LevelNames kNames[] = {{spdlog::level::debug, "debug"},
                                          {spdlog::level::info, "info"},
                                          {spdlog::level::warn, "warn"},
                                          {spdlog::level::err, "error"},
                                          {spdlog::level::critical, "error"}};
  return kNames[static_cast<std::size_t>(level)];
}

void LogState::Start(LogLevel level, LogFormatSetting format) {
  is_json_ = format == LogFormatSetting::kJson ||
             (format == LogFormatSetting::kAuto && ::isatty(STDERR_FILENO) == 0);
  if (is_json_) {
    auto sink = std::make_shared<spdlog::sinks::stderr_sink_mt>();
    logger = std::make_shared<spdlog::logger>("seshat", std::move(sink));
    logger->set_pattern("%v");
  } else {
    auto sink = std::make_shared<spdlog::sinks::stderr_color_sink_mt>();
    logger = std::make_shared<spdlog::logger>("seshat", std::move(sink));
    logger->set_pattern("%Y-%m-%d %H:%M:%S.%e %^%-5l%$ %v");
  }
  logger->set_level(NamesOf(level).in_library);
  logger->flush_on(spdlog::level::info);
  unfiltered_ = logger->clone("seshat");
  unfiltered_->set_level(spdlog::level::trace);
}

void LogState::Write(const LogEvent& event) {
  recent.Add(event);
  const std::string line = is_json_ ? ToJsonLine(event) : ToTextLine(event);
  unfiltered_->log(NamesOf(event.level).in_library, spdlog::string_view_t(line));
  // A listener that hears of what it logs itself would never come to an end.
  thread_local bool is_listening = false;
  if (is_listening) return;
  std::shared_ptr<const LogListener> listener;
  {
    const MutexLock lock(mutex_);
    listener = listener_;
  }
  if (listener == nullptr) return;
  is_listening = true;
  (*listener)(event);
  is_listening = false;
}

// Never destroyed: threads may log while the process exits.
LogState& TheLog() {
  static LogState* const state = new LogState();
  return *state;
}

UnixMillis WallNow() {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {std::chrono::duration_cast<std::chrono::milliseconds>(now).count()};
}

std::string_view FileName(std::string_view path) {
  return path.substr(path.find_last_of('/') + 1);
}

// Some terminals obey the C1 controls, and some readers split lines at U+2028 and U+2029.
bool IsControlCharacter(std::uint32_t code) {
  return code < 0x20 || (code >= 0x7f && code < 0xa0) || code == 0x2028 || code == 0x2029;
}

void AppendJsonText(std::string_view text, std::string& out) {
  out += '"';
  while (!text.empty()) {
    const char* const valid_end = utf8::find_invalid(text.begin(), text.end());
    for (const char* at = text.begin(); at != valid_end;) {
      const char* const begin = at;
      const std::uint32_t code = utf8::unchecked::next(at);
      if (code == '"' || code == '\\' || code == '\n') {
        out += {'\\', code == '\n' ? 'n' : *begin};
      } else if (IsControlCharacter(code)) {
        out += fmt::format("\\u{:04x}", code);
      } else {
        out.append(begin, at);
      }
    }
    if (valid_end == text.end()) break;
    // As Latin-1, which is valid JSON.
    out += fmt::format("\\u{:04x}", static_cast<unsigned char>(*valid_end));
    text = {valid_end + 1, text.end()};
  }
  out += '"';
}

// Ends with a comma.
void AppendJsonMember(std::string_view name, std::string_view text, std::string& out) {
  AppendJsonText(name, out);
  out += ':';
  AppendJsonText(text, out);
  out += ',';
}

std::string TimeText(UnixMillis time) {
  const auto seconds = static_cast<std::time_t>(time.value / 1000);
  return fmt::format("{:%Y-%m-%dT%H:%M:%S}.{:03}Z", fmt::gmtime(seconds), time.value % 1000);
}

void WriteHeldBack(MonotonicTime now) {
  LogState& state = TheLog();
  for (HeldBackEvent& held_back : state.repeats.TakeHeldBack(now)) {
    if (!state.logger->should_log(NamesOf(held_back.event.level).in_library)) continue;
    held_back.event.time = WallNow();
    state.Write(held_back.event);
  }
}

}  // namespace

std::string ToJsonLine(const LogEvent& event) {
  std::string out = "{";
  AppendJsonMember("time", TimeText(event.time), out);
  AppendJsonMember("level", NamesOf(event.level).text, out);
  AppendJsonMember("target", event.target, out);
  AppendJsonMember("thread", event.thread, out);
  AppendJsonMember("file", event.file, out);
  out += fmt::format("\"line\":{},", event.line);
  if (event.node != kNoNode) out += fmt::format("\"node\":{},", event.node.value());
  const LogScope& scope = event.scope;
  if (scope.group) out += fmt::format("\"group\":{},", scope.group->value());
  if (scope.term) out += fmt::format("\"term\":{},", scope.term->value());
  if (scope.trace.IsSet()) {
    AppendJsonMember("trace_id", scope.trace.TraceId(), out);
  }
  AppendJsonMember("message", event.message, out);
  out += "\"fields\":{";
  bool is_first = true;
  for (const LogField& field : event.fields) {
    if (!std::exchange(is_first, false)) out += ',';
    AppendJsonText(field.name, out);
    out += ':';
    if (field.kind == LogField::Kind::kText) {
      AppendJsonText(field.text, out);
    } else if (field.kind == LogField::Kind::kNumber) {
      out += std::to_string(field.number);
    } else {
      out += field.number != 0 ? "true" : "false";
    }
  }
  return out + "}}";
}

std::string ToTextLine(const LogEvent& event) {
  std::string out = fmt::format("[{}] {}", event.target, event.message);
  const LogScope& scope = event.scope;
  if (scope.group) out += fmt::format(" group={}", scope.group->value());
  if (scope.term) out += fmt::format(" term={}", scope.term->value());
  if (scope.trace.IsSet()) out += fmt::format(" trace_id={}", scope.trace.TraceId());
  for (const LogField& field : event.fields) {
    out += fmt::format(" {}=", field.name);
    if (field.kind == LogField::Kind::kText) {
      out += field.text;
    } else if (field.kind == LogField::Kind::kNumber) {
      out += std::to_string(field.number);
    } else {
      out += field.number != 0 ? "yes" : "no";
    }
  }
  // What a peer or a path brings along must not break the line or steer the terminal.
  for (char& c : out) {
    if (static_cast<unsigned char>(c) < 0x20 || c == 0x7f) c = '?';
  }
  return out + fmt::format(" ({}:{})", event.file, event.line);
}

void StartLog(LogLevel level, LogFormatSetting format, NodeId node) {
  TheLog().Start(level, format);
  TheLog().node = node;
}

void SetLogLevel(LogLevel level) {
  TheLog().logger->set_level(NamesOf(level).in_library);
}

void Log(LogLevel level, std::string_view target, LogText message,
         std::initializer_list<LogField> fields, const LogScope& scope,
         const std::source_location& where) {
  LogState& state = TheLog();
  if (!state.logger->should_log(NamesOf(level).in_library)) return;
  char thread[16] = "";
  ::pthread_getname_np(::pthread_self(), thread, sizeof thread);
  const LogEvent event{.time = WallNow(),
                       .level = level,
                       .target = target,
                       .thread = thread,
                       .file = FileName(where.file_name()),
                       .line = where.line(),
                       .node = state.node,
                       .scope = scope,
                       .message = message.text,
                       .fields = fields,
                       .shareable_bytes = message.shareable_bytes};
  if (level != LogLevel::kFatal) {
    ReportRepeats();
    if (!state.repeats.Admit(event)) return;
  }
  state.Write(event);
}

std::string ShareableLog() {
  return TheLog().recent.Text();
}

void LogAlways(std::string_view target, std::string_view message,
               std::initializer_list<LogField> fields, const std::source_location& where) {
  char thread[16] = "";
  ::pthread_getname_np(::pthread_self(), thread, sizeof thread);
  TheLog().Write({.time = WallNow(),
                  .target = target,
                  .thread = thread,
                  .file = FileName(where.file_name()),
                  .line = where.line(),
                  .node = TheLog().node,
                  .message = message,
                  .fields = fields});
}

void ReportRepeats() {
  WriteHeldBack({std::chrono::steady_clock::now().time_since_epoch()});
}

void SetLogListener(std::function<void(const LogEvent&)> listener) {
  TheLog().SetListener(std::move(listener));
}

void FlushLog() {
  WriteHeldBack(kNever);
  TheLog().logger->flush();
}

}  // namespace seshat
