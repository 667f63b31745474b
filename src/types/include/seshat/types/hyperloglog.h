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
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace seshat {

// It works on the stored bytes. Threads: a value type; owned by its user.
class HyperLogLog {
 public:
  static constexpr std::size_t kRegisters = 16384;
  static constexpr std::size_t kHeaderBytes = 16;
  // Of values that can be sound: no register takes more than two bytes.
  static constexpr std::size_t kBytesMax = kHeaderBytes + (2 * kRegisters);
  using Registers = std::array<std::uint8_t, kRegisters>;

  HyperLogLog();  // of no elements
  // Whether bytes of a string, of which `start` are the first ones, claim to be one.
  static bool IsOne(std::string_view start, std::uint64_t size);
  // Empty when the registers are damaged. Pre: IsOne.
  static std::optional<HyperLogLog> Decode(std::string bytes);
  const std::string& bytes() const { return bytes_; }

  // True: a register has changed.
  bool Add(std::span<const std::string_view> elements);
  std::uint64_t Estimate() const;
  static std::uint64_t EstimateOf(const Registers& registers);
  // Marks the estimate in the header as out of date. Every change does so too.
  void ForgetEstimate();

  Registers registers() const;
  // Raises each register of `all` to this value's.
  void MergeInto(Registers& all) const;
  // The value is dense afterwards if it was, if `is_dense`, or if the sparse form would be too
  // long.
  void Assign(const Registers& registers, bool is_dense = false);

  // Whether each register has room of its own, instead of a place in a run of equal ones.
  bool is_dense() const;
  // The runs, as PFDEBUG DECODE shows them. Pre: it is not dense.
  std::string DescribeRuns() const;

 private:
  explicit HyperLogLog(std::string bytes) : bytes_(std::move(bytes)) {}

  std::string_view body() const { return std::string_view(bytes_).substr(kHeaderBytes); }

  std::string bytes_;
};

}  // namespace seshat
