#include "key_browser.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/slot.h"
#include "seshat/base/try.h"
#include "seshat/operations/slot_list.h"
#include "value_pages.h"

namespace seshat {
namespace {

constexpr std::size_t kKeysPerPage = 50;
constexpr std::size_t kSearchStepKeysMax = 3200;
constexpr Duration kSearchTimePerPage = std::chrono::milliseconds(300);

struct KeyMatches {
  std::vector<std::string> keys = {};
  std::string cursor = "0";
};

// Database 0 needs no right to SELECT.
ConsoleResult<void> SelectQueriedDatabase(ConsoleSession& session, const ConsoleQuery& query) {
  const std::string database = query("db").value_or("0");
  if (database != "0") SESHAT_TRY(session.Run({"SELECT", database}));
  return {};
}

ConsoleResult<KeyMatches> ScanForMatches(ConsoleSession& session, const std::string& pattern,
                                         const std::string& type, std::string cursor) {
  KeyMatches matches{.cursor = std::move(cursor)};
  const Duration deadline = session.age() + kSearchTimePerPage;
  std::size_t step = kKeysPerPage;
  do {
    ConsoleSession::Command scan = {"SCAN",  matches.cursor, "MATCH",
                                    pattern, "COUNT",        std::to_string(step)};
    if (!type.empty()) scan.insert(scan.end(), {"TYPE", type});
    SESHAT_TRY_ASSIGN(Reply reply, session.Run(std::move(scan)));
    std::vector<Reply>& keys = reply.items[1].items;
    std::erase_if(keys, [&](const Reply& key) { return !session.MayRun({"TYPE", key.text}); });
    // Keys with one hash tag are adjacent, so a long step can find far more than a page.
    if (step > kKeysPerPage && keys.size() > 2 * kKeysPerPage) {
      step = kKeysPerPage;
      continue;
    }
    for (Reply& key : keys) matches.keys.push_back(std::move(key.text));
    matches.cursor = reply.items[0].text;
    step = std::min(2 * step, kSearchStepKeysMax);
  } while (matches.cursor != "0" && matches.keys.size() < kKeysPerPage && session.age() < deadline);
  std::ranges::sort(matches.keys);
  return matches;
}

nlohmann::json KeyFigureJson(const Reply& reply, std::int64_t min) {
  if (reply.IsNull() || reply.integer < min) return nullptr;
  return reply.integer;
}

// Leaves out keys that do not exist. A figure that the user may not read is null.
ConsoleResult<nlohmann::json> DescribeKeys(ConsoleSession& session,
                                           const std::vector<std::string>& keys,
                                           const v1::StatusReport& status) {
  std::vector<ConsoleSession::Command> commands;
  for (const std::string& key : keys) {
    commands.push_back({"TYPE", key});
    commands.push_back({"PTTL", key});
    commands.push_back({"MEMORY", "USAGE", key});
  }
  SESHAT_TRY_ASSIGN(const std::vector<Reply> replies, session.RunPermitted(commands));
  std::vector<std::pair<std::uint64_t, SlotSet>> shards;
  for (const v1::ShardReport& shard : status.shards()) {
    shards.emplace_back(shard.shard_id(), ParseSlots(shard.slots()).value_or(SlotSet()));
  }
  nlohmann::json described = nlohmann::json::array();
  for (std::size_t i = 0; i < keys.size(); ++i) {
    const Reply& type = replies[3 * i];
    if (type.IsNull() || type.text == "none") continue;
    const Slot slot = SlotOf(keys[i]);
    nlohmann::json key = KeyNameJson(keys[i]);
    key["type"] = type.text;
    key["ttl_ms"] = KeyFigureJson(replies[3 * i + 1], -1);
    key["bytes"] = KeyFigureJson(replies[3 * i + 2], 0);
    key["slot"] = slot.value();
    key["shard_id"] = nullptr;
    for (const auto& [id, slots] : shards) {
      if (slots.Contains(slot)) key["shard_id"] = id;
    }
    described.push_back(std::move(key));
  }
  return described;
}

}  // namespace

ConsoleResult<nlohmann::json> SearchKeys(ConsoleSession& session, const ConsoleQuery& query,
                                         const v1::StatusReport& status) {
  const std::string pattern = query("pattern").value_or("*");
  const std::string type = query("type").value_or("");
  SESHAT_TRY(SelectQueriedDatabase(session, query));
  KeyMatches matches;
  if (pattern.find_first_of("*?[\\") == std::string::npos) {
    SESHAT_TRY_ASSIGN(const Reply found, session.Run({"TYPE", pattern}));
    if (type.empty() || EqualsIgnoringCase(type, found.text)) matches.keys.push_back(pattern);
  } else if (session.PermissionFor({"TYPE", ""}) == Permission::kCommandDenied) {
    return ConsoleRefusal("NOPERM Searching needs the rights to run SCAN and TYPE");
  } else {
    SESHAT_TRY_ASSIGN(matches,
                      ScanForMatches(session, pattern, type, query("cursor").value_or("0")));
  }
  nlohmann::json page = {{"next", nullptr}};
  SESHAT_TRY_ASSIGN(page["keys"], DescribeKeys(session, matches.keys, status));
  if (matches.cursor != "0") page["next"] = matches.cursor;
  return page;
}

ConsoleResult<nlohmann::json> BrowseKey(ConsoleSession& session, const ConsoleQuery& query,
                                        const v1::StatusReport& status) {
  const std::optional<std::string> key = query("key");
  if (!key) return ConsoleRefusal("ERR the parameter 'key' is required");
  SESHAT_TRY(SelectQueriedDatabase(session, query));
  // A denied attempt gets the usual error and its entry in ACL LOG.
  if (!session.MayRun({"TYPE", *key})) SESHAT_TRY(session.Run({"TYPE", *key}));
  SESHAT_TRY_ASSIGN(const nlohmann::json described, DescribeKeys(session, {*key}, status));
  if (described.empty()) {
    return std::unexpected(ConsoleResponse(404, {{"error", "the key does not exist"}}));
  }
  SESHAT_TRY_ASSIGN(nlohmann::json page,
                    ReadValuePage(session, *key, described[0]["type"].get<std::string>(), query));
  page.update(described[0]);
  return page;
}

}  // namespace seshat
