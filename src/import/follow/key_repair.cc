#include "follow/key_repair.h"

#include <algorithm>
#include <cstddef>
#include <string_view>
#include <utility>
#include <vector>

#include "command_words.h"
#include "held_expiry.h"
#include "import_failure.h"
#include "key_digest.h"
#include "key_reader.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

template <typename Names>
void ForEachPageOf(const Names& names, const std::function<void(const CommandWords&)>& on_page) {
  CommandWords page;
  for (const std::string& name : names) {
    page.push_back(name);
    if (page.size() == 1000) on_page(std::exchange(page, {}));
  }
  if (!page.empty()) on_page(page);
}

std::map<std::string, KeyDigest> DigestsOf(ServerClient& server, std::uint64_t database,
                                           const CommandWords& names) {
  std::map<std::string, KeyDigest> digests;
  KeyDigester digester({}, [&](const KeyDigest& each) { digests[each.key.name] = each; });
  ReadKeys(server, database, names, digester);
  return digests;
}

// The sum over all groups, for those of `names` that are streams.
std::map<std::string, std::int64_t> CountPending(ServerClient& server, std::uint64_t database,
                                                 const CommandWords& names) {
  CommandList commands;
  for (const std::string& name : names) commands.Add({"XINFO", "GROUPS", name});
  const std::vector<Reply> replies = server.Ask(database, commands);
  std::map<std::string, std::int64_t> counts;
  for (std::size_t i = 0; i < names.size(); ++i) {
    const Reply& reply = replies[i];
    if (reply.text.starts_with("WRONGTYPE") || reply.text.contains("no such key")) continue;
    if (reply.IsError()) server.Retry([&](ServerLink& link) { link.Check(reply, commands, i); });
    std::int64_t& count = counts[names[i]];
    for (const Reply& group : reply.items) count += FieldOf(group, "pending").integer;
  }
  return counts;
}

CommandWords SelectByReply(ServerClient& server, std::uint64_t database, std::string_view command,
                           const CommandWords& names, bool (*is_selected)(const Reply&)) {
  if (names.empty()) return {};
  const std::vector<Reply> replies = server.CallForEach(database, command, names);
  CommandWords selected;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (is_selected(replies[i])) selected.push_back(names[i]);
  }
  return selected;
}

bool IsDocumentType(const Reply& type) {
  return type.text == "ReJSON-RL";
}

// Those of `names` that are documents only in the target.
CommandWords SurplusDocuments(ServerClient& source, ServerClient& target, std::uint64_t database,
                              const CommandWords& names) {
  return SelectByReply(source, database, "TYPE",
                       SelectByReply(target, database, "TYPE", names, IsDocumentType),
                       [](const Reply& type) { return !IsDocumentType(type); });
}

CommandWords CommandToCopy(ServerClient& source, std::uint64_t database, const std::string& name) {
  const std::optional<UnixMillis> expires_at =
      DigestsOf(source, database, {name})[name].key.expires_at;
  const UnixMillis time = expires_at ? HeldTime(*expires_at) : UnixMillis();
  const Reply dump = source.Call(database, {"DUMP", name});
  if (dump.IsNull()) return {"DEL", name};
  return {"RESTORE", name, std::to_string(time.value), dump.text, "REPLACE", "ABSTTL"};
}

}  // namespace

bool KeyRepair::IsNeeded(const ImportRun& run, const SourceState& source) {
  const ImportCheckpoint& checkpoint = run.target.checkpoint().value();
  return run.rules.filter.selection.skips_unsupported || checkpoint.may_have_inexact_streams ||
         checkpoint.has_json_commands || (checkpoint.has_groups && source.may_have_xdelex);
}

KeyRepair::KeyRepair(ImportRun& run, SourcePrimary primary, StreamPosition start,
                     std::function<void()> keep_up)
    : run_(run),
      primary_(std::move(primary)),
      keep_up_(std::move(keep_up)),
      position_(std::move(start)) {
  ReadChanges(position_.offset);
}

