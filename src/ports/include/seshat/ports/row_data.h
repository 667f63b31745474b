// RowData: the value of a row, which may still be the store's own copy.
#pragma once

#include <algorithm>
#include <cstddef>
#include <memory>
#include <string>
#include <string_view>
#include <utility>

namespace seshat {

// A store shares a long row that it has in memory, so a reader pays only for the bytes it looks at.
// Threads: owned by its user. Lifetime: it may outlive the store.
class RowData {
 public:
  RowData() = default;
  RowData(std::string bytes) : owned_(std::move(bytes)) {}
  // The bytes must not change while `shared` exists.
  explicit RowData(std::shared_ptr<const std::string_view> shared) : shared_(std::move(shared)) {}

  // Lifetime: until this object is changed or moved, or Own is called.
  std::string_view view() const { return shared_ != nullptr ? *shared_ : owned_; }
  operator std::string_view() const { return view(); }
  const char* data() const { return view().data(); }
  std::size_t size() const { return view().size(); }
  bool empty() const { return view().empty(); }
  bool operator==(std::string_view other) const { return view() == other; }
  // What this object keeps in memory.
  std::size_t capacity() const { return shared_ != nullptr ? shared_->size() : owned_.capacity(); }

  // The bytes as a string that may be changed. Shared bytes are copied first.
  std::string& Own() {
    if (shared_ != nullptr) {
      owned_ = CopyToChange(*shared_);
      shared_.reset();
    }
    return owned_;
  }
  // The bytes from `offset` on. Pre: offset <= size().
  std::string Take(std::size_t offset = 0) && {
    if (shared_ != nullptr) return std::string(shared_->substr(offset));
    if (offset > 0) owned_.erase(0, offset);
    return std::move(owned_);
  }

  // It leaves room, so that a page can take one more element without being copied again.
  static std::string CopyToChange(std::string_view bytes) {
    std::string copy;
    copy.reserve(bytes.size() + std::min<std::size_t>(bytes.size() / 8, 128));
    copy.append(bytes);
    return copy;
  }

 private:
  std::string owned_;
  std::shared_ptr<const std::string_view> shared_;
};

}  // namespace seshat
