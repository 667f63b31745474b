#include "follow/stream_repair.h"

#include <cstdint>
#include <map>
#include <string>

#include "held_expiry.h"
#include "key_digest.h"
#include "key_reader.h"

namespace seshat {
namespace {

std::map<std::string, KeyDigest> DigestsOf(ServerClient& server, std::uint64_t database,
                                           const CommandWords& names) {
  std::map<std::string, KeyDigest> digests;
  KeyDigester digester({}, false, [&](const KeyDigest& each) { digests[each.key.name] = each; });
  ReadKeys(server, database, names, digester);
  return digests;
}

void CopyStreamAgain(ImportRun& run, ServerClient& source, const RdbKey& key,
                     const std::function<void()>& check_source) {
  const Reply dump = source.Call(key.database, {"DUMP", key.name});
  check_source();
  if (dump.IsNull()) return;  // it has expired
  run.report.Notice("copying " + DescribeKey(key.database, key.name) + " again");
  const UnixMillis time =
      key.expires_at ? HeldTime(*key.expires_at, run.rules.hold_method).value() : UnixMillis();
  CommandList commands;
  commands.Add({"SELECT", std::to_string(key.database)});
  commands.Add({"RESTORE", key.name, std::to_string(time.value), dump.text, "REPLACE", "ABSTTL"});
  run.target.Store(run.target.checkpoint().value(), commands);
}

}  // namespace

void RepairStreams(ImportRun& run, const RedisEndpoint& primary,
                   const std::function<void()>& check_source) {
  ServerClient source({primary}, run.report);
  for (const auto& [database, count] : source.KeyCounts()) {
    if (!run.rules.filter.IncludesDatabase(database)) continue;
    std::string cursor = "0";
    do {
      const Reply page =
          source.Call(database, {"SCAN", cursor, "COUNT", "10000", "TYPE", "stream"});
      cursor = ItemOf(page, 0).text;
      CommandWords names;
      for (const Reply& name : ItemOf(page, 1).items) {
        if (run.rules.filter.Includes(database, name.text)) names.push_back(name.text);
      }
      std::map<std::string, KeyDigest> in_target = DigestsOf(run.target.client(), database, names);
      for (const auto& [name, digest] : DigestsOf(source, database, names)) {
        if (digest.content != in_target[name].content)
          CopyStreamAgain(run, source, digest.key, check_source);
      }
      check_source();
      run.report.Progress("comparing streams");
    } while (cursor != "0");
  }
}

}  // namespace seshat