// The source drops a link that was not read during a long step.
void KeyRepair::ReadChanges(std::uint64_t offset) {
  for (bool may_retry = link_.has_value();; may_retry = false) {
    try {
      if (!link_ && !link_.emplace(primary_.endpoint, [](bool) {}).Resume(position_)) {
        FailImport(ErrorCode::kIo,
                   "{} no longer has its latest writes; raise its repl-backlog-size, and run "
                   "--cutover again",
                   primary_.endpoint.Name());
      }
      for (; position_.offset < offset; position_.offset = link_->offset()) {
        NoteChange(link_->NextCommand());
      }
      return link_->Acknowledge(0);  // so that WAIT does not count this link
    } catch (const ImportFailure& failure) {
      link_.reset();
      if (!may_retry || !failure.IsTemporary()) throw;
    }
  }
}

void KeyRepair::NoteChange(const CommandWords& words) {
  if (words.size() < 2) return;
  const std::string name = LowerCaseName(words[0]);
  if (IsJsonCommand(name)) {
    const std::size_t step = name == "json.mset" ? 3 : words.size();
    for (std::size_t i = 1; i < words.size(); i += step) suspects_.insert(words[i]);
  }
  if (words.size() < 3) return;
  const auto is_keepttl = [](const std::string& word) { return IsAnyOf(word, {"keepttl"}); };
  if (name == "swapdb") {
    has_swapped_databases_ = true;
  } else if (IsAnyOf(name, {"copy", "rename", "renamenx", "xgroup"})) {
    suspects_.insert(words[2]);
  } else if (name.starts_with('x') || IsAnyOf(name, {"move", "restore"})) {
    suspects_.insert(words[1]);
  } else if (run_.rules.filter.selection.skips_unsupported &&
             std::ranges::any_of(words, is_keepttl)) {
    if (name == "set") suspects_.insert(words[1]);
    std::int64_t pairs = name == "msetex" ? ParseInteger(words[1]).value_or(0) : 0;
    for (std::size_t i = 2; i < words.size() && pairs > 0; i += 2, --pairs) {
      suspects_.insert(words[i]);
    }
  }
}

void KeyRepair::Scan() {
  ServerClient source({primary_.endpoint}, run_.report);
  for (const auto& [database, count] : source.KeyCounts()) {
    if (!run_.rules.filter.IncludesDatabase(database)) continue;
    std::string cursor = "0";
    do {
      const Reply page =
          run_.rules.filter.selection.skips_unsupported ||
                  run_.target.checkpoint()->has_json_commands
              ? source.Call(database, {"SCAN", cursor, "COUNT", "1000"})
              : source.Call(database, {"SCAN", cursor, "COUNT", "5000", "TYPE", "stream"});
      cursor = ItemOf(page, 0).text;
      CommandWords names;
      for (const Reply& name : ItemOf(page, 1).items) names.push_back(name.text);
      suspects_.merge(Compare(source, database, std::move(names)));
      keep_up_();
      run_.report.Progress("looking for changes that Redis does not replicate");
    } while (cursor != "0");
  }
  if (run_.target.checkpoint()->has_json_commands) ScanTargetDocuments(source);
}

void KeyRepair::ScanTargetDocuments(ServerClient& source) {
  ServerClient& target = run_.target.client();
  target.ScanKeys([&](std::uint64_t database, CommandWords names) {
    std::erase_if(
        names, [&](const std::string& name) { return !primary_.has_slot[SlotOf(name).value()]; });
    const CommandWords surplus = SurplusDocuments(source, target, database, names);
    suspects_.insert(surplus.begin(), surplus.end());
    keep_up_();
    run_.report.Progress("looking for documents that only the target has");
  });
}

void KeyRepair::Narrow(const std::function<void()>& catch_up) {
  const std::set<std::string> names = std::exchange(suspects_, {});
  catch_up();
  CompareInAllDatabases(names, [&](ServerClient&, std::uint64_t, const std::string& name) {
    suspects_.insert(name);
  });
}

void KeyRepair::Repair(const std::function<void()>& check_source) {
  link_.reset();
  suspects_.merge(FindSilentChanges());
  // The source's clients are waiting, so small keys share a transaction.
  constexpr std::size_t kSharedBytesMax = std::size_t{64} << 10;
  CommandList commands;
  const auto commit = [&] {
    if (commands.empty()) return;
    check_source();
    run_.target.Store(run_.target.checkpoint().value(), std::exchange(commands, {}));
  };
  const auto copy = [&](ServerClient& source, std::uint64_t database, const std::string& name) {
    const CommandWords words = CommandToCopy(source, database, name);
    run_.report.Notice("copying " + DescribeKey(database, name) + " again");
    commands.Add({"SELECT", std::to_string(database)});
    commands.Add(words);
    if (commands.bytes().size() >= kSharedBytesMax) commit();
  };
  CompareInAllDatabases(std::exchange(suspects_, {}), copy);
  commit();
}

