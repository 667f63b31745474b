#include "seshat/keyspace/row_set.h"

#include <xxhash.h>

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
  if (count_ == buckets_.size()) Grow();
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

void RowSet::Grow() {
  std::vector<Node*> grown(4 * buckets_.size());
  for (Node*& bucket : buckets_) {
    while (bucket != nullptr) {
      Node* const node = std::exchange(bucket, bucket->next);
      node->next = std::exchange(grown[node->hash & (grown.size() - 1)], node);
    }
  }
  more_buckets_ = std::move(grown);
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
