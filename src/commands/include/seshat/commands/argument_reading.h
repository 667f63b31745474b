// What commands read out of their arguments. What does not fit throws Redis's error reply, so use
// these before the first change.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <string_view>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/float80.h"
#include "seshat/base/slot_set.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/resp/request.h"

namespace seshat {

class Transaction;

[[noreturn]] void ThrowSyntaxError();
// Throws `error` with each {} replaced by a client's bytes, quoted as Redis does.
[[noreturn]] void ThrowQuoting(std::string_view error, std::string_view first,
                               std::string_view second = {});

std::int64_t ToInteger(std::string_view text, std::string_view error = kNotAnIntegerText);
// The same, with `error` also for numbers below `least`.
std::int64_t ToIntegerFrom(std::int64_t least, std::string_view text, std::string_view error);
// Returns `number`, or throws `error` if it is below `least`.
std::int64_t AtLeast(std::int64_t least, std::int64_t number, std::string_view error);

// The value of the keyword that `text` is, in any letter case.
template <typename T>
T ToChoice(std::string_view text, std::initializer_list<std::pair<std::string_view, T>> choices,
           std::string_view error = kSyntaxErrorText) {
  for (const auto& [keyword, value] : choices) {
    if (EqualsIgnoringCase(text, keyword)) return value;
  }
  ThrowError(error);
}

// Reads arguments from left to right. Keywords match in any letter case.
// Threads: owned by its user. Lifetime: of the arguments.
class OptionCursor {
 public:
  OptionCursor(Arguments arguments, std::size_t first)
      : rest_(arguments.subspan(std::min(first, arguments.size()))) {}

  bool empty() const { return rest_.empty(); }
  Arguments rest() const { return rest_; }

  // Consumes `keyword` if it is next and at least `values` arguments follow it.
  bool Take(std::string_view keyword, std::size_t values = 0) {
    if (rest_.size() <= values || !EqualsIgnoringCase(rest_[0], keyword)) return false;
    rest_ = rest_.subspan(1);
    return true;
  }
  // Consumes these keywords, in any order, and sets their flags. False: none was next.
  bool TakeFlags(std::initializer_list<std::pair<std::string_view, bool*>> flags);
  // Consumes one argument. If it is one of these keywords, also that number of values.
  void Skip(std::initializer_list<std::pair<std::string_view, std::size_t>> keywords = {});

  // These throw a syntax error if the arguments are not there.
  void Expect(std::string_view keyword, std::size_t values = 0);
  Arguments Next(std::size_t count);
  std::string_view Next() { return Next(1)[0]; }
  std::int64_t NextInteger() { return ToInteger(Next()); }
  // numkeys key [key ...]. Throws `if_too_few` if there are fewer keys than numkeys.
  Arguments NextKeys(
      std::string_view if_too_few = "ERR Number of keys can't be greater than number of args");

 private:
  Arguments rest_;
};

// A double as C writes it, infinities included, but no NaN.
double ToDouble(std::string_view text, std::string_view error = "ERR value is not a valid float");
Float80 ToFloat80(std::string_view text, std::string_view error = "ERR value is not a valid float");

// Of a command that waits: seconds, as Redis writes them. In ms; 0: for ever.
std::int64_t ToTimeout(const Transaction& txn, std::string_view seconds);
// The same of a BLOCK option.
std::int64_t ToTimeoutInMillis(const Transaction& txn, std::string_view ms);

// LMPOP and its like: numkeys key [key ...] side [COUNT count]. The side is `first` or `last`, in
// any letter case.
struct ManyKeysPop {
  Arguments keys = {};
  bool from_last = false;
  std::int64_t count = 1;
};
ManyKeysPop ToManyKeysPop(Arguments from_numkeys, std::string_view first, std::string_view last);

// The options that set a TTL.
struct ExpiryOption {
  std::string_view name = {};
  bool is_relative = false;
  std::int64_t unit_ms = 1;
};
inline constexpr ExpiryOption kInSeconds{"ex", true, 1000};
inline constexpr ExpiryOption kInMillis{"px", true, 1};
inline constexpr ExpiryOption kAtSeconds{"exat", false, 1000};
inline constexpr ExpiryOption kAtMillis{"pxat", false, 1};

// The stamp that `amount` means. Throws "invalid expire time in '...' command" when it does not
// fit into a time, or is not positive although `must_be_positive`.
UnixMillis ToExpiry(std::string_view amount, const ExpiryOption& option, const Transaction& txn,
                    std::string_view command, bool must_be_positive);

// When EXPIRE and HEXPIRE replace a TTL.
struct ExpireConditions {
  bool if_persistent = false;  // NX
  bool if_volatile = false;    // XX
  bool if_later = false;       // GT
  bool if_earlier = false;     // LT

  // `current` 0: there is no TTL, which counts as the latest time.
  bool Allow(UnixMillis current, UnixMillis expiry) const;
};

// What SET and GETEX say about the key's TTL.
struct TtlOptions {
  const ExpiryOption* option = nullptr;
  std::string_view amount = {};  // of the option
  bool has_keyword = false;      // KEEPTTL in SET, PERSIST in GETEX
};
// Reads one option into `ttl`. Throws a syntax error for any other, and for a conflicting one.
void ReadTtl(OptionCursor& cursor, std::string_view keyword, TtlOptions& ttl);
// 0: the key has no expiry.
UnixMillis ToExpiry(const TtlOptions& ttl, const Transaction& txn, std::string_view command);

// The slots of the keys that begin with `prefix`: only one if it has a whole hash tag.
SlotSet SlotsOfPrefix(std::string_view prefix);

}  // namespace seshat