std::set<std::string> KeyRepair::FindSilentChanges() {
  ServerClient source({primary_.endpoint}, run_.report);
  std::set<std::string> changed;
  for (const auto& of_database : pending_counts_) {
    CommandWords names;
    for (const auto& [name, count] : of_database.second) names.push_back(name);
    ForEachPageOf(names, [&](const CommandWords& page) {
      for (const auto& [name, count] : CountPending(source, of_database.first, page)) {
        if (count != of_database.second.at(name)) changed.insert(name);
      }
    });
  }
  return changed;
}

void KeyRepair::CompareInAllDatabases(const std::set<std::string>& names,
                                      const OnDifference& on_difference) {
  if (names.empty()) return;
  ServerClient source({primary_.endpoint}, run_.report);
  // Either side may lack the only key of a database.
  std::map<std::uint64_t, std::uint64_t> counts = run_.target.client().KeyCounts();
  counts.merge(source.KeyCounts());
  ForEachPageOf(names, [&](const CommandWords& page) {
    for (const auto& [database, count] : counts) {
      for (const std::string& name : Compare(source, database, page)) {
        on_difference(source, database, name);
      }
    }
    if (link_) keep_up_();
  });
}

std::set<std::string> KeyRepair::Compare(ServerClient& source, std::uint64_t database,
                                         CommandWords names) {
  const ImportFilter& filter = run_.rules.filter;
  std::erase_if(names, [&](const std::string& name) { return !filter.Includes(database, name); });
  const CommandWords streams = SelectByReply(
      source, database, "TYPE", names, [](const Reply& type) { return type.text == "stream"; });
  std::set<std::string> differing = CompareStreams(source, database, streams);
  differing.merge(CompareDocuments(source, database, names));
  if (!filter.selection.skips_unsupported) return differing;
  names = SelectByReply(source, database, "PTTL", names,
                        [](const Reply& ttl) { return ttl.integer != -1; });
  names = SelectByReply(run_.target.client(), database, "PTTL", names,
                        [](const Reply& ttl) { return ttl.integer == -1; });
  differing.insert(names.begin(), names.end());
  return differing;
}

std::set<std::string> KeyRepair::CompareStreams(ServerClient& source, std::uint64_t database,
                                                const CommandWords& names) {
  if (names.empty()) return {};
  ServerClient& target = run_.target.client();
  std::set<std::string> differing;
  std::map<std::string, std::int64_t> counts = CountPending(target, database, names);
  for (const auto& [name, count] : CountPending(source, database, names)) {
    if (count != counts[name]) differing.insert(name);
    pending_counts_[database].erase(name);
    if (count > 0) pending_counts_[database][name] = count;
  }
  if (!run_.target.checkpoint()->may_have_inexact_streams) return differing;
  std::map<std::string, KeyDigest> digests = DigestsOf(target, database, names);
  for (const auto& [name, digest] : DigestsOf(source, database, names)) {
    if (digest.content != digests[name].content) differing.insert(name);
  }
  return differing;
}

std::set<std::string> KeyRepair::CompareDocuments(ServerClient& source, std::uint64_t database,
                                                  const CommandWords& names) {
  // Before Redis 7.0, a server tells only relative times.
  constexpr std::int64_t kToleranceMs = 2000;
  if (!run_.target.checkpoint()->has_json_commands) return {};
  const CommandWords documents = SelectByReply(source, database, "TYPE", names, IsDocumentType);
  std::map<std::string, KeyDigest> digests = DigestsOf(run_.target.client(), database, documents);
  const CommandWords surplus = SurplusDocuments(source, run_.target.client(), database, names);
  std::set<std::string> differing(surplus.begin(), surplus.end());
  for (const auto& [name, digest] : DigestsOf(source, database, documents)) {
    if (!DescribeDifference(digest, digests[name], kToleranceMs).empty()) differing.insert(name);
  }
  return differing;
}

}  // namespace seshat
