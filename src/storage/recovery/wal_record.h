// What the check of the write-ahead log needs to know of one of its records, and the mark in it
// that says how far the log had been synced.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "recovery/wal_file_system.h"
#include "seshat/base/error.h"

namespace rocksdb {
class WriteBatch;
}  // namespace rocksdb

namespace seshat {

struct WalRecord {
  std::uint64_t first_sequence = 0;
  std::uint64_t follows = 0;  // where the record before it in the log ended
  std::uint32_t count = 0;    // sequence numbers that it uses up; 0 for a mark alone
  std::optional<std::uint64_t> durable_sequence;  // the highest mark in it
  ManifestPosition synced_manifest;               // by the same mark
  bool has_foreign_mark = false;                  // one of another database
};

// Ties marks to one database, so that bytes inside a client's value never pass for a mark.
// `identity`: RocksDB's own, a random UUID that no client sees.
std::uint64_t MarkKeyOf(std::string_view identity);

// The blob of a mark: every write of the log up to `durable_sequence` had been synced, and the
// manifest up to `manifest`; the write before it ended at `follows`.
std::string EncodeMark(std::uint64_t durable_sequence, ManifestPosition manifest,
                       std::uint64_t follows, std::uint64_t mark_key);

// The sequence number after those that the batch has used up. Pre: it has been written.
std::uint64_t EndOf(const rocksdb::WriteBatch& batch);

// Errors: kCorruption when `payload` is no write batch.
Result<WalRecord> ParseWalRecord(std::string payload, std::uint64_t mark_key);

}  // namespace seshat
