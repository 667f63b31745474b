#include "test_shard.h"

#include <fmt/format.h>
#include <gtest/gtest.h>

#include <cstring>
#include <map>
#include <set>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/executor.h"
#include "seshat/base/check.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/expiry_index.h"
#include "seshat/keyspace/garbage.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/keyspace/value.h"
#include "support/golden_file.h"

namespace seshat {
namespace {

constexpr std::size_t kReplyBytesMax = std::size_t{64} << 20;

template <typename T>
T Must(Result<T> result) {
  SESHAT_CHECK_MSG(result.has_value(), result.error().message());
  return *std::move(result);
}

// Empty, or why collection would miss a row or remove a live one.
std::string GarbageInconsistencyOf(const MemoryStateStore::Rows& rows,
                                   const AppliedState& applied) {
  std::map<int, std::uint64_t> keys;                 // by place
  std::map<std::uint64_t, std::string> first_pages;  // by tree: where its pages may begin
  std::uint64_t detached_trees = 0;
  for (const auto& [row_key, bytes] : rows) {
    if (KindOf(row_key) > RowKind::kPage) break;
    const int place = DatabaseOf(row_key);
    if (KindOf(row_key) != RowKind::kPage) {
      first_pages[TreeOfRow(TreePrefix(place, ReadHead(bytes).tree))];
      if (applied.places.Contains(place)) continue;
      keys[place] += KindOf(row_key) == RowKind::kValue ? 1 : 0;
    } else if (PageOfRow(row_key) == 0) {
      continue;
    } else if (TreeOfRow(row_key) == kGarbageStackTree) {
      if (PageOfRow(row_key) != ++detached_trees) return "the stack of detached trees has a gap";
      if (!first_pages.emplace(TreeOfRow(bytes), bytes).second) return "a detached tree is in use";
    } else if (const auto first = first_pages.find(TreeOfRow(row_key));
               first == first_pages.end() || row_key < first->second) {
      return fmt::format("tree {} has pages, but no root", TreeOfRow(row_key));
    }
  }
  std::map<int, std::uint64_t> listed;
  for (const DetachedDatabase& each : applied.garbage.databases)
    listed[each.place] = each.key_count;
  return keys == listed && detached_trees == applied.garbage.trees ? "" : "garbage is miscounted";
}

}  // namespace

TestShard::TestShard() : source_(MakeStoreRows(store_, kTestGroup)), keyspace_(*source_) {
  store_.AddGroup(kTestGroup);
}

Reply TestShard::Run(const std::vector<std::string>& words) {
  const std::vector<std::string_view> arguments(words.begin(), words.end());
  const auto spec = DataCommandTable().Resolve(arguments, level);
  if (!spec.has_value()) return spec.error();
  while (!(*spec)->IsWrite()) {
    ReplyBudget budget{.bytes_max = kReplyBytesMax};
    const ReadOptions options{.database = database,
                              .read_time = now,
                              .limits = limits,
                              .random_seed = ++reads_,
                              .level = level,
                              .hints = &hints_};
    ReadOutcome outcome = Must(ExecuteRead(
        **spec, arguments, {.store = &store_, .group = kTestGroup, .tier = ReadTier::kAnywhere},
        options, budget));
    if (outcome.kind == ReadOutcome::Kind::kReply) return std::move(outcome.reply);
    if (outcome.kind == ReadOutcome::Kind::kNeedsLog) break;
    SESHAT_CHECK(outcome.kind == ReadOutcome::Kind::kKeyDue && ExpireDue() > 0);
  }
  return Apply(EncodeClientCommand(database, arguments));
}

Reply TestShard::Apply(std::string_view command) {
  DataCommand scratch;
  keyspace_.AdoptRules({level, command_bytes_max});
  // The first command has revision 1 at every level.
  if (index_ == 0) keyspace_.applied().revision = Revision();
  const UnixMillis entry_time = keyspace_.BeginEntry(now, Term(term));
  Reply reply = Must(
      ApplyDataCommand(command, keyspace_, {.entry_time = entry_time, .limits = limits}, scratch));
  earliest_expiry_ = Flush();
  return reply;
}

Reply TestShard::RunLine(std::string_view line) {
  return Run(SplitLine(line));
}

std::int64_t TestShard::ExpireDue() {
  const auto view = Must(store_.View(kTestGroup));
  std::int64_t removed = 0;
  for (const RowRange& range : Must(ExpiryRanges(*view, UnixMillis{0}, now))) {
    const DueKeys due = Must(CollectDueKeys(*view, range, kExpiringKeysMax));
    std::vector<ExpiringKey> keys;
    for (const DueKey& key : due.keys) {
      keys.push_back({key.place, key.key, key.expires_at, key.revision});
    }
    if (!keys.empty()) removed += Apply(EncodeExpireKeys(keys)).integer;
  }
  return removed;
}

int TestShard::CollectAllGarbage() {
  int steps = 0;
  for (; !applied().garbage.empty(); ++steps) {
    CollectGarbage(keyspace_);
    Flush();
  }
  return steps;
}

std::string TestShard::Inconsistency() const {
  return InconsistencyOf(store_.Contents(kTestGroup));
}

std::optional<UnixMillis> TestShard::Flush() {
  KeyspaceBatch batch = keyspace_.TakeBatch(LogIndex(++index_), Term(term));
  hints_.Reopen(applied());
  store_.Write(kTestGroup, std::move(batch.writes));
  served.insert(served.end(), batch.events.served.begin(), batch.events.served.end());
  return batch.earliest_expiry;
}

std::string InconsistencyOf(const MemoryStateStore::Rows& rows) {
  AppliedState counted;
  const auto stored = rows.find(std::string(kAppliedRowKey));
  const AppliedState applied =
      stored == rows.end() ? AppliedState() : Must(DecodeAppliedState(stored->second));
  std::map<std::pair<int, std::string>, UnixMillis> volatile_keys;
  std::map<std::pair<int, std::string>, UnixMillis> indexed_keys;
  std::map<std::uint64_t, std::uint64_t> page_sums;     // by tree: of its pages
  std::map<std::uint64_t, std::uint64_t> page_digests;  // and as its page 0 says
  std::set<std::pair<int, std::string>> second_roots;
  std::set<std::pair<int, std::string>> wanted_second_roots;
  std::map<std::string, std::string> moved_trees;  // by prefix: the place of the root
  std::map<std::string, std::string> moved_tree_rows;
  for (const auto& [row_key, bytes] : rows) {
    if (row_key.starts_with(kMovedTreeRowPrefix)) {
      moved_tree_rows.emplace(row_key.substr(kMovedTreeRowPrefix.size()), bytes);
    }
    if (row_key.starts_with(kGroupRowPrefix)) continue;
    const RowKeyParts row = Must(ParseRowKey(row_key));
    DatabaseState& database = counted.At(row.database);
    if (CountsForDigest(row_key)) database.digest += HashRow(row_key, bytes);
    const std::pair key(row.database, std::string(row.user_key));
    if (row.kind == RowKind::kExpiry) {
      if (!indexed_keys.emplace(key, row.expires_at).second) {
        return fmt::format("{} is in the expiry index twice", row.user_key);
      }
    } else if (row.kind == RowKind::kPage && row.page == 0) {
      std::memcpy(&page_digests[row.tree], bytes.data(), sizeof(std::uint64_t));
    } else if (row.kind == RowKind::kPage) {
      page_sums[row.tree] += HashRow(row_key, bytes);
    } else {
      if (!HasSoundHead(bytes)) return fmt::format("{} has no head", row.user_key);
      const ValueHead head = ReadHead(bytes);
      const std::string pages = TreePrefix(row.database, head.tree);
      if (IsMovedTree(head.tree)) moved_trees[pages] = row_key.substr(1, 1);
      counted.revision = std::max(counted.revision, head.revision);
      if (row.kind == RowKind::kValue && head.IndexedTime().value != 0) {
        volatile_keys.emplace(key, head.IndexedTime());
      }
      if (!applied.places.Contains(row.database)) continue;
      if (row.kind == RowKind::kMembers) {
        second_roots.insert(key);
        continue;
      }
      ++database.key_count;
      if (head.expires_at.value != 0) ++database.volatile_count;
      if (head.HasFieldTtls()) ++database.volatile_hash_count;
      if (head.has_members) wanted_second_roots.insert(key);
    }
  }
  if (counted.databases != applied.databases) return "counts or digests are not those of the rows";
  if (volatile_keys != indexed_keys) return "the expiry index is not the set of volatile keys";
  if (second_roots != wanted_second_roots) return "the second roots do not match the values";
  if (moved_trees != moved_tree_rows) return "the rows of moved trees do not match the roots";
  if (page_sums != page_digests) return "a tree's digest is not that of its pages";
  if (counted.revision > applied.revision) return "a value has a revision that was not given yet";
  return GarbageInconsistencyOf(rows, applied);
}

std::vector<std::string> SplitLine(std::string_view line) {
  std::vector<std::string> words;
  std::size_t at = 0;
  while ((at = line.find_first_not_of(' ', at)) != std::string_view::npos) {
    const bool quoted = line[at] == '"';
    std::size_t end = quoted ? at + 1 : std::min(line.find(' ', at), line.size());
    while (quoted && line.at(end) != '"') end += line[end] == '\\' ? 2 : 1;
    const std::string_view word = line.substr(at, end - at);
    words.push_back(quoted ? UnescapeGolden(std::string(word.substr(1))) : std::string(word));
    at = quoted ? end + 1 : end;
  }
  return words;
}

std::string ToText(const Reply& reply) {
  switch (reply.type) {
    case Reply::Type::kSimpleString:
      return "+" + reply.text + "\n";
    case Reply::Type::kError:
      return "-" + reply.text + "\n";
    case Reply::Type::kInteger:
      return fmt::format(":{}\n", reply.integer);
    case Reply::Type::kBulkString:
      return fmt::format("\"{}\"\n", EscapeGolden(reply.text));
    case Reply::Type::kBoolean:
      return reply.integer != 0 ? "#t\n" : "#f\n";
    case Reply::Type::kByProtocol:
      return "RESP2 " + ToText(reply.items[0]) + "RESP3 " + ToText(reply.items[1]);
    case Reply::Type::kDecimal:
      return "," + reply.text + "\n";
    case Reply::Type::kNull:
      return "(nil)\n";
    case Reply::Type::kNullArray:
      return "(nil array)\n";
    case Reply::Type::kDouble:
      return fmt::format(",{:.17g}\n", reply.number);
    default:
      break;
  }
  std::string text = fmt::format("{}{}\n",
                                 reply.type == Reply::Type::kMap          ? "%"
                                 : reply.type == Reply::Type::kSet        ? "~"
                                 : reply.type == Reply::Type::kPairs      ? "**"
                                 : reply.type == Reply::Type::kPairsOrMap ? "*%"
                                                                          : "*",
                                 reply.items.size());
  for (const Reply& item : reply.items) {
    const std::string lines = ToText(item);
    for (std::size_t at = 0; at < lines.size();) {
      const std::size_t end = lines.find('\n', at) + 1;
      text += "  " + lines.substr(at, end - at);
      at = end;
    }
  }
  return text;
}

}  // namespace seshat
