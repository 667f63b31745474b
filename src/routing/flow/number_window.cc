#include "seshat/routing/number_window.h"

namespace seshat {

std::uint64_t NumberWindow::Next() {
  released_.push_back(false);
  return first_ + released_.size() - 1;
}

void NumberWindow::Release(std::uint64_t number) {
  released_[number - first_] = true;
  while (!released_.empty() && released_.front()) {
    released_.pop_front();
    ++first_;
  }
}

std::vector<std::uint64_t> NumberWindow::OpenRanges() const {
  std::vector<std::uint64_t> bounds;
  std::uint64_t number = first_;
  for (const bool is_released : released_) {
    if (is_released == (bounds.size() % 2 == 1)) bounds.push_back(number);
    ++number;
  }
  if (bounds.size() % 2 == 1) bounds.push_back(number);
  return bounds;
}

}  // namespace seshat
