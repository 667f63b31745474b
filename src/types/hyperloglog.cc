#include "seshat/types/hyperloglog.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <limits>
#include <numbers>

namespace seshat {
namespace {

constexpr std::string_view kMagic = "HYLL";
constexpr char kDense = 0;
constexpr char kSparse = 1;
constexpr std::size_t kDenseBytes = HyperLogLog::kHeaderBytes + 16384 * 6 / 8;
constexpr std::size_t kSparseBytesMax = 3000;  // Redis's hll-sparse-max-bytes

// The parts of a sparse value: 00nnnnnn is n + 1 zeros, 01nnnnnn nnnnnnnn likewise, and 1vvvvvnn
// n + 1 times v + 1.
constexpr std::size_t kShortZerosMax = 64;
constexpr std::size_t kEqualValuesMax = 4;
constexpr int kSparseValueMax = 32;

constexpr int kIndexBits = 14;
constexpr int kRunMax = 64 - kIndexBits + 1;

// MurmurHash2 for 64 bits, by Austin Appleby (public domain), with Redis's seed.
std::uint64_t HashElement(std::string_view bytes) {
  constexpr std::uint64_t kFactor = 0xc6a4a7935bd1e995;
  constexpr int kShift = 47;
  std::uint64_t hash = 0xadc83b19 ^ (bytes.size() * kFactor);
  for (; bytes.size() >= 8; bytes.remove_prefix(8)) {
    std::uint64_t word = 0;
    std::memcpy(&word, bytes.data(), sizeof word);
    word *= kFactor;
    word ^= word >> kShift;
    hash = (hash ^ (word * kFactor)) * kFactor;
  }
  if (!bytes.empty()) {
    std::uint64_t rest = 0;
    std::memcpy(&rest, bytes.data(), bytes.size());
    hash = (hash ^ rest) * kFactor;
  }
  hash = (hash ^ (hash >> kShift)) * kFactor;
  return hash ^ (hash >> kShift);
}

// The two series of the estimate, for registers that are full and for those that are empty.
// Source: O. Ertl, "New cardinality estimation algorithms for HyperLogLog sketches", 2017.
double Tau(double x) {
  if (x == 0 || x == 1) return 0;
  double sum = 1 - x;
  double before = 0;
  for (double weight = 0.5; sum != before; weight /= 2) {
    x = std::sqrt(x);
    before = sum;
    sum -= (1 - x) * (1 - x) * weight;
  }
  return sum / 3;
}

double Sigma(double x) {
  if (x == 1) return std::numeric_limits<double>::infinity();
  double sum = x;
  double before = 0;
  for (double weight = 1; sum != before; weight *= 2) {
    x *= x;
    before = sum;
    sum += x * weight;
  }
  return sum;
}

}  // namespace

bool HyperLogLog::IsOne(std::string_view start, std::uint64_t size) {
  return start.size() >= kHeaderBytes && start.starts_with(kMagic) &&
         (start[4] == kSparse || (start[4] == kDense && size == kDenseBytes));
}

std::optional<HyperLogLog> HyperLogLog::Decode(std::string_view bytes) {
  HyperLogLog decoded;
  std::memcpy(&decoded.kept_estimate_, bytes.data() + 8, sizeof decoded.kept_estimate_);
  decoded.is_dense_ = bytes[4] == kDense;
  bytes.copy(decoded.unused_.data(), decoded.unused_.size(), 5);
  bytes.remove_prefix(kHeaderBytes);
  if (decoded.is_dense_) {
    decoded.DecodeDense(bytes);
  } else if (!decoded.DecodeSparse(bytes)) {
    return std::nullopt;
  }
  return decoded;
}

// Four registers of 6 bits are three bytes, the first one in the lowest bits.
void HyperLogLog::DecodeDense(std::string_view bytes) {
  for (std::size_t i = 0; i < kRegisters; i += 4, bytes.remove_prefix(3)) {
    std::uint32_t four = 0;
    std::memcpy(&four, bytes.data(), 3);
    for (std::size_t j = 0; j < 4; ++j, four >>= 6) registers_[i + j] = four & 63;
  }
}

std::string HyperLogLog::EncodeDense() const {
  std::string bytes;
  bytes.reserve(kDenseBytes - kHeaderBytes);
  for (std::size_t i = 0; i < kRegisters; i += 4) {
    std::uint32_t four = 0;
    for (std::size_t j = 4; j-- > 0;) four = four << 6 | registers_[i + j];
    bytes.append(reinterpret_cast<const char*>(&four), 3);
  }
  return bytes;
}

bool HyperLogLog::DecodeSparse(std::string_view bytes) {
  std::size_t at = 0;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const auto part = static_cast<std::uint8_t>(bytes[i]);
    std::size_t count = part + std::size_t{1};
    std::uint8_t value = 0;
    if ((part & 0x80) != 0) {
      count = (part & 3) + std::size_t{1};
      value = static_cast<std::uint8_t>((part >> 2 & 31) + 1);
    } else if ((part & 0x40) != 0) {
      if (++i == bytes.size()) return false;
      count = (part & 63) * std::size_t{256} + static_cast<std::uint8_t>(bytes[i]) + 1;
    }
    if (count > kRegisters - at) return false;
    std::fill_n(registers_.begin() + static_cast<std::ptrdiff_t>(at), count, value);
    at += count;
  }
  return at == kRegisters;
}

