// The node's log: one line per event, JSON for machines or coloured text for a terminal.
//
// Only the composition logs. Lower layers report through return values, metrics and callbacks, so
// that they run unchanged in tests and simulations.
#pragma once

#include <concepts>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <optional>
#include <source_location>
#include <span>
#include <string>
#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/base/log_level.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"

namespace seshat {

enum class LogFormatSetting { kAuto, kJson, kText };

// Replaces what must not leave the node in diagnostics.
inline constexpr std::string_view kOmittedText = "(omitted)";

// A text for the log, and how much of its beginning ShareableLog may show: all of a literal, and
// nothing of any other text unless it is marked. Lifetime: a view.
struct LogText {
  template <std::size_t kSize>
  constexpr LogText(const char (&literal)[kSize]) : text(literal), shareable_bytes(text.size()) {}
  template <std::size_t kSize>
  LogText(char (&buffer)[kSize]) : text(buffer) {}
  template <std::convertible_to<std::string_view> Text>
  LogText(const Text& any) : text(any) {}

  // Pre: `safe` cannot contain a secret, key or value. The message of an Error can.
  static LogText Shareable(std::string_view safe) { return {safe, safe.size()}; }
  // For "what happened: cause". Pre: as Shareable, up to the first ": ".
  static LogText ShareableUpToCause(std::string_view whole) {
    const std::size_t colon = whole.find(": ");
    return {whole, colon == std::string_view::npos ? whole.size() : colon + 2};
  }

  std::string_view text = {};
  std::size_t shareable_bytes = 0;

 private:
  LogText(std::string_view whole, std::size_t shareable)
      : text(whole), shareable_bytes(shareable) {}
};

// A named value of an event. Lifetime: views, valid during the call only.
struct LogField {
  enum class Kind { kText, kNumber, kSwitch };

  LogField(std::string_view field_name, std::string_view value)
      : name(field_name), kind(Kind::kText), text(value) {}
  LogField(std::string_view field_name, const char* value)
      : LogField(field_name, std::string_view(value)) {}
  LogField(std::string_view field_name, const std::string& value)
      : LogField(field_name, std::string_view(value)) {}
  LogField(std::string_view field_name, LogText value)
      : name(field_name), text(value.text), shareable_bytes(value.shareable_bytes) {}
  LogField(std::string_view field_name, std::uint64_t value)
      : name(field_name), kind(Kind::kNumber), number(value) {}
  LogField(std::string_view field_name, bool value)
      : name(field_name), kind(Kind::kSwitch), number(value ? 1 : 0) {}

  std::string_view name;
  Kind kind = Kind::kText;
  std::string_view text;
  std::uint64_t number = 0;
  std::size_t shareable_bytes = 0;  // 0 unless the value was given as a LogText
};

// What an event is about, where it applies. These are members of their own in each line, so that
// one search finds all that happened to a group, in a term or for a request.
struct LogScope {
  std::optional<GroupId> group = {};
  std::optional<Term> term = {};
  TraceContext trace = {};  // of a request that is traced
};

struct LogEvent {
  UnixMillis time = {};
  LogLevel level = LogLevel::kInfo;
  std::string_view target = {};
  std::string_view thread = {};
  std::string_view file = {};  // without folders
  unsigned line = 0;
  NodeId node = kNoNode;  // kNoNode: not known yet
  LogScope scope = {};
  std::string_view message = {};
  std::span<const LogField> fields = {};
  std::size_t shareable_bytes = 0;  // of the message
};

// An event as a line of text. Pure, so that tests see exactly what is written.
// {"time":"2026-01-31T23:59:59.123Z","level":...,"fields":{...}}, without a newline. Bytes that are
// not ASCII are kept when they are valid in JSON, control characters are escaped.
std::string ToJsonLine(const LogEvent& event);
// "[target] message name=value ... (file:line)".
std::string ToTextLine(const LogEvent& event);

// Sets level and format, and the node that each line names. `LogFormatSetting::kAuto` looks whether
// stderr is a terminal. Until then events from info up go to stderr as kAuto has it.
// Threads: once, before other threads log.
void StartLog(LogLevel level, LogFormatSetting format, NodeId node);

// Threads: thread-safe.
void SetLogLevel(LogLevel level);

// Writes one event to stderr. `target` is the part of the node that speaks ("raft", "transport").
// Of events that come over and over only the first are written, and then once a minute how many
// more there were (RepeatLimiter); kFatal is always written.
// Threads: thread-safe; may block on stderr, so it is for events, not for each request.
void Log(LogLevel level, std::string_view target, LogText message,
         std::initializer_list<LogField> fields = {}, const LogScope& scope = {},
         const std::source_location& where = std::source_location::current());

// The latest events as JSON lines, oldest first, without secrets, keys or values (RecentLog).
// Threads: thread-safe.
std::string ShareableLog();

// The same at the level kInfo, but neither the log level nor repetition suppresses it.
void LogAlways(std::string_view target, std::string_view message,
               std::initializer_list<LogField> fields,
               const std::source_location& where = std::source_location::current());

// Tells what was held back, if a minute has passed. Log does so, too: this is for quiet times.
// Threads: thread-safe.
void ReportRepeats();

// Gives each event that is written to `listener`, too, from now on; an empty one ends that.
// Threads:  thread-safe. The listener runs on the threads that log, on several at once, and holds
//           them up: it copies what it needs and returns. What it logs itself is written, but not
//           given to it.
// Lifetime: of the event: until the listener returns. Calls that have begun may go on after the
//           listener was replaced, so it shares ownership of what it uses.
void SetLogListener(std::function<void(const LogEvent&)> listener);

// Tells what was held back, and writes out what is buffered. For the end of the process.
void FlushLog();

}  // namespace seshat
