#include "seshat/types/value_size.h"

#include <algorithm>
#include <cstddef>
#include <cstring>
#include <string>

#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/tree_page.h"
#include "seshat/keyspace/value.h"
#include "seshat/types/stream.h"

namespace seshat {
namespace {

constexpr std::size_t kSampledLeavesMin = 16;
// Large elements make large pages. After this much, only one leaf of a tree is read.
constexpr std::uint64_t kSampledBytesMax = 16 << 20;

// Goes by the children of inner pages. ValueHead::last_page also counts the pages that were
// removed, of which a queue has many. Threads: owned by its user.
class TreeMeter {
 public:
  TreeMeter(Keyspace& rows, const ValueSampling& sampling) : rows_(rows), sampling_(sampling) {}

  std::uint64_t BytesOfRoot(std::string_view row_key, std::string_view row) {
    const ValueHead head = ReadHead(row);
    const int place = DatabaseOf(row_key);
    std::uint64_t bytes = row_key.size() + row.size();
    bytes += BytesBelow(TreePage(row.substr(HeadSize(row))), place, head.tree,
                        std::max(sampling_.leaves, kSampledLeavesMin));
    if (!head.has_members || KindOf(row_key) != RowKind::kValue) return bytes;
    const std::string members_key = ValueRowKey(RowKind::kMembers, place, UserKeyOf(row_key));
    Visit(members_key,
          [&](std::string_view members) { bytes += BytesOfRoot(members_key, members); });
    return bytes;
  }

  // How many elements are less than `key`.
  std::uint64_t RankOf(const TreeKey& key, const TreePage& page, int place, std::uint64_t tree) {
    if (page.height() == 0) return page.IndexOf(key);
    const std::size_t child = page.ChildFor(key);
    std::uint64_t rank = page.CountBefore(child);
    VisitChild(page, PageRowKey(place, tree, page.PageNumber(child)),
               [&](const TreePage& below) { rank += RankOf(key, below, place, tree); });
    return rank;
  }

  std::uint64_t bytes_read() const { return bytes_read_; }

 private:
  std::uint64_t BytesBelow(const TreePage& page, int place, std::uint64_t tree,
                           std::size_t leaves) {
    if (page.height() == 0 || page.count() == 0) return 0;
    const std::size_t wanted = std::min(leaves, page.count());
    std::uint64_t bytes = 0;
    std::size_t read = 0;
    do {
      const std::size_t child = (2 * read + 1) * page.count() / (2 * wanted);
      const std::string row_key = PageRowKey(place, tree, page.PageNumber(child));
      VisitChild(page, row_key, [&](const TreePage& below) {
        bytes += row_key.size() + below.bytes().size();
        bytes += BytesBelow(below, place, tree, leaves / wanted);
      });
    } while (++read < wanted && bytes_read_ < kSampledBytesMax);
    return bytes * page.count() / read;
  }

  template <typename Visitor>
  void VisitChild(const TreePage& parent, const std::string& row_key, const Visitor& visit) {
    Visit(row_key, [&](std::string_view row) {
      const TreePage child(row);
      if (child.height() >= parent.height()) ThrowMalformedRow(row_key);
      visit(child);
    });
  }

  template <typename Visitor>
  void Visit(const std::string& row_key, const Visitor& visit) {
    const auto take = [&](std::string_view /*key*/, std::string_view row) {
      bytes_read_ += row.size();
      visit(row);
      return false;
    };
    if (sampling_.is_in_scan) {
      rows_.Scan(row_key, row_key + '\0', take);
    } else if (const PinnedRow row(rows_.Find(row_key)); row->exists()) {
      take(row_key, row->bytes);
    }
  }

  Keyspace& rows_;
  const ValueSampling sampling_;
  std::uint64_t bytes_read_ = 0;
};

bool IsStoredAsTree(ValueType type) {
  using enum ValueType;
  return type == kList || type == kSet || type == kSortedSet || type == kHash || type == kStream;
}

}  // namespace

ValueSize MeasureValue(Keyspace& rows, std::string_view row_key, std::string_view row,
                       const ValueSampling& sampling) {
  const ValueHead head = ReadHead(row);
  const std::string_view body = row.substr(HeadSize(row));
  if (!IsStoredAsTree(head.type)) {
    std::uint64_t length = 0;  // in pages, as StringValue keeps it
    if (head.tree != 0) std::memcpy(&length, body.data(), std::min(body.size(), sizeof length));
    return {.bytes = row_key.size() + row.size() + length};
  }
  const TreePage root(body);
  std::uint64_t elements = root.CountBefore(root.count());
  if (!sampling.is_in_scan) rows.EvictPages();  // those of earlier commands
  TreeMeter meter(rows, sampling);
  const std::uint64_t bytes = meter.BytesOfRoot(row_key, row);
  if (head.type == ValueType::kStream) {  // its consumer groups come before the entries
    const std::string entries(1, static_cast<char>(StreamPart::kEntries));
    elements -=
        meter.RankOf(TreeKey::Of(root.order(), entries), root, DatabaseOf(row_key), head.tree);
  }
  return {.bytes = bytes, .elements = elements, .bytes_read = meter.bytes_read()};
}

}  // namespace seshat
