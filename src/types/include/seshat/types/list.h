// List: what a key has as a list: elements in an order that only their places give.
//
// The key's row is a tree that counts, so an element in the middle is found nearly as fast as one
// at an end. What commands say about it is not known here. Source: docs/design.md#rows.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/keyspace/tree.h"

namespace seshat {

enum class ListEnd { kLeft, kRight };

// Counted from an end of the list: {kLeft, 0} is its first element, {kRight, 0} its last one.
struct ListPlace {
  ListEnd end = ListEnd::kLeft;
  std::uint64_t n = 0;
};

// Threads: owned by its user. Lifetime: must not outlive its transaction. No other command, and no
// other List, changes the key meanwhile.
class List {
 public:
  // Throws WRONGTYPE. A key that does not exist is an empty list.
  List(Transaction& txn, std::string_view key);

  std::uint64_t Count() const { return row_ == nullptr ? 0 : tree().Count(); }

  // Calls `visit` for the element at `first` and those behind it, towards the other end, until it
  // returns false. It changes nothing.
  void Visit(ListPlace first, const std::function<bool(std::string_view element)>& visit) const;

  // What is passed in must not lie in the list.
  // The new element gets this place. Pre: place.n <= Count()
  void Insert(ListPlace place, std::string_view element);
  bool Replace(ListPlace place, std::string_view element);  // false: there is no such place
  // Removes the element at `first` and those behind it, `count` in all. The key goes with its last
  // element. With 0 the key counts as changed, too. Pre: first.n + count <= Count(); Count() > 0
  void Erase(ListPlace first, std::uint64_t count);

 private:
  Tree tree() const { return {txn_.rows(), DatabaseOf(row_->key), *row_}; }

  Transaction& txn_;
  const std::string_view key_;
  Row* row_ = nullptr;  // null: there is no such key
};

}  // namespace seshat
