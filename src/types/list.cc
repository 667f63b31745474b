#include "seshat/types/list.h"

#include <utility>

namespace seshat {

List::List(Transaction& txn, std::string_view key)
    : txn_(txn), key_(key), row_(txn.Find(key, ValueType::kList)) {}

void List::Visit(ListPlace first,
                 const std::function<bool(std::string_view element)>& visit) const {
  const std::uint64_t size = Count();
  if (first.n >= size) return;
  const bool from_left = first.end == ListEnd::kLeft;
  Tree elements = tree();
  Place place = elements.At(from_left ? first.n : size - 1 - first.n);
  while (place.found() && visit(place.value())) {
    from_left ? elements.Next(place) : elements.Previous(place);
  }
}

void List::Insert(ListPlace place, std::string_view element) {
  if (row_ == nullptr) {
    row_ = &txn_.Create(key_, ValueType::kList);
    Tree::AddRoot(txn_.rows(), *row_, Order::kPosition);
  } else {
    txn_.Touch(*row_);
  }
  tree().Insert(place.end == ListEnd::kLeft ? place.n : Count() - place.n, element);
}

bool List::Replace(ListPlace place, std::string_view element) {
  const std::uint64_t size = Count();
  if (place.n >= size) return false;
  txn_.Touch(*row_);
  Tree elements = tree();
  elements.Assign(elements.At(place.end == ListEnd::kLeft ? place.n : size - 1 - place.n), element);
  return true;
}

void List::Erase(ListPlace first, std::uint64_t count) {
  const std::uint64_t size = Count();
  if (count == size) {
    txn_.Delete(*std::exchange(row_, nullptr));
    return;
  }
  txn_.Touch(*row_);
  const std::uint64_t begin = first.end == ListEnd::kLeft ? first.n : size - first.n - count;
  tree().EraseRange(begin, begin + count);
}

}  // namespace seshat
