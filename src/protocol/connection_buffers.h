// What a connection holds in memory: the bytes that it has received and not yet parsed, and the
// replies that wait for its socket. Private to the TCP sessions.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {

// Holds no memory while empty and idle, so that thousands of idle connections cost nothing; grows
// by doubling with what has arrived, never with what a client merely announces.
// Threads: owned by its connection.
class ReadBuffer {
 public:
  static constexpr std::size_t kInitialBytes = 16 * 1024;

  // Space after the unread bytes, never empty. `missing`: what the request being received still
  // needs, 0 if unknown. Views of unread() die.
  std::span<char> Space(std::size_t missing);
  // The first `bytes` of Space() have been filled.
  void Commit(std::size_t bytes) { end_ += bytes; }

  std::string_view unread() const { return {data_.get() + begin_, end_ - begin_}; }
  // The first `bytes` of unread() are done with.
  void Consume(std::size_t bytes) { begin_ += bytes; }

  // Gives back memory that is not needed while nothing arrives.
  void Trim();
  std::size_t capacity() const { return capacity_; }

 private:
  void MoveTo(std::size_t capacity);

  std::unique_ptr<char[]> data_;
  std::size_t capacity_ = 0;
  std::size_t begin_ = 0;
  std::size_t end_ = 0;
};

// Small replies are joined, large ones are kept as they came, so that one gathering write takes
// many of either. Its bound is the session's business.
// Threads: owned by its connection.
class OutputQueue {
 public:
  void Push(std::string bytes);

  // Fills `parts` with the first pieces; returns how many. They die with the next Push or Consume.
  std::size_t Gather(std::span<std::string_view> parts) const;
  // The first `bytes` have been written.
  void Consume(std::size_t bytes);
  // Drops all that was pushed after the first `bytes_min`, but cuts no piece in two.
  void Truncate(std::size_t bytes_min);

  std::size_t bytes() const { return bytes_; }
  // A chunk stays in memory until all of it is written.
  std::size_t memory_bytes() const { return bytes_ + head_offset_; }
  bool empty() const { return bytes_ == 0; }

 private:
  std::vector<std::string> chunks_;  // those before head_ are written and empty
  std::size_t head_ = 0;
  std::size_t head_offset_ = 0;  // bytes of the chunk at head_ that are written
  std::size_t bytes_ = 0;
};

}  // namespace seshat
