#include "seshat/keyspace/row_set.h"

#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <new>

namespace seshat {
namespace {

std::size_t HashOfRowKey(std::string_view key) {
  return XXH3_64bits(key.data(), key.size());
}

}  // namespace

RowSet::Node*& RowSet::LinkTo(std::size_t hash, std::string_view key) const {
  Node** link = &buckets_[hash & (buckets_.size() - 1)];
  while (*link != nullptr && ((*link)->hash != hash || (*link)->row.key != key)) {
    link = &(*link)->next;
  }
  return *link;
}

Row* RowSet::Find(std::string_view key) const {
  Node* const node = LinkTo(HashOfRowKey(key), key);
  return node != nullptr ? &node->row : nullptr;
}

std::pair<Row*, bool> RowSet::FindOrAdd(std::string_view key) {
  if (count_ == buckets_.size()) Rehash(4 * buckets_.size());
  const std::size_t hash = HashOfRowKey(key);
  Node*& link = LinkTo(hash, key);
  if (link != nullptr) return {&link->row, false};
  link = new (memory_.allocate(sizeof(Node) + key.size(), alignof(Node))) Node{.hash = hash};
  char* const copy = reinterpret_cast<char*>(link + 1);
  key.copy(copy, key.size());
  link->row.key = {copy, key.size()};
  ++count_;
  return {&link->row, true};
}

void RowSet::Erase(const Row& row) {
  Unlink(LinkTo(HashOfRowKey(row.key), row.key));
}

void RowSet::Unlink(Node*& link) {
  Node* const node = std::exchange(link, link->next);
  const std::size_t bytes = sizeof(Node) + node->row.key.size();
  node->~Node();
  memory_.deallocate(node, bytes, alignof(Node));
  --count_;
}

void RowSet::ShrinkIfSparse() {
  const std::size_t needed = std::max(std::bit_ceil(count_), first_buckets_.size());
  if (16 * needed <= buckets_.size()) Rehash(needed);
}

void RowSet::Rehash(std::size_t bucket_count) {
  std::vector<Node*> resized(bucket_count);
  for (Node*& bucket : buckets_) {
    while (bucket != nullptr) {
      Node* const node = std::exchange(bucket, bucket->next);
      node->next = std::exchange(resized[node->hash & (bucket_count - 1)], node);
    }
  }
  more_buckets_ = std::move(resized);
  buckets_ = more_buckets_;
}

void RowSet::Clear() {
  // The next batch is likely to be of the same size, but must not pay for one large one.
  const bool keeps_buckets = 16 * count_ >= buckets_.size() && buckets_.size() <= 4096;
  for (auto bucket = buckets_.begin(); count_ > 0; ++bucket) {
    while (*bucket != nullptr) Unlink(*bucket);
  }
  if (keeps_buckets) return;
  more_buckets_ = std::vector<Node*>();
  buckets_ = first_buckets_;
}

}  // namespace seshat