std::optional<std::string> HyperLogLog::EncodeSparse() const {
  std::string bytes;
  for (std::size_t at = 0; at < kRegisters;) {
    const std::uint8_t value = registers_[at];
    std::size_t count = 1;
    while (at + count < kRegisters && registers_[at + count] == value &&
           (value == 0 || count < kEqualValuesMax)) {
      ++count;
    }
    at += count;
    if (value > kSparseValueMax) return std::nullopt;
    if (value > 0) {
      bytes += static_cast<char>(0x80 | (value - 1) << 2 | static_cast<int>(count - 1));
    } else if (count <= kShortZerosMax) {
      bytes += static_cast<char>(count - 1);
    } else {
      bytes += static_cast<char>(0x40 | (count - 1) >> 8);
      bytes += static_cast<char>(count - 1);
    }
    if (kHeaderBytes + bytes.size() > kSparseBytesMax) return std::nullopt;
  }
  return bytes;
}

std::string HyperLogLog::DescribeRuns() const {
  const std::string bytes = EncodeSparse().value();
  std::string text;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const auto part = static_cast<std::uint8_t>(bytes[i]);
    if (i > 0) text += ' ';
    if ((part & 0x80) != 0) {
      text += fmt::format("v:{},{}", (part >> 2 & 31) + 1, (part & 3) + 1);
    } else if ((part & 0x40) != 0) {
      text += fmt::format("Z:{}", (part & 63) * 256 + static_cast<std::uint8_t>(bytes[++i]) + 1);
    } else {
      text += fmt::format("z:{}", part + 1);
    }
  }
  return text;
}

std::string HyperLogLog::Encode() const {
  const std::optional<std::string> sparse = is_dense_ ? std::nullopt : EncodeSparse();
  std::string bytes(kMagic);
  bytes.push_back(sparse.has_value() ? kSparse : kDense);
  bytes.append(unused_.data(), unused_.size());
  bytes.append(reinterpret_cast<const char*>(&kept_estimate_), sizeof kept_estimate_);
  return bytes + (sparse.has_value() ? *sparse : EncodeDense());
}

bool HyperLogLog::Add(std::string_view element) {
  const std::uint64_t hash = HashElement(element);
  std::uint8_t& longest = registers_[hash % kRegisters];
  const int run = std::min(std::countr_zero(hash >> kIndexBits) + 1, kRunMax);
  if (run <= longest) return false;
  longest = static_cast<std::uint8_t>(run);
  return true;
}

void HyperLogLog::Merge(const HyperLogLog& other) {
  is_dense_ = is_dense_ || other.is_dense_;
  for (std::size_t i = 0; i < kRegisters; ++i) {
    registers_[i] = std::max(registers_[i], other.registers_[i]);
  }
}

std::uint64_t HyperLogLog::Estimate() const {
  if ((kept_estimate_ & kIsOutdated) == 0) return kept_estimate_;
  std::array<int, 64> counts{};  // of registers, by their value
  for (std::uint8_t value : registers_) ++counts[value];
  constexpr double kCount = kRegisters;
  double sum = kCount * Tau((kCount - counts[kRunMax]) / kCount);
  for (std::size_t value = kRunMax - 1; value >= 1; --value) sum = (sum + counts[value]) / 2;
  sum += kCount * Sigma(counts[0] / kCount);
  const double estimate = 0.5 / std::numbers::ln2 * kCount * kCount / sum;
  // Crafted registers can exceed the range of llround, where its result depends on the CPU.
  if (estimate >= 0x1p63) return std::uint64_t{1} << 63;
  return static_cast<std::uint64_t>(std::llround(estimate));
}

}  // namespace seshat
