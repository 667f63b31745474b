#include "connection_buffers.h"

#include <algorithm>
#include <cstring>
#include <utility>

namespace seshat {
namespace {

// Less space than this is not worth a read.
constexpr std::size_t kSpaceMin = 4 * 1024;

constexpr std::size_t kSmallBytes = 4 * 1024;  // a reply that is copied into the chunk before it
constexpr std::size_t kChunkBytes = 16 * 1024;
constexpr std::size_t kChunksKept = 8;

}  // namespace

std::span<char> ReadBuffer::Space(std::size_t missing) {
  const std::size_t wanted = missing == 0 ? kSpaceMin : std::min(missing, kSpaceMin);
  const std::size_t unread = end_ - begin_;
  if (capacity_ - end_ < wanted) {
    if (unread <= capacity_ / 2 && capacity_ >= kInitialBytes) {
      // Moving at most half of the buffer frees at least half: linear over the bytes received.
      std::memmove(data_.get(), data_.get() + begin_, unread);
      begin_ = 0;
      end_ = unread;
    } else {
      std::size_t capacity = std::max(kInitialBytes, capacity_ * 2);
      // The end of a large request is known: no need to double past it.
      if (missing > 0) capacity = std::min(capacity, std::max(kInitialBytes, unread + missing));
      MoveTo(std::max(capacity, unread + wanted));
    }
  }
  return {data_.get() + end_, capacity_ - end_};
}

void ReadBuffer::Trim() {
  const std::size_t unread = end_ - begin_;
  if (unread == 0) {
    data_.reset();
    capacity_ = 0;
    begin_ = 0;
    end_ = 0;
  } else if (const std::size_t enough = std::max(kInitialBytes, 2 * unread);
             capacity_ > 2 * enough) {
    MoveTo(enough);
  }
}

void ReadBuffer::MoveTo(std::size_t capacity) {
  const std::string_view kept = unread();
  auto data = std::make_unique_for_overwrite<char[]>(capacity);
  std::copy(kept.begin(), kept.end(), data.get());
  data_ = std::move(data);
  capacity_ = capacity;
  begin_ = 0;
  end_ = kept.size();
}

void OutputQueue::Push(std::string bytes) {
  if (bytes.empty()) return;
  bytes_ += bytes.size();
  const bool joins = head_ < chunks_.size() && bytes.size() <= kSmallBytes &&
                     chunks_.back().size() + bytes.size() <= kChunkBytes;
  if (joins) {
    chunks_.back() += bytes;
  } else {
    chunks_.push_back(std::move(bytes));
  }
}

std::size_t OutputQueue::Gather(std::span<std::string_view> parts) const {
  const std::size_t count = std::min(parts.size(), chunks_.size() - head_);
  for (std::size_t i = 0; i < count; ++i) parts[i] = chunks_[head_ + i];
  if (count > 0) parts[0].remove_prefix(head_offset_);
  return count;
}

void OutputQueue::Truncate(std::size_t bytes_min) {
  while (chunks_.size() > head_ + 1 && bytes_ - chunks_.back().size() >= bytes_min) {
    bytes_ -= chunks_.back().size();
    chunks_.pop_back();
  }
}

void OutputQueue::Consume(std::size_t bytes) {
  bytes_ -= bytes;
  while (bytes > 0) {
    std::string& chunk = chunks_[head_];
    const std::size_t left = chunk.size() - head_offset_;
    if (bytes < left) {
      head_offset_ += bytes;
      return;
    }
    bytes -= left;
    std::string().swap(chunk);  // an assignment would keep the buffer
    ++head_;
    head_offset_ = 0;
  }
  if (head_ == chunks_.size()) {
    if (chunks_.capacity() > kChunksKept) chunks_ = std::vector<std::string>();
    chunks_.clear();
    head_ = 0;
  } else if (head_ > chunks_.size() / 2) {
    chunks_.erase(chunks_.begin(), chunks_.begin() + static_cast<std::ptrdiff_t>(head_));
    head_ = 0;
  }
}

}  // namespace seshat
