#include "seshat/base/setting_text.h"

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <limits>
#include <span>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

__extension__ using WideCount = unsigned __int128;

struct UnitSuffix {
  std::string_view name;
  std::uint64_t factor = 1;
};

// clang-format off
constexpr UnitSuffix kSizeSuffixes[] = {
    {"b", 1},
    {"k", 1'000},             {"kb", 1ULL << 10}, {"ki", 1ULL << 10}, {"kib", 1ULL << 10},
    {"m", 1'000'000},         {"mb", 1ULL << 20}, {"mi", 1ULL << 20}, {"mib", 1ULL << 20},
    {"g", 1'000'000'000},     {"gb", 1ULL << 30}, {"gi", 1ULL << 30}, {"gib", 1ULL << 30},
    {"t", 1'000'000'000'000}, {"tb", 1ULL << 40}, {"ti", 1ULL << 40}, {"tib", 1ULL << 40}};
// In microseconds.
constexpr UnitSuffix kDurationSuffixes[] = {
    {"us", 1}, {"\xc2\xb5s", 1}, {"ms", 1'000}, {"s", 1'000'000}, {"sec", 1'000'000},
    {"m", 60'000'000}, {"min", 60'000'000}, {"h", 3'600'000'000}, {"d", 86'400'000'000}};
// clang-format on

struct Quantity {
  WideCount count = 0;  // rounded down
  bool is_exact = true;
  std::uint64_t factor = 0;  // 0: it had no unit
};

std::string_view TakeUntil(std::string_view& text, std::size_t end) {
  const std::string_view taken = text.substr(0, end);
  text.remove_prefix(taken.size());
  return taken;
}

// Takes a number and its unit, if it has one, from the front of `text`.
std::optional<Quantity> TakeQuantity(std::string_view& text, std::span<const UnitSuffix> units) {
  constexpr std::string_view kDecimalDigits = "0123456789";
  constexpr std::size_t kDigitsMax = 24;  // times any factor fits in 128 bits
  const std::string_view whole = TakeUntil(text, text.find_first_not_of(kDecimalDigits));
  std::string_view fraction;
  if (text.starts_with('.')) {
    text.remove_prefix(1);
    fraction = TakeUntil(text, text.find_first_not_of(kDecimalDigits));
    if (fraction.empty()) return std::nullopt;
  }
  const std::size_t digit_count = whole.size() + fraction.size();
  if (digit_count == 0 || digit_count > kDigitsMax) return std::nullopt;
  WideCount digits = 0;
  WideCount divisor = 1;
  for (const char c : whole) digits = digits * 10 + static_cast<unsigned>(c - '0');
  for (const char c : fraction) {
    digits = digits * 10 + static_cast<unsigned>(c - '0');
    divisor *= 10;
  }
  const std::string_view suffix = TrimBlanks(TakeUntil(text, text.find_first_of(kDecimalDigits)));
  if (suffix.empty()) {
    // "1.000" is a thousand in some countries.
    if (!fraction.empty() || !text.empty()) return std::nullopt;
    return Quantity{.count = digits};
  }
  const auto unit = std::ranges::find_if(
      units, [&](const UnitSuffix& known) { return EqualsIgnoringCase(known.name, suffix); });
  if (unit == units.end()) return std::nullopt;
  digits *= unit->factor;
  return Quantity{digits / divisor, digits % divisor == 0, unit->factor};
}

std::optional<std::uint64_t> Narrowed(WideCount count) {
  if (count > std::numeric_limits<std::uint64_t>::max()) return std::nullopt;
  return static_cast<std::uint64_t>(count);
}

}  // namespace

std::string_view TrimBlanks(std::string_view text) {
  constexpr std::string_view kBlanks = " \t\r\n";
  text.remove_prefix(std::min(text.find_first_not_of(kBlanks), text.size()));
  return text.substr(0, text.find_last_not_of(kBlanks) + 1);
}

std::optional<std::uint64_t> ParseByteSize(std::string_view text) {
  text = TrimBlanks(text);
  const std::optional<Quantity> size = TakeQuantity(text, kSizeSuffixes);
  if (!size || !text.empty()) return std::nullopt;
  return Narrowed(size->count);
}

std::optional<std::uint64_t> ParseDurationIn(std::chrono::microseconds unit,
                                             std::string_view text) {
  text = TrimBlanks(text);
  // A capital M by itself often means months.
  for (std::size_t at = text.find('M'); at != std::string_view::npos; at = text.find('M', at + 1)) {
    if (at + 1 == text.size() || std::isalpha(static_cast<unsigned char>(text[at + 1])) == 0) {
      return std::nullopt;
    }
  }
  std::optional<Quantity> part = TakeQuantity(text, kDurationSuffixes);
  if (part && part->factor == 0) return Narrowed(part->count);
  WideCount total_us = 0;
  while (true) {
    if (!part || !part->is_exact || part->factor == 0) return std::nullopt;
    total_us += part->count;
    if (text.empty()) break;
    const std::uint64_t previous_factor = part->factor;
    part = TakeQuantity(text, kDurationSuffixes);
    if (part && part->factor >= previous_factor) return std::nullopt;
  }
  const auto unit_us = static_cast<std::uint64_t>(unit.count());
  if (total_us % unit_us != 0) return std::nullopt;
  return Narrowed(total_us / unit_us);
}

std::optional<bool> ParseYesNo(std::string_view text) {
  text = TrimBlanks(text);
  const auto is = [&](auto... words) { return (EqualsIgnoringCase(words, text) || ...); };
  if (is("yes", "on", "true", "1")) return true;
  if (is("no", "off", "false", "0")) return false;
  return std::nullopt;
}

bool HasUrlScheme(std::string_view text) {
  text = TrimBlanks(text);
  const std::size_t end = text.find("://");
  return end != std::string_view::npos && end > 0 &&
         std::ranges::all_of(text.substr(0, end), [](unsigned char c) {
           return std::isalnum(c) != 0 || c == '+' || c == '-' || c == '.' || c == ':';
         });
}

}  // namespace seshat
