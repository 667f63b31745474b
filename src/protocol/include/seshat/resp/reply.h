// Reply: what a command answers, before it is encoded for one client's protocol version.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace seshat {

// What a reply says about its command.
enum class ReplyOutcome : std::uint8_t {
  kResult,  // including Redis's own errors
  kNotApplied,
  kScriptBusy,     // not applied either
  kWritesRefused,  // likewise
  kUnknown,
  kReplyDropped,  // applied, but the client cannot learn the result
};

// Why a shard did not run a command. Its node routes it again.
enum class TurnedAway : std::uint8_t {
  kElsewhere,    // the shard does not serve one of its slots
  kLocked,       // by a transaction across shards
  kLockedAlone,  // only by locks that are alone
  kBehind,       // the command before it was turned away
  kNotYet,       // a read has waited for a while for a lock or a change
  kOverBound,    // a bounded read has to run outside the log
  kNoRoom,       // its stage has no room for its reply, or has used its share of work or time
};

// A tree of RESP3 values; the encoder degrades it for RESP2 as Redis does.
// Threads: a value type; owned by its user.
struct Reply {
  enum class Type {
    kSimpleString,  // text
    kError,         // text, with its prefix: "ERR ...", "WRONGTYPE ..."
    kInteger,       // integer
    kBulkString,    // text
    kVerbatim,      // text; RESP3 format "txt", a bulk string in RESP2
    kDouble,        // number; a bulk string in RESP2
    kBoolean,       // integer 0 or 1; an integer in RESP2
    kBigNumber,     // text; a bulk string in RESP2
    kNull,          // null; "$-1" in RESP2
    kNullArray,     // null; "*-1" in RESP2
    kArray,         // items
    kSet,           // items; an array in RESP2
    kMap,           // items: key, value, key, value...; a flat array in RESP2
    kPairs,         // items: first, second, first...; arrays of two in RESP3, a flat array in RESP2
    kPush,          // items; an array in RESP2
    kDecimal,       // text: a number in full; a double in RESP3, a bulk string in RESP2
    kPairsOrMap,    // items: key, value, key...; a map in RESP3, an array of arrays of two in RESP2
    kByProtocol,    // items: the reply in RESP2, and the reply in RESP3
    kNone,          // nothing at all
  };

  Type type = Type::kNull;
  ReplyOutcome outcome = ReplyOutcome::kResult;
  std::optional<TurnedAway> turned_away = {};
  std::int64_t integer = 0;
  double number = 0;
  std::string text;
  std::vector<Reply> items;

  static Reply Simple(std::string_view text);
  static Reply Ok() { return Simple("OK"); }
  // Shards store and nodes forward only the text of an error. So this derives `outcome` and
  // `turned_away` from it, and is the only way to make an error.
  static Reply Error(std::string text);
  static Reply Integer(std::int64_t value);
  static Reply Bulk(std::string text);
  static Reply Verbatim(std::string text);
  static Reply Double(double value);
  static Reply Decimal(std::string text);
  static Reply Boolean(bool value);
  static Reply BigNumber(std::string text);
  static Reply Null() { return {}; }
  static Reply NullArray();
  static Reply Array(std::vector<Reply> items);
  static Reply Set(std::vector<Reply> items);
  static Reply Map(std::vector<Reply> keys_and_values);
  static Reply Pairs(std::vector<Reply> firsts_and_seconds);
  static Reply Push(std::vector<Reply> items);
  static Reply PairsOrMap(std::vector<Reply> keys_and_values);
  static Reply ByProtocol(Reply resp2, Reply resp3);  // Pre: neither is an error.

  bool IsError() const { return type == Type::kError; }
  bool IsUnknown() const { return outcome >= ReplyOutcome::kUnknown; }
  bool IsNotApplied() const { return outcome != ReplyOutcome::kResult && !IsUnknown(); }
  // RESP's type of an error, such as "ERR" or "NOPERM".
  std::string_view error_code() const { return std::string_view(text).substr(0, text.find(' ')); }
  bool IsNull() const { return type == Type::kNull || type == Type::kNullArray; }
  bool operator==(const Reply&) const = default;
};

// An error reply that quotes a client's bytes: line breaks, which would end the reply early,
// become blanks, and go at its end.
Reply ErrorQuoting(std::string text);

}  // namespace seshat
