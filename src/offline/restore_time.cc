#include "seshat/offline/restore_time.h"

#include <absl/strings/ascii.h>
#include <absl/strings/numbers.h>
#include <absl/strings/str_join.h>
#include <absl/strings/str_split.h>
#include <absl/time/time.h>
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <ctime>
#include <optional>
#include <regex>
#include <set>
#include <vector>

#include "seshat/base/integer_text.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

using TimeWords = std::vector<std::string>;

std::unexpected<Error> NotATime() {
  return MakeError(ErrorCode::kInvalidArgument,
                   "allowed: latest, now, before-flush, \"10 minutes ago\", \"yesterday 2:30pm\", "
                   "a Unix time, or "
                   "\"2026-12-29 14:30:05\" with an optional zone such as UTC, +01:00 or "
                   "Europe/Berlin");
}

// "10 minutes", "an hour", "1h30m"
std::optional<std::uint64_t> ParseAgeMs(const TimeWords& words) {
  std::string compact;
  for (const std::string& each : words) {
    // ParseDurationIn refuses a capital M, which may mean months.
    std::string word = each.ends_with('M') ? each : absl::AsciiStrToLower(each);
    if (word == "a" || word == "an") word = "1";
    const std::size_t digits = std::min(word.find_first_not_of("0123456789."), word.size());
    if (digits > 0 && !compact.empty() && absl::ascii_isdigit(compact.back())) return std::nullopt;
    for (const std::string unit : {"second", "sec", "minute", "min", "hour", "hr", "day"}) {
      if (word.substr(digits) == unit || word.substr(digits) == unit + "s") word.resize(digits + 1);
    }
    if (word != "and") compact += word;
  }
  if (compact.empty() || !absl::ascii_isalpha(compact.back())) return std::nullopt;
  return ParseDurationIn(std::chrono::milliseconds(1), compact);
}

std::optional<UnixMillis> ParseUnixTime(std::string_view word) {
  if (word.starts_with('@')) word.remove_prefix(1);
  const std::optional<std::int64_t> number = ParseInteger(word);
  if (number <= 0 || (word.size() != 10 && word.size() != 13)) return std::nullopt;
  return UnixMillis{word.size() == 10 ? *number * 1000 : *number};
}

// By the C library, as `date` does it. Unlike Abseil, it also takes rules such as TZ=JST-9.
std::tm LocalTimeAt(absl::Time time) {
  ::tzset();
  const std::time_t seconds = absl::ToTimeT(time);
  std::tm local = {};
  ::localtime_r(&seconds, &local);
  return local;
}

// The C library takes a zone that it does not know for UTC.
Status CheckLocalZone() {
  const char* const variable = std::getenv("TZ");
  const std::string name = variable == nullptr ? "" : variable;
  const std::regex rule(R"(:?$|:?(<[^>]{3,}>|[A-Za-z]{3,})[-+]?\d[^ ]*)");
  absl::TimeZone zone;
  if (std::regex_match(name, rule) ||
      absl::LoadTimeZone(name.substr(name.starts_with(':') ? 1 : 0), &zone)) {
    return {};
  }
  return MakeError(ErrorCode::kInvalidArgument,
                   fmt::format("TZ={:?} names no time zone; correct it, or give the time with a "
                               "zone such as UTC, +01:00 or Europe/Berlin",
                               name));
}

// Empty `zone`: the local one.
absl::Duration OffsetAt(absl::Time time, const std::optional<absl::TimeZone>& zone) {
  return absl::Seconds(zone ? zone->At(time).offset : LocalTimeAt(time).tm_gmtoff);
}

absl::TimeZone FixedZone(absl::Duration offset) {
  return absl::FixedTimeZone(static_cast<int>(absl::ToInt64Seconds(offset)));
}

std::optional<absl::TimeZone> ZoneNamed(const std::string& word) {
  const std::string upper = absl::AsciiStrToUpper(word);
  if (upper == "UTC" || upper == "GMT") return absl::UTCTimeZone();
  absl::TimeZone zone;
  const bool is_name = absl::ascii_isalpha(word.front()) && word.contains('/');
  if (is_name && absl::LoadTimeZone(word, &zone)) return zone;
  return std::nullopt;
}

// Reads a time without an offset as UTC. `suffix` is the format of the offset, if any.
std::optional<absl::Time> ParseDateAndTime(const std::string& text, const char* suffix) {
  for (const char* const clock : {"%ET%H:%M:%E*S", "%ET%H:%M", " %H:%M:%E*S", " %H:%M",
                                  " %I:%M:%E*S %p", " %I:%M %p", " %I %p"}) {
    absl::Time time;
    if (absl::ParseTime(fmt::format("%E4Y-%m-%d{}{}", clock, suffix), text, &time, nullptr))
      return time;
  }
  return std::nullopt;
}

