// ByteInput: bytes from memory, a file or a socket, read once from the front.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/rdb/crc64.h"

namespace seshat {

// Threads: owned by its user.
class ByteInput {
 public:
  // Waits for at least one byte, and returns how many it stored; 0 at the end. What it throws
  // passes through the readers.
  using Read = std::function<std::size_t(std::span<char>)>;

  // Lifetime: `bytes` outlive it.
  explicit ByteInput(std::string_view bytes) : rest_(bytes) {}
  explicit ByteInput(Read read) : read_(std::move(read)), buffer_(kBufferBytes, '\0') {}
  ByteInput(const ByteInput&) = delete;
  ByteInput& operator=(const ByteInput&) = delete;

  // Some of the next bytes; none at the end. Lifetime: until the next Peek or Take.
  std::string_view Peek() {
    if (rest_.empty() && read_) {
      Checksum();
      rest_ = {buffer_.data(), read_(buffer_)};
    }
    return rest_;
  }
  // As Peek, but at most `count` bytes, which are consumed.
  std::string_view Take(std::uint64_t count) {
    const std::string_view taken = Peek().substr(0, count);
    rest_.remove_prefix(taken.size());
    position_ += taken.size();
    return taken;
  }

  // How many bytes were consumed.
  std::uint64_t position() const { return position_; }

  // Begins a checksum of the bytes that are consumed from now on.
  void BeginChecksum() {
    summed_up_to_ = position_;
    checksum_ = 0;
  }
  // Redis's CRC-64 of them. It is computed by the buffer, because most calls take only a few bytes.
  std::uint64_t Checksum() {
    const std::uint64_t unsummed = position_ - std::exchange(summed_up_to_, position_);
    if (unsummed > 0) checksum_ = Crc64(checksum_, {rest_.data() - unsummed, unsummed});
    return checksum_;
  }

 private:
  static constexpr std::size_t kBufferBytes = std::size_t{256} << 10;

  Read read_;
  std::string buffer_;
  std::string_view rest_;
  std::uint64_t position_ = 0;
  std::uint64_t summed_up_to_ = 0;  // a position within the buffer
  std::uint64_t checksum_ = 0;
};

}  // namespace seshat
