#include "seshat/commands/argument_reading.h"

#include <fmt/format.h>

#include <limits>
#include <optional>
#include <string>

#include "seshat/base/integer_text.h"
#include "seshat/base/number_text.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

constexpr std::int64_t kInt64Max = std::numeric_limits<std::int64_t>::max();
constexpr std::int64_t kInt64Min = std::numeric_limits<std::int64_t>::min();

constexpr std::string_view kLongTimeoutText = "ERR timeout is out of range";

std::int64_t CheckedTimeout(const Transaction& txn, std::int64_t ms) {
  if (txn.IsRedis74() && !txn.has_waited() && ms > kInt64Max - txn.now().value) {
    ThrowError(kLongTimeoutText);
  }
  return AtLeast(0, ms, "ERR timeout is negative");
}

}  // namespace

void ThrowSyntaxError() {
  ThrowError(kSyntaxErrorText);
}

void ThrowQuoting(std::string_view error, std::string_view first, std::string_view second) {
  throw CommandError{
      ErrorQuoting(fmt::format(fmt::runtime(error), QuotableText(first), QuotableText(second)))};
}

std::int64_t ToInteger(std::string_view text, std::string_view error) {
  const std::optional<std::int64_t> number = ParseInteger(text);
  if (!number.has_value()) ThrowError(error);
  return *number;
}

std::int64_t ToIntegerFrom(std::int64_t least, std::string_view text, std::string_view error) {
  return AtLeast(least, ToInteger(text, error), error);
}

std::int64_t AtLeast(std::int64_t least, std::int64_t number, std::string_view error) {
  if (number < least) ThrowError(error);
  return number;
}

bool OptionCursor::TakeFlags(std::initializer_list<std::pair<std::string_view, bool*>> flags) {
  const std::size_t before = rest_.size();
  const auto take = [&](const auto& flag) { return Take(flag.first); };
  while (true) {
    const auto* const taken = std::ranges::find_if(flags, take);
    if (taken == flags.end()) return rest_.size() < before;
    *taken->second = true;
  }
}

void OptionCursor::Skip(std::initializer_list<std::pair<std::string_view, std::size_t>> keywords) {
  const auto* const taken =
      std::ranges::find_if(keywords, [&](const auto& keyword) { return Take(keyword.first); });
  rest_ = rest_.subspan(std::min(taken == keywords.end() ? 1 : taken->second, rest_.size()));
}

void OptionCursor::Expect(std::string_view keyword, std::size_t values) {
  if (!Take(keyword, values)) ThrowSyntaxError();
}

Arguments OptionCursor::Next(std::size_t count) {
  if (count > rest_.size()) ThrowSyntaxError();
  return std::exchange(rest_, rest_.subspan(count)).first(count);
}

Arguments OptionCursor::NextKeys(std::string_view if_too_few) {
  const std::int64_t count = ToIntegerFrom(1, Next(), "ERR numkeys should be greater than 0");
  if (count > std::ssize(rest_)) ThrowError(if_too_few);
  return Next(static_cast<std::size_t>(count));
}

double ToDouble(std::string_view text, std::string_view error) {
  const std::optional<double> number = ParseDouble(text);
  if (!number.has_value()) ThrowError(error);
  return *number;
}

Float80 ToFloat80(std::string_view text, std::string_view error) {
  const std::optional<Float80> number = Float80::Parse(text);
  if (!number.has_value()) ThrowError(error);
  return *number;
}

std::int64_t ToTimeout(const Transaction& txn, std::string_view seconds) {
  const std::int64_t ms =
      (ToFloat80(seconds, "ERR timeout is not a float or out of range") * 1000).Ceiling();
  // Redis 7.0 calls also those negative that are too long for it.
  const bool is_too_long = ms == kInt64Max;
  if (is_too_long && txn.IsRedis74()) ThrowError(kLongTimeoutText);
  return CheckedTimeout(txn, ms < 0 || is_too_long ? -1 : ms);
}

std::int64_t ToTimeoutInMillis(const Transaction& txn, std::string_view ms) {
  return CheckedTimeout(txn, ToInteger(ms, "ERR timeout is not an integer or out of range"));
}

ManyKeysPop ToManyKeysPop(Arguments from_numkeys, std::string_view first, std::string_view last) {
  OptionCursor cursor(from_numkeys, 0);
  ManyKeysPop pop{.keys = cursor.NextKeys(kSyntaxErrorText), .from_last = cursor.Take(last)};
  if (!pop.from_last) cursor.Expect(first);
  if (cursor.Take("count", 1))
    pop.count = ToIntegerFrom(1, cursor.Next(), "ERR count should be greater than 0");
  if (!cursor.empty()) ThrowSyntaxError();
  return pop;
}

UnixMillis ToExpiry(std::string_view amount, const ExpiryOption& option, const Transaction& txn,
                    std::string_view command, bool must_be_positive) {
  const std::int64_t number = ToInteger(amount);
  const std::int64_t start = option.is_relative ? txn.now().value : 0;
  if ((must_be_positive && number <= 0) || number > kInt64Max / option.unit_ms ||
      number < kInt64Min / option.unit_ms || number * option.unit_ms > kInt64Max - start) {
    ThrowError("ERR invalid expire time in '" + std::string(command) + "' command");
  }
  const UnixMillis time{start + number * option.unit_ms};
  return option.is_relative ? time : txn.ToStamp(time);
}

bool ExpireConditions::Allow(UnixMillis current, UnixMillis expiry) const {
  const bool is_volatile = current.value != 0;
  if (if_persistent && is_volatile) return false;
  if (if_volatile && !is_volatile) return false;
  if (if_later && (!is_volatile || expiry <= current)) return false;
  return !if_earlier || !is_volatile || expiry < current;
}

void ReadTtl(OptionCursor& cursor, std::string_view keyword, TtlOptions& ttl) {
  if (ttl.option == nullptr && cursor.TakeFlags({{keyword, &ttl.has_keyword}})) return;
  for (const ExpiryOption* option : {&kInSeconds, &kInMillis, &kAtSeconds, &kAtMillis}) {
    const bool conflicts = ttl.has_keyword || (ttl.option != nullptr && ttl.option != option);
    if (conflicts || !cursor.Take(option->name, 1)) continue;
    ttl = {.option = option, .amount = cursor.Next()};
    return;
  }
  ThrowSyntaxError();
}

UnixMillis ToExpiry(const TtlOptions& ttl, const Transaction& txn, std::string_view command) {
  if (ttl.option == nullptr) return {};
  return ToExpiry(ttl.amount, *ttl.option, txn, command, true);
}

SlotSet SlotsOfPrefix(std::string_view prefix) {
  const std::optional<Slot> slot = SlotOfPrefix(prefix);
  return slot ? SlotSet{SlotRange{*slot, *slot}} : SlotSet::All();
}

}  // namespace seshat