// The zone of an offset at the end of a time, as in "04:02:59 +14:00".
std::optional<absl::TimeZone> ZoneOfOffset(const std::string& text) {
  const std::size_t begin = std::min(text.find_last_of("+-Zz"), text.size());
  absl::Time epoch;
  if (!absl::ParseTime("%Ez", text.substr(begin), &epoch, nullptr)) return std::nullopt;
  return FixedZone(absl::UnixEpoch() - epoch);
}

Result<absl::Time> InZone(absl::Time as_utc, const std::optional<absl::TimeZone>& zone) {
  if (!zone) SESHAT_TRY(CheckLocalZone());
  std::set<absl::Time> found;
  for (const int days : {-1, 0, 1}) {
    const absl::Duration offset = OffsetAt(as_utc + absl::Hours(24 * days), zone);
    if (OffsetAt(as_utc - offset, zone) == offset) found.insert(as_utc - offset);
  }
  if (found.size() == 1) return *found.begin();
  return MakeError(ErrorCode::kInvalidArgument,
                   "a clock change skips or repeats this time; give an offset such as +01:00");
}

Result<absl::Time> ParseCalendarTime(const TimeWords& words, absl::Time now) {
  std::optional<absl::TimeZone> named;
  std::optional<int> days_ago;
  TimeWords rest;
  for (const std::string& word : words) {
    const std::string lower = absl::AsciiStrToLower(word);
    if (lower.starts_with("infinite")) return NotATime();  // Abseil accepts it in any format
    if (const auto zone = ZoneNamed(word); zone && !named) {
      named = zone;
    } else if (!days_ago && (lower == "today" || lower == "yesterday")) {
      days_ago = lower == "today" ? 0 : 1;
    } else if (lower != "at") {
      rest.push_back(word);
    }
  }
  const std::string text = absl::StrJoin(rest, " ");
  const absl::Duration offset = OffsetAt(now, named ? named : ZoneOfOffset(text));
  const absl::CivilDay day = absl::ToCivilDay(now, FixedZone(offset)) - days_ago.value_or(0);
  TimeWords readings{absl::FormatCivilTime(day) + " " + text};
  if (!days_ago) readings.insert(readings.end(), {text, text + " 00:00"});
  for (const std::string& reading : readings) {
    if (const auto time = ParseDateAndTime(reading, "")) return InZone(*time, named);
    if (const auto time = ParseDateAndTime(reading, " %Ez"); time && !named) return *time;
  }
  return NotATime();
}

}  // namespace

Result<RestoreTime> ParseRestoreTime(std::string_view text, UnixMillis now) {
  using Kind = RestoreTime::Kind;
  TimeWords words = absl::StrSplit(std::string(text), absl::ByAnyChar(" \t\n,"), absl::SkipEmpty());
  if (words.empty()) return NotATime();
  std::optional<std::uint64_t> clock;
  if (words.size() > 2 && words[words.size() - 2] == "clock") {
    if (!absl::SimpleAtoi(words.back(), &clock.emplace())) return NotATime();
    words.resize(words.size() - 2);
  }
  const std::string name = absl::AsciiStrToLower(absl::StrJoin(words, "-"));
  if (name == "latest" && !clock) return RestoreTime{Kind::kLatest, now};
  if (name == "before-flush" && !clock) return RestoreTime{Kind::kBeforeFlush, now};
  if (name == "now") return RestoreTime{Kind::kTime, now, clock};
  if (const auto time = ParseUnixTime(name)) return RestoreTime{Kind::kTime, *time, clock};
  if (absl::AsciiStrToLower(words.back()) == "ago") {
    words.pop_back();
    const std::optional<std::uint64_t> age_ms = ParseAgeMs(words);
    if (!age_ms || *age_ms > static_cast<std::uint64_t>(now.value)) return NotATime();
    return RestoreTime{Kind::kTime, {now.value - static_cast<std::int64_t>(*age_ms)}, clock};
  }
  SESHAT_TRY_ASSIGN(const absl::Time time,
                    ParseCalendarTime(words, absl::FromUnixMillis(now.value)));
  return RestoreTime{Kind::kTime, {absl::ToUnixMillis(time)}, clock};
}

std::string LocalTimeText(UnixMillis time) {
  const absl::Time moment = absl::FromUnixMillis(time.value);
  const absl::Duration offset = OffsetAt(moment, std::nullopt);
  const bool is_utc = offset == absl::ZeroDuration();
  return absl::FormatTime(is_utc ? "%F %H:%M:%E3S UTC" : "%F %H:%M:%E3S %Ez", moment,
                          FixedZone(offset));
}

}  // namespace seshat
