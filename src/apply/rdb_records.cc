#include "seshat/apply/rdb_records.h"

#include <fmt/format.h>

#include <cstddef>
#include <limits>
#include <string>
#include <utility>

#include "command_runs.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/rdb/crc64.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/types/redis_dump.h"
#include "seshat/types/value_dump.h"

namespace seshat {
namespace {

constexpr std::size_t kRdbChunkBytes = 256 << 10;
constexpr int kRedisJsonDepthMax = 127;
constexpr char kExpiryRecord = '\xfc';
constexpr char kDatabaseRecord = '\xfe';
constexpr char kEndRecord = '\xff';
// While it exists, the data is incomplete and its expiry times may be shifted (docs/moving.md).
constexpr std::string_view kKeyOfUnfinishedImport = "seshat:import";

// The rows of one key, whose root a scan has just shown.
class ScannedKeyRows final : public RowSource {
 public:
  ScannedKeyRows(const StateView& view, std::string_view root_key, std::string_view root)
      : view_(view), root_key_(root_key), root_(root) {}

  RowData Read(std::string_view row_key) override {
    if (row_key == root_key_) return std::string(root_);
    return RowOrThrow(row_key, view_.Get(row_key, ReadTier::kAnywhere));
  }
  void Scan(std::string_view first, std::string_view end,
            const std::function<bool(std::string_view, std::string_view)>& visit) override {
    if (Status scanned = view_.Scan(first, end, visit); !scanned)
      throw StoreFailure{std::move(scanned).error()};
  }

 private:
  const StateView& view_;
  const std::string_view root_key_;
  const std::string_view root_;
};

// Threads: owned by its user.
class RdbRecords {
 public:
  RdbRecords(const StateView& view, const RdbOptions& options, const RdbSink& sink)
      : view_(view), options_(options), sink_(sink) {
    output_.has_keys = true;
    output_.is_for_valkey = options.is_for_valkey;
    output_.drain = [this](const std::string& /*bytes*/) { SendIfFull(); };
  }

  Status WriteLibraries() {
    return ForEachRow({std::string(kLibraryRowPrefix), PrefixEnd(kLibraryRowPrefix)},
                      [&](std::string_view /*row_key*/, std::string_view source) {
                        output_.bytes += kDumpedLibrary;
                        AppendDumpedText(source, output_.bytes);
                      });
  }

  Status WriteKeys() {
    SESHAT_TRY_ASSIGN(const AppliedState applied, ReadAppliedState(view_));
    for (int database = 0; database < kDatabaseCount; ++database) {
      const int place = applied.places.PlaceOf(database);
      if (applied.At(place).ServedCount() == 0) continue;
      output_.bytes += kDatabaseRecord;
      AppendDumpedNumber(static_cast<std::uint64_t>(database), output_.bytes);
      for (const SlotRange& slots : applied.shard.foreign.Complement()) {
        SESHAT_TRY(ForEachRow(RowsOfSlots(RowKind::kValue, place, slots),
                              [&](std::string_view row_key, std::string_view root) {
                                WriteKey(applied, database, row_key, root);
                              }));
      }
    }
    return {};
  }

  Status Finish() { return output_.bytes.empty() ? Status() : sink_(output_.bytes, keys_); }

 private:
  template <typename Write>
  Status ForEachRow(const RowRange& range, const Write& write) {
    Status written;
    SESHAT_TRY(view_.Scan(range.first, range.end, [&](std::string_view key, std::string_view row) {
      try {
        write(key, row);
        SendIfFull();
      } catch (StoreFailure& failure) {
        written = std::unexpected(std::move(failure.error));
      }
      return written.has_value();
    }));
    return written;
  }

  void WriteKey(const AppliedState& applied, int database, std::string_view row_key,
                std::string_view root) {
    const std::string_view key = UserKeyOf(row_key);
    if (database == 0 && key == kKeyOfUnfinishedImport) {
      throw StoreFailure{Error(ErrorCode::kFailedPrecondition,
                               "an import is unfinished; repeat it, or end it with --cutover")};
    }
    if (options_.selects && !options_.selects(database, key)) return;
    ScannedKeyRows source(view_, row_key, root);
    Keyspace rows(source, applied);
    // At time 0 nothing is due.
    Transaction txn(
        rows, {.database = database, .reply_bytes_max = std::numeric_limits<std::size_t>::max()});
    Row* const row = txn.Find(key);
    if (row == nullptr) ThrowMalformedRow(row_key);
    if (const UnixMillis expires_at = ReadHead(row->bytes).expires_at; expires_at != UnixMillis()) {
      output_.bytes += kExpiryRecord;
      AppendDumpedTime(txn.ToWall(expires_at), output_.bytes);
    }
    ++keys_;
    DumpValue(txn, key, *row, output_);
    if (output_.json_depth_max > kRedisJsonDepthMax && !options_.is_for_valkey &&
        !options_.selects) {
      throw StoreFailure{Error(
          ErrorCode::kFailedPrecondition,
          fmt::format("key {} of database {} has a JSON document of {} levels, and Redis loads no "
                      "file with more than {}: flatten or delete it",
                      QuotedText(key), database, output_.json_depth_max, kRedisJsonDepthMax))};
    }
  }

  void SendIfFull() {
    if (output_.bytes.size() < kRdbChunkBytes) return;
    if (Status sent = sink_(output_.bytes, std::exchange(keys_, 0)); !sent)
      throw StoreFailure{std::move(sent).error()};
    output_.bytes.clear();
  }

  const StateView& view_;
  const RdbOptions& options_;
  const RdbSink& sink_;
  DumpOutput output_;
  std::uint64_t keys_ = 0;  // that begin in output_
};

}  // namespace

Status WriteRdbRecords(GroupId shard, const StateView& view, const RdbOptions& options,
                       const RdbSink& sink) {
  RdbRecords records(view, options, sink);
  if (shard == kFirstDataGroup && !options.selects) SESHAT_TRY(records.WriteLibraries());
  if (!options.only_functions) SESHAT_TRY(records.WriteKeys());
  return records.Finish();
}

Status WriteRdbFile(const RdbOptions& options, bool has_field_ttls,
                    const std::function<Status(const RdbSink&)>& write_records,
                    const RdbSink& sink) {
  std::uint64_t checksum = 0;
  const RdbSink summed = [&](std::string_view bytes, std::uint64_t keys) {
    checksum = Crc64(checksum, bytes);
    return sink(bytes, keys);
  };
  const char* const with_field_ttls = options.is_for_valkey ? "VALKEY080" : "REDIS0012";
  SESHAT_TRY(summed(has_field_ttls && !options.only_functions ? with_field_ttls : "REDIS0010", 0));
  SESHAT_TRY(write_records(summed));
  SESHAT_TRY(summed({&kEndRecord, 1}, 0));
  std::string end;
  for (int byte = 0; byte < 8; ++byte) end += static_cast<char>(checksum >> 8 * byte);
  return sink(end, 0);
}

}  // namespace seshat
