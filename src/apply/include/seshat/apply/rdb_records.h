// The keys and function libraries of one shard as records of a Redis RDB file. The records of
// several shards, one shard after another, form the body of one file.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/ports/state_store.h"

namespace seshat {

struct RdbOptions {
  bool only_functions = false;
  bool is_for_valkey = false;  // version 9 or later
  // If set, only the keys that it accepts are written, and no functions.
  std::function<bool(int database, std::string_view key)> selects = {};
};

// Takes the next bytes, about 256 KiB, in which `keys` keys begin.
using RdbSink = std::function<Status(std::string_view bytes, std::uint64_t keys)>;

// Needs bounded memory for values of any size. Keys that are due but not yet deleted are written
// with their expiry times. May block.
// Errors: those of `sink` and of the store.
Status WriteRdbRecords(GroupId shard, const StateView& view, const RdbOptions& options,
                       const RdbSink& sink);

// Gives `sink` a whole file: the header, what `write_records` gives its own sink, and the checksum.
// The header has the oldest version that can hold the data. Errors: those of both. The file then
// lacks its end, so that no server loads it.
Status WriteRdbFile(const RdbOptions& options, bool has_field_ttls,
                    const std::function<Status(const RdbSink&)>& write_records,
                    const RdbSink& sink);

}  // namespace seshat
