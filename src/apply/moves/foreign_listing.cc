#include "moves/foreign_listing.h"

#include <algorithm>
#include <cstddef>
#include <optional>

#include "moves/chunk_builder.h"
#include "seshat/apply/shard_messages.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/row_digest.h"

namespace seshat {
namespace {

constexpr std::size_t kFingerprintBytes = 8;

// Threads: owned by its user.
class ForeignLister {
 public:
  ForeignLister(Transaction& txn, SweepPosition from, std::size_t bytes_max, std::size_t slots_max)
      : txn_(txn), from_(std::move(from)), bytes_max_(bytes_max), slots_left_(slots_max) {}

  std::string List() {
    const SlotSet& foreign = txn_.rows().applied().shard.foreign;
    for (const RowRange& range : RootRanges(foreign, DatabasePlaces())) {
      if (IsComplete() && from_.root < range.end) {
        ListRange(std::max(range.first, from_.root), range.end);
      }
    }
    return reply_.SerializeAsString();
  }

 private:
  bool IsComplete() const { return reply_.scan_next().empty(); }

  // A scan cannot stop among tombstones, so the number of slots is limited as well.
  void ListRange(const std::string& first, const std::string& end) {
    if (KindOf(first) != RowKind::kValue) return ListRoots(first, end);
    if (DatabaseAt(txn_.rows(), txn_.PlaceOf(DatabaseOf(first))).foreign_count == 0) return;
    const std::size_t slots = SlotOfRow(end).value() - SlotOfRow(first).value();
    if (slots < slots_left_) {
      slots_left_ -= slots;
      return ListRoots(first, end);
    }
    const Slot last(static_cast<std::uint16_t>(SlotOfRow(first).value() + slots_left_ - 1));
    const std::string cut = RowsOfSlots(RowKind::kValue, DatabaseOf(first), {last, last}).end;
    ListRoots(first, cut);
    if (IsComplete()) reply_.set_scan_next(cut);
  }

  void ListRoots(const std::string& first, const std::string& end) {
    const int database = DatabaseOf(first);
    const int place = txn_.PlaceOf(database);
    for (std::string next = InDatabase(first, place); IsComplete();) {
      std::uint64_t tree = 0;
      txn_.rows().Scan(next, InDatabase(end, place),
                       [&](std::string_view key, std::string_view row) {
                         if (bytes_ >= bytes_max_) {
                           reply_.set_scan_next(InDatabase(key, database));
                           return false;
                         }
                         bytes_ += kCopiedRowBytes + key.size() + row.size();
                         v1::Root& root = *reply_.add_roots();
                         root.set_row_key(InDatabase(key, database));
                         AppendBigEndian64(*root.mutable_row(), FingerprintOfRoot(row));
                         AppendBigEndian64(*root.mutable_row(), ReadHead(row).last_page);
                         tree = TreeOfRoot(row);
                         return tree == 0;
                       });
      if (tree == 0) return;
      v1::Root& root = *reply_.mutable_roots()->rbegin();
      ListPages(place, tree, root);
      next = InDatabase(root.row_key(), place) + '\0';
    }
  }

  void ListPages(int place, std::uint64_t tree, v1::Root& root) {
    const std::uint64_t first =
        std::max<std::uint64_t>(root.row_key() == from_.root ? from_.page : 0, 1);
    txn_.rows().Scan(PageRowKey(place, tree, first), PrefixEnd(TreePrefix(place, tree)),
                     [&](std::string_view key, std::string_view row) {
                       if (bytes_ >= bytes_max_ && !root.pages().empty()) {
                         reply_.set_scan_next(root.row_key());
                         reply_.set_next_page(PageOfRow(key));
                         return false;
                       }
                       bytes_ += kCopiedRowBytes + row.size();
                       std::string fingerprint;
                       AppendBigEndian64(fingerprint, FingerprintOfPage(row));
                       AddPage(root, key, fingerprint);
                       return true;
                     });
  }

  Transaction& txn_;
  const SweepPosition from_;
  const std::size_t bytes_max_;
  std::size_t slots_left_;
  std::size_t bytes_ = 0;  // that were read
  v1::FetchReply reply_;
};

std::size_t ToLimit(std::string_view argument) {
  const std::int64_t limit = ToInteger(argument);
  RequireSound(limit > 0);
  return static_cast<std::size_t>(limit);
}

}  // namespace

std::uint64_t FingerprintOfRoot(std::string_view row) {
  if (TreeOfRoot(row) == 0) return HashRow({}, row);
  ValueHead head = ReadHead(row);
  head.tree = 1;
  std::string renumbered(row);
  WriteHead(renumbered, head);
  return HashRow({}, renumbered);
}

std::uint64_t FingerprintOfPage(std::string_view row) {
  return HashRow({}, row);
}

Reply ListForeignRows(Transaction& txn, Arguments args) {
  RequireSound(args[1].empty() || args[1].size() >= 4);  // kind, database and slot
  txn.LoadApplied();
  SweepPosition from{std::string(args[1]), static_cast<std::uint64_t>(ToInteger(args[2]))};
  return Reply::Bulk(
      ForeignLister(txn, std::move(from), ToLimit(args[3]), ToLimit(args[4])).List());
}

Result<ForeignListing> DecodeForeignListing(std::string_view reply) {
  const auto malformed = MakeError(ErrorCode::kCorruption, "the target's listing is malformed");
  v1::FetchReply message;
  if (!message.ParseFromArray(reply.data(), static_cast<int>(reply.size()))) return malformed;
  ForeignListing listing{.end = {message.scan_next(), message.next_page()}};
  if (listing.end.root.empty()) listing.end = SweepPosition::End();
  for (v1::Root& root : *message.mutable_roots()) {
    if (!IsRootKey(root.row_key()) || root.row().size() != 2 * kFingerprintBytes) return malformed;
    ListedRoot& listed = listing.roots.emplace_back(
        std::move(*root.mutable_row_key()), ReadBigEndian64(root.row()),
        ReadBigEndian64(std::string_view(root.row()).substr(kFingerprintBytes)));
    for (const v1::TreePage& page : root.pages()) {
      if (page.row().size() != kFingerprintBytes) return malformed;
      listed.pages.emplace_back(page.number(), ReadBigEndian64(page.row()));
    }
  }
  return listing;
}

}  // namespace seshat
