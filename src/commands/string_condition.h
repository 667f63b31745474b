// Conditions on the value of a string: IFEQ, IFNE, IFDEQ and IFDNE.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/types/string_value.h"

namespace seshat {

// The 64-bit XXH3 of the value, as 16 hexadecimal digits. Pre: it exists.
std::string DigestOf(Transaction& txn, StringValue& value);

// Lifetime: of the arguments.
struct StringCondition {
  // Consumes a condition if one is next.
  static std::optional<StringCondition> Take(OptionCursor& cursor);

  // A missing key equals nothing. Throws an error reply for a digest of the wrong length.
  bool IsMetBy(Transaction& txn, StringValue value) const;

  bool wants_equal = true;
  bool is_digest = false;
  std::string_view operand = {};
};

}  // namespace seshat
