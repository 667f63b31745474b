// Writes the value of a key as Redis does in a DUMP payload and in an RDB file.
#pragma once

#include <functional>
#include <string>
#include <string_view>

#include "seshat/keyspace/transaction.h"

namespace seshat {

struct DumpOutput {
  std::string bytes = {};
  // If set, it is called whenever `bytes` has grown, and may empty it. It may throw.
  std::function<void(std::string& bytes)> drain = {};
  // In a file, the key stands between the value's type and its content.
  bool has_keys = false;
  // Valkey 9 and Redis 7.4 differ in how they store a hash with field TTLs.
  bool is_for_valkey = false;
  int json_depth_max = 0;  // of the documents written so far
};

// Appends the value, without the version and checksum of a payload. It counts as a reply of `txn`.
// With `drain`, a value of any size takes bounded memory. Pre: `row` is the row of `key`.
void DumpValue(Transaction& txn, std::string_view key, Row& row, DumpOutput& output);

}  // namespace seshat
