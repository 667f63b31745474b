// RowSet: the rows that one batch or one read works on, by key.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory_resource>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/ports/row_data.h"

namespace seshat {

// One row in memory, or the knowledge that there is none. It stays where it is until the batch that
// it belongs to has been taken; a page that is neither changed nor pinned, until EvictPages.
struct Row {
  bool exists() const { return !bytes.empty(); }

  std::string_view key = {};
  RowData bytes = {};

 private:
  friend class Keyspace;
  friend class PinnedRow;
  std::size_t counted_bytes_ = 0;  // in Keyspace::held_bytes_
  std::size_t charged_bytes_ = 0;  // to the budget with the number `charged_to_`
  std::uint64_t charged_to_ = 0;
  std::uint64_t saved_at_ = 0;  // the number of the last savepoint that can undo its changes
  std::uint32_t pins_ = 0;
  bool changed_ = false;
  // As the store has it; known once the row is changed.
  bool stored_ = false;
  bool stored_ttl_ = false;
  bool stored_field_ttls_ = false;
  UnixMillis stored_expiry_ = {};  // in the expiry index
  std::uint64_t stored_hash_ = 0;
};

// A hash table that is cheap to make and to empty: a row and its key take one allocation, and a
// small set needs none besides. Rows do not move.
// Threads: owned by its user. Lifetime: must not outlive `memory`.
class RowSet {
 public:
  explicit RowSet(std::pmr::memory_resource& memory) : memory_(memory) {}
  ~RowSet() { Clear(); }
  RowSet(const RowSet&) = delete;
  RowSet& operator=(const RowSet&) = delete;

  // Null if it is not there.
  Row* Find(std::string_view key) const;
  // The second part says whether the row is new. Such a row has only its key.
  std::pair<Row*, bool> FindOrAdd(std::string_view key);
  void Erase(const Row& row);
  template <typename IsMeant>
  void EraseIf(const IsMeant& is_meant) {
    for (Node*& bucket : buckets_) {
      for (Node** link = &bucket; *link != nullptr;) {
        if (is_meant((*link)->row)) {
          Unlink(*link);
        } else {
          link = &(*link)->next;
        }
      }
    }
    ShrinkIfSparse();
  }
  void Clear();

 private:
  // The key follows it.
  struct Node {
    Node* next = nullptr;
    std::size_t hash = 0;
    Row row = {};
  };

  // The link to the key's node, or the null that ends its bucket.
  Node*& LinkTo(std::size_t hash, std::string_view key) const;
  void Unlink(Node*& link);
  void Rehash(std::size_t bucket_count);
  // Keeps the cost of the next EraseIf in proportion to the rows.
  void ShrinkIfSparse();

  std::pmr::memory_resource& memory_;
  std::array<Node*, 16> first_buckets_{};
  std::vector<Node*> more_buckets_;
  std::span<Node*> buckets_ = first_buckets_;  // one of the two; a power of two of them
  std::size_t count_ = 0;
};

}  // namespace seshat
