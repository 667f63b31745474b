// HyperLogLog: an estimate of how many different elements were added, in 12 KiB at most.
//
// Each element belongs to one of 16384 registers by its hash, and a register holds the longest run
// of zeros that a hash of its elements had. Values have Redis's bytes, so they can come from there
// and go there, and give the same estimates. Source: Redis 7.0, hyperloglog.c.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace seshat {

// Threads: a value type; owned by its user.
class HyperLogLog {
 public:
  static constexpr std::size_t kHeaderBytes = 16;
  // Of values that can be sound: no register takes more than two bytes.
  static constexpr std::size_t kBytesMax = kHeaderBytes + 2 * 16384;

  // Whether bytes of a string, of which `start` are the first ones, claim to be one.
  static bool IsOne(std::string_view start, std::uint64_t size);
  // Empty when the registers are damaged. Pre: IsOne.
  static std::optional<HyperLogLog> Decode(std::string_view bytes);
  std::string Encode() const;

  // True: a register changed.
  bool Add(std::string_view element);
  void Merge(const HyperLogLog& other);
  std::uint64_t Estimate() const;
  // Whether each register has room of its own. Small values become so when they grow.
  bool is_dense() const { return is_dense_; }
  void MakeDense() { is_dense_ = true; }
  const std::array<std::uint8_t, 16384>& registers() const { return registers_; }
  // The runs of a value that is not dense, as PFDEBUG DECODE shows them. Pre: EncodeSparse can.
  std::string DescribeRuns() const;
  // Marks the estimate that is kept with the registers as out of date.
  void ForgetEstimate() { kept_estimate_ |= kIsOutdated; }

 private:
  static constexpr std::size_t kRegisters = 16384;
  static constexpr std::uint64_t kIsOutdated = std::uint64_t{1} << 63;

  void DecodeDense(std::string_view bytes);
  bool DecodeSparse(std::string_view bytes);  // false: they are damaged
  // Runs of equal registers; nothing if they would take too much, or one is too high for it.
  std::optional<std::string> EncodeSparse() const;
  std::string EncodeDense() const;

  std::array<std::uint8_t, kRegisters> registers_{};
  bool is_dense_ = false;         // once a value is, it stays so
  std::array<char, 3> unused_{};  // of the header; kept as they are
  std::uint64_t kept_estimate_ = 0;
};

}  // namespace seshat
