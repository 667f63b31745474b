// Every decoder of this layer over any bytes: row keys, the row `applied`, data commands, dumps.
// What decodes is run, since the log and the disk need not hold what we wrote: a command of any
// bytes, and commands on a value, or a session, of any bytes.
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/executor.h"
#include "seshat/base/check.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/types/redis_dump.h"
#include "support/commands/test_shard.h"
#include "support/fuzz_seeds.h"
#include "support/memory_state_store.h"

namespace seshat {
namespace {

void RebuildRowKey(std::string_view bytes) {
  const Result<RowKeyParts> row = ParseRowKey(bytes);
  if (!row) return;
  if (row->kind == RowKind::kPage) {
    SESHAT_CHECK(PageRowKey(row->database, row->tree, row->page) == bytes);
  } else if (row->kind == RowKind::kExpiry) {
    SESHAT_CHECK(ExpiryRowKey(row->database, row->expires_at, row->user_key) == bytes);
  } else {
    SESHAT_CHECK(ValueRowKey(row->kind, row->database, row->user_key) == bytes);
  }
}

void Apply(std::string_view command, FeatureLevel level, MemoryStateStore& store) {
  const std::unique_ptr<RowSource> source = MakeStoreRows(store, kFirstDataGroup);
  // As many keys as there can be, so that the damaged one can be deleted.
  AppliedState applied;
  applied.databases[0].key_count = 1;
  applied.feature_level = level;
  applied.command_bytes_max = 1 << 20;  // a row can claim gigabytes of pages
  Keyspace rows(*source, applied);
  DataCommand scratch;
  const Result<Reply> reply = ApplyDataCommand(
      command, rows, {.entry_time = rows.BeginEntry(UnixMillis{1000}, Term(1))}, scratch);
  if (reply) store.Write(kFirstDataGroup, rows.TakeBatch(LogIndex(1), Term(1)).writes);
}

// Commands, and the keys and bytes of the rows that they write.
std::vector<std::string> Seeds() {
  TestShard shard;
  std::vector<std::string> seeds;
  for (const char* line :
       {"SET text v EX 9", "HSET hash f v g w", "HSETEX ttls EX 9 FIELDS 1 f v",
        "ZADD zset 1 m 2 n", "PFADD hll a b", "SADD set a", "RPUSH list a b", "XADD stream 1 f v",
        "XGROUP CREATE stream g 0", R"(JSON.SET json $ {"a":[1,2.5,"b"]})"}) {
    const std::vector<std::string> words = SplitLine(line);
    std::string command =
        EncodeClientCommand(0, std::vector<std::string_view>(words.begin(), words.end()));
    seeds.push_back(EncodeTransaction({}, std::vector{command}));
    AppendOrigin(command, {.session = 1, .number = seeds.size()});
    SESHAT_CHECK(!shard.Apply(command).IsError());
    seeds.push_back(command);
  }
  for (const auto& [key, bytes] : shard.store().Contents(kTestGroup)) {
    seeds.insert(seeds.end(), {key, bytes});
  }
  return seeds;
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  seshat::WriteFuzzSeeds(*argc, *argv, seshat::Seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace seshat;
  const std::string_view bytes(reinterpret_cast<const char*>(data), size);

  RebuildRowKey(bytes);
  if (const auto state = DecodeAppliedState(bytes)) {
    SESHAT_CHECK(DecodeAppliedState(EncodeAppliedState(*state)) == *state);
  }

  MemoryStateStore store;
  store.AddGroup(kFirstDataGroup);
  const FeatureLevel level = size % 2 == 0 ? kFeatureLevelMin : kFeatureLevelMax;
  Apply(bytes, level, store);

  using Call = std::vector<std::string_view>;
  const auto apply_to = [&](const std::string& row_key, const std::string& command) {
    StateBatch batch;
    batch.ops.push_back({.key = row_key, .value = std::string(bytes)});
    store.Write(kFirstDataGroup, std::move(batch));
    Apply(command, level, store);
  };
  for (const Call& call : {Call{"GETRANGE", "k", "0", "99"},
                           {"SETRANGE", "k", "5", "x"},
                           {"HGETALL", "k"},
                           {"HSET", "k", "f", "v"},
                           {"HDEL", "k", "f"},
                           {"ZRANGE", "k", "0", "9", "WITHSCORES"},
                           {"ZADD", "k", "1", "m"},
                           {"ZREM", "k", "m"},
                           {"PFCOUNT", "k"},
                           {"XADD", "k", "MAXLEN", "1", "*", "f", "v"},
                           {"XREADGROUP", "GROUP", "g", "c", "STREAMS", "k", ">"},
                           {"XAUTOCLAIM", "k", "g", "c", "0", "0"},
                           {"XINFO", "STREAM", "k", "FULL"},
                           {"DUMP", "k"},
                           {"DEL", "k"}}) {
    apply_to(ValueRowKey(RowKind::kValue, 0, "k"), EncodeClientCommand(0, call));
  }
  std::string dump(bytes);
  SealDump(dump);
  Apply(EncodeClientCommand(0, Call{"RESTORE", "k", "0", dump, "REPLACE"}), level, store);
  std::string sent_again = EncodeClientCommand(0, Call{"GET", "k"});
  AppendOrigin(sent_again, {.session = 1, .number = 3, .answered_below = 2});
  apply_to(std::string(kSessionRowPrefix) + std::string("\0\0\0\0\0\0\0\1", 8), sent_again);
  return 0;
}
