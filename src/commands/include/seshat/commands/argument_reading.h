// What commands read out of their arguments. What does not fit throws Redis's error reply, so use
// these before the first change.
#pragma once

#include <cstdint>
#include <string_view>

#include "seshat/base/ascii_case.h"
#include "seshat/base/time.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/resp/request.h"

namespace seshat {

// "ERR value is not an integer or out of range".
std::int64_t ToInteger(std::string_view text);
// The same with `error` in place of Redis's usual text.
std::int64_t ToInteger(std::string_view text, std::string_view error);
// The same with `error` for numbers below `least`, too.
std::int64_t ToIntegerFrom(std::int64_t least, std::string_view text, std::string_view error);

// A double as C writes it, infinities included, but no NaN.
double ToDouble(std::string_view text, std::string_view error = "ERR value is not a valid float");

// Of a command that waits: seconds, as Redis writes them. In ms; 0: for ever.
std::int64_t ToTimeout(std::string_view seconds);

// LMPOP and its like: numkeys key [key ...] side [COUNT count]. The side is `first` or `last`, in
// any letter case.
struct ManyKeysPop {
  Arguments keys = {};
  bool from_last = false;
  std::int64_t count = 1;
};
ManyKeysPop ToManyKeysPop(Arguments from_numkeys, std::string_view first, std::string_view last);

// The options that give a lifetime: EX, PX (from now on), EXAT, PXAT (a point in time).
struct ExpiryOption {
  std::string_view name = {};  // lower case
  bool is_relative = false;
  std::int64_t unit_ms = 1;
};
// Null when `name`, in any letter case, is none of them.
const ExpiryOption* FindExpiryOption(std::string_view name);

// The instant that `amount` means. Throws "invalid expire time in '...' command" when it does not
// fit into a time, or is not positive although `must_be_positive`.
UnixMillis ToExpiry(std::string_view amount, const ExpiryOption& option, UnixMillis now,
                    std::string_view command, bool must_be_positive);

// What SET and GETEX say about the time that the key has left.
struct Lifetime {
  const ExpiryOption* option = nullptr;
  std::string_view amount = {};  // of the option
  bool has_keyword = false;      // KEEPTTL in SET, PERSIST in GETEX
};
// Reads args[i], and the number behind it, into `lifetime`. False: it does not belong here.
bool ReadLifetime(Arguments args, std::size_t& i, std::string_view keyword, Lifetime& lifetime);
// 0: the key has no expiry.
UnixMillis ToExpiry(const Lifetime& lifetime, UnixMillis now, std::string_view command);

}  // namespace seshat
