#include "seshat/apply/gathered_rows.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "seshat/apply/command_scope.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

// A script may loop for ever on a key that only seems to be absent.
constexpr std::size_t kGuessesMax = 10'000;
// A way from the root to a leaf needs a few single pages. Who asks for more reads many.
constexpr std::size_t kSinglePages = 3;

[[noreturn]] void StopRun() {
  throw Interrupted{TurnedAway::kElsewhere};
}

std::uint64_t TreeOfRoot(std::string_view row) {
  return row.empty() ? 0 : ReadHead(row).tree;
}

void AddFlushed(const StateBatch& batch, v1::ShardWrite& write) {
  for (int database = 0; database < kDatabaseCount; ++database) {
    if (batch.clear_all_but_prefix ||
        std::ranges::count(batch.erased_prefixes, RowPrefix(RowKind::kValue, database)) > 0) {
      write.add_flushed(static_cast<std::uint32_t>(database));
    }
  }
}

}  // namespace

Reply TooLargeAcrossShards() {
  return Reply::Error(fmt::format(
      "ERR a command on several shards may read and write {} MiB; not applied. Keys with the same "
      "hash tag, such as {{a}}1 and {{a}}2, are in one shard",
      kTransactionBytesMax >> 20));
}

bool IsSoundRoot(const v1::Root& root) {
  return IsRootKey(root.row_key()) && (root.row().empty() || HasSoundHead(root.row())) &&
         std::all_of(root.pages().begin(), root.pages().end(),
                     [](const v1::TreePage& page) { return page.number() > 0; });
}

void AddPage(v1::Root& root, std::string_view page_row_key, std::string_view bytes) {
  v1::TreePage& page = *root.add_pages();
  page.set_number(PageOfRow(page_row_key));
  page.set_row(std::string(bytes));
}

void GatheredRows::Want(const DataCommand& command, const CommandTable& table) {
  scope_.Add(ScopeOf(command, table));
  ForEachCommand(command, table, [&](const CommandSpec& spec, const DataCommand& one) {
    for (std::string_view key : KeysOf(spec, one.arguments)) {
      const std::string row_key = ValueRowKey(RowKind::kValue, one.database, key);
      if (!asked_.contains(row_key)) Ask(row_key, {});
    }
  });
}

void GatheredRows::Ask(std::string_view root_key, PageRange pages) {
  is_complete_ = false;
  scope_.slots.Add(SlotOfRow(root_key));
  asked_[std::string(root_key)].pages.push_back(pages);
}

void GatheredRows::AskForMissing(const ShardOf& shard_of,
                                 std::map<GroupId, v1::FetchRequest>& requests) {
  for (auto& [row_key, asked] : asked_) {
    for (; asked.sent < asked.pages.size(); ++asked.sent) {
      v1::RootRequest& root = *requests.at(shard_of(SlotOfRow(row_key))).add_roots();
      root.set_row_key(row_key);
      root.set_first_page(asked.pages[asked.sent].first);
      root.set_end_page(asked.pages[asked.sent].end);
    }
  }
  for (auto& [database, is_asked] : databases_) {
    if (std::exchange(is_asked, true)) continue;
    for (auto& [shard, request] : requests) {
      request.add_databases(static_cast<std::uint32_t>(database));
    }
  }
  locked_ = scope_;
  is_complete_ = true;
  guesses_ = 0;
  ++fetches_;
}

Status GatheredRows::Add(GroupId shard, const v1::FetchReply& reply) {
  if (reply.key_counts_size() != kDatabaseCount ||
      !std::all_of(reply.roots().begin(), reply.roots().end(), IsSoundRoot)) {
    return MakeError(ErrorCode::kCorruption, "another node's rows are malformed");
  }
  std::copy(reply.key_counts().begin(), reply.key_counts().end(), key_counts_[shard].begin());
  revision_ = std::max(revision_, Revision(reply.revision()));
  if (fetches_ == 1) time_ = std::max(time_, UnixMillis{reply.time_ms()});
  const auto keep = [&](const std::string& row_key, const std::string& bytes) {
    const auto kept = rows_.try_emplace(row_key, bytes);
    if (kept.second) bytes_ += row_key.size() + bytes.size();
    return kept;
  };
  for (const v1::Root& root : reply.roots()) {
    const auto [row, is_new] = keep(root.row_key(), root.row());
    if (TreeOfRoot(row->second) == 0) continue;
    ValueHead head = ReadHead(row->second);
    if (is_new) {
      root_of_tree_.push_back(root.row_key());
      head.tree = root_of_tree_.size();
      WriteHead(row->second, head);
    }
    for (const v1::TreePage& page : root.pages()) {
      keep(PageRowKey(DatabaseOf(root.row_key()), head.tree, page.number()), page.row());
    }
  }
  if (bytes_ <= kTransactionBytesMax) return {};
  return MakeError(ErrorCode::kResourceExhausted, "too many rows");
}

void GatheredRows::Forget() {
  for (auto& [row_key, asked] : asked_) asked = {.pages = {PageRange()}};
  for (auto& [database, is_asked] : databases_) is_asked = false;
  rows_.clear();
  root_of_tree_.clear();
  key_counts_.clear();
  bytes_ = 0;
  fetches_ = 0;
}

