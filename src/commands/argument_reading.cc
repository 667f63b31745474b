#include "seshat/commands/argument_reading.h"

#include <cmath>
#include <limits>
#include <optional>
#include <string>

#include "seshat/base/integer_text.h"
#include "seshat/base/number_text.h"

namespace seshat {
namespace {

constexpr std::int64_t kInt64Max = std::numeric_limits<std::int64_t>::max();
constexpr std::int64_t kInt64Min = std::numeric_limits<std::int64_t>::min();

constexpr ExpiryOption kExpiryOptions[] = {
    {.name = "ex", .is_relative = true, .unit_ms = 1000},
    {.name = "px", .is_relative = true, .unit_ms = 1},
    {.name = "exat", .is_relative = false, .unit_ms = 1000},
    {.name = "pxat", .is_relative = false, .unit_ms = 1},
};

}  // namespace

std::int64_t ToInteger(std::string_view text) {
  const std::optional<std::int64_t> number = ParseInteger(text);
  if (!number.has_value()) throw CommandError{NotAnInteger()};
  return *number;
}

std::int64_t ToInteger(std::string_view text, std::string_view error) {
  const std::optional<std::int64_t> number = ParseInteger(text);
  if (!number.has_value()) throw CommandError{Reply::Error(std::string(error))};
  return *number;
}

std::int64_t ToIntegerFrom(std::int64_t least, std::string_view text, std::string_view error) {
  const std::int64_t number = ToInteger(text, error);
  if (number < least) throw CommandError{Reply::Error(std::string(error))};
  return number;
}

double ToDouble(std::string_view text, std::string_view error) {
  const std::optional<double> number = ParseDouble(text);
  if (!number.has_value()) throw CommandError{Reply::Error(std::string(error))};
  return *number;
}

std::int64_t ToTimeout(std::string_view seconds) {
  const std::optional<long double> parsed = ParseLongDouble(seconds);
  if (!parsed) throw CommandError{Reply::Error("ERR timeout is not a float or out of range")};
  const long double ms = std::ceil(*parsed * 1000);
  // Redis calls also those negative that are too long for it.
  if (ms < 0 || ms >= 9223372036854775807.0L) {
    throw CommandError{Reply::Error("ERR timeout is negative")};
  }
  return static_cast<std::int64_t>(ms);
}

ManyKeysPop ToManyKeysPop(Arguments from_numkeys, std::string_view first, std::string_view last) {
  const auto key_count = static_cast<std::uint64_t>(
      ToIntegerFrom(1, from_numkeys[0], "ERR numkeys should be greater than 0"));
  if (key_count >= from_numkeys.size() - 1) throw CommandError{SyntaxError()};
  const Arguments options = from_numkeys.subspan(1 + key_count);
  ManyKeysPop pop{.keys = from_numkeys.subspan(1, key_count),
                  .from_last = EqualsIgnoringCase(options[0], last)};
  if (!pop.from_last && !EqualsIgnoringCase(options[0], first)) throw CommandError{SyntaxError()};
  if (options.size() == 1) return pop;
  if (options.size() < 3 || !EqualsIgnoringCase(options[1], "count")) {
    throw CommandError{SyntaxError()};
  }
  pop.count = ToIntegerFrom(1, options[2], "ERR count should be greater than 0");
  if (options.size() > 3) throw CommandError{SyntaxError()};
  return pop;
}

const ExpiryOption* FindExpiryOption(std::string_view name) {
  for (const ExpiryOption& option : kExpiryOptions) {
    if (EqualsIgnoringCase(name, option.name)) return &option;
  }
  return nullptr;
}

UnixMillis ToExpiry(std::string_view amount, const ExpiryOption& option, UnixMillis now,
                    std::string_view command, bool must_be_positive) {
  const std::int64_t number = ToInteger(amount);
  const std::int64_t start = option.is_relative ? now.value : 0;
  if ((must_be_positive && number <= 0) || number > kInt64Max / option.unit_ms ||
      number < kInt64Min / option.unit_ms || number * option.unit_ms > kInt64Max - start) {
    throw CommandError{InvalidExpireTime(command)};
  }
  return UnixMillis{start + number * option.unit_ms};
}

bool ReadLifetime(Arguments args, std::size_t& i, std::string_view keyword, Lifetime& lifetime) {
  if (EqualsIgnoringCase(args[i], keyword)) {
    lifetime.has_keyword = true;
    return lifetime.option == nullptr;
  }
  const ExpiryOption* const option = FindExpiryOption(args[i]);
  const bool fits = option != nullptr && !lifetime.has_keyword && i + 1 < args.size() &&
                    (lifetime.option == nullptr || lifetime.option == option);
  if (!fits) return false;
  lifetime.option = option;
  lifetime.amount = args[++i];
  return true;
}

UnixMillis ToExpiry(const Lifetime& lifetime, UnixMillis now, std::string_view command) {
  if (lifetime.option == nullptr) return {};
  return ToExpiry(lifetime.amount, *lifetime.option, now, command, true);
}

}  // namespace seshat
