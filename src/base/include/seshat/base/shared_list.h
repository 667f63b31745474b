// SharedList: a list that is cheap to copy, for state that is copied more often than it changes.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <utility>
#include <vector>

namespace seshat {

// Threads: a value type. Lifetime: iterators are valid until this copy is edited.
template <typename T>
class SharedList {
 public:
  bool empty() const { return items_ == nullptr; }
  std::size_t size() const { return empty() ? 0 : items_->size(); }
  const T* begin() const { return empty() ? nullptr : items_->data(); }
  const T* end() const { return begin() + size(); }

  // Calls `edit` with a vector of the items, which then replaces them.
  template <typename Function>
  void Edit(const Function& edit) {
    std::vector<T> items(begin(), end());
    edit(items);
    items_ = items.empty() ? nullptr : std::make_shared<const std::vector<T>>(std::move(items));
  }

  bool operator==(const SharedList& other) const {
    return items_ == other.items_ || std::ranges::equal(*this, other);
  }

 private:
  std::shared_ptr<const std::vector<T>> items_;
};

}  // namespace seshat