AppliedState GatheredRows::Applied() const {
  AppliedState applied{.clock = time_, .revision = revision_, .last_tree = root_of_tree_.size()};
  for (const auto& [shard, counts] : key_counts_) {
    for (std::size_t i = 0; i < counts.size(); ++i) applied.databases[i].key_count += counts[i];
  }
  return applied;
}

void GatheredRows::Require(const CommandScope& scope) {
  if (!locked_.slots.Contains(scope.slots)) {
    is_complete_ = false;
    scope_.Add(scope);
  }
  if (!is_complete_ && ++guesses_ > kGuessesMax) StopRun();
}

void GatheredRows::RequirePages(std::uint64_t tree, PageRange pages) {
  if (tree > root_of_tree_.size()) return;  // this run has made it
  const std::string& root_key = root_of_tree_[tree - 1];
  pages.first = std::max<std::uint64_t>(pages.first, 1);  // page 0 is each shard's own digest
  pages.end = std::min(pages.end, ReadHead(rows_.at(root_key)).last_page + 1);
  const std::vector<PageRange>& known = asked_[root_key].pages;
  if (pages.first >= pages.end || std::ranges::any_of(known, [&](const PageRange& range) {
        return range.first <= pages.first && pages.end <= range.end;
      })) {
    return;
  }
  if (known.size() > kSinglePages) {
    const std::uint64_t around = std::uint64_t{1}
                                 << std::min<std::size_t>(known.size() - kSinglePages, 10);
    pages = {std::max(pages.first, around + 1) - around, pages.end + around};
  }
  Ask(root_key, pages);
  StopRun();
}

std::string GatheredRows::Read(std::string_view row_key) {
  if (const auto row = rows_.find(row_key); row != rows_.end()) return row->second;
  if (KindOf(row_key) == RowKind::kPage) {
    RequirePages(TreeOfRow(row_key), {PageOfRow(row_key), PageOfRow(row_key) + 1});
  } else if (KindOf(row_key) == RowKind::kValue) {
    Ask(row_key, {});
  } else if (KindOf(row_key) == RowKind::kMembers) {
    const auto value =
        rows_.find(ValueRowKey(RowKind::kValue, DatabaseOf(row_key), UserKeyOf(row_key)));
    if (value == rows_.end() || value->second.empty() || !ReadHead(value->second).has_members)
      return {};
    Ask(row_key, {});
    StopRun();
  }
  return {};
}

void GatheredRows::Scan(std::string_view first, std::string_view end,
                        const std::function<bool(std::string_view, std::string_view)>& visit) {
  if (KindOf(first) == RowKind::kPage) RequirePages(TreeOfRow(first), {1, UINT64_MAX});
  if (KindOf(first) == RowKind::kValue && !databases_[DatabaseOf(first)]) {
    is_complete_ = false;
    scope_.slots = SlotSet::All();
    StopRun();
  }
  for (auto row = rows_.lower_bound(first); row != rows_.end() && row->first < end; ++row) {
    if (!row->second.empty() && !visit(row->first, row->second)) return;
  }
}

void GatheredRows::TakeWrites(Keyspace& rows, const ShardOf& shard_of,
                              std::map<GroupId, v1::ShardWrite>& writes) {
  // Also keys that came and went: the batch has nothing of them, but somebody may watch them.
  std::map<std::string, std::string> roots;
  std::map<std::uint64_t, v1::Root> pages;  // by tree
  for (const Row* row : rows.changed()) {
    if (IsRootKey(row->key)) roots[std::string(row->key)] = row->bytes;
    if (KindOf(row->key) != RowKind::kPage || PageOfRow(row->key) == 0) continue;
    const std::uint64_t tree = TreeOfRow(row->key);
    AddPage(pages[tree], row->key, row->bytes);
    if (tree > root_of_tree_.size()) continue;
    roots.try_emplace(root_of_tree_[tree - 1], rows_.at(root_of_tree_[tree - 1]));
  }
  for (auto& [row_key, row] : roots) {
    v1::ShardWrite& write = writes.at(shard_of(SlotOfRow(row_key)));
    write.set_revision(rows.applied().revision.value());
    const std::uint64_t tree = TreeOfRoot(row);
    v1::Root& root = *write.add_roots();
    if (tree != 0) root = std::move(pages[tree]);
    root.set_keeps_pages(tree != 0 && tree <= root_of_tree_.size());
    root.set_row_key(row_key);
    root.set_row(std::move(row));
  }
  const KeyspaceBatch batch = rows.TakeBatch({}, {});
  for (auto& [shard, write] : writes) {
    AddFlushed(batch.writes, write);
    if (rows.applied().places.AreSwapped()) write.set_places(rows.applied().places.Encode());
  }
  for (const KeyChange& change : batch.events.changes) {
    if (change.is_flush) continue;
    v1::ChangedKey& changed = *writes.at(shard_of(SlotOf(change.key))).add_changes();
    changed.set_database(static_cast<std::uint32_t>(change.database));
    changed.set_key(change.key);
    for (const KeyEvent& event : change.events) changed.add_events(event.kind + event.name);
  }
}

std::map<std::string, Revision> GatheredRows::Revisions() const {
  std::map<std::string, Revision> revisions;
  for (const auto& [row_key, row] : rows_) {
    if (KindOf(row_key) != RowKind::kValue) break;
    revisions[row_key] = row.empty() ? Revision() : ReadHead(row).revision;
  }
  return revisions;
}

}  // namespace seshat
