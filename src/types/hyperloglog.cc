#include "seshat/types/hyperloglog.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cmath>
#include <cstring>
#include <functional>
#include <limits>
#include <numbers>

namespace seshat {
namespace {

constexpr std::string_view kMagic = "HYLL";
// The header: kMagic, the encoding, three unused bytes, and an estimate of eight bytes.
constexpr std::size_t kEncodingAt = 4;
constexpr std::uint64_t kIsOutdated = std::uint64_t{1} << 63;  // in the estimate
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

// How many registers have each value.
using Histogram = std::array<int, 64>;

std::uint64_t EstimateFrom(const Histogram& counts) {
  constexpr double kCount = HyperLogLog::kRegisters;
  double sum = kCount * Tau((kCount - counts[kRunMax]) / kCount);
  for (std::size_t value = kRunMax - 1; value >= 1; --value) sum = (sum + counts[value]) / 2;
  sum += kCount * Sigma(counts[0] / kCount);
  const double estimate = 0.5 / std::numbers::ln2 * kCount * kCount / sum;
  // Crafted registers can exceed the range of llround, where its result depends on the CPU.
  if (estimate >= 0x1p63) return std::uint64_t{1} << 63;
  return static_cast<std::uint64_t>(std::llround(estimate));
}

struct Update {
  std::size_t index = 0;
  std::uint8_t value = 0;
};

Update UpdateFor(std::string_view element) {
  const std::uint64_t hash = HashElement(element);
  const int run = std::min(std::countr_zero(hash >> kIndexBits) + 1, kRunMax);
  return {hash % HyperLogLog::kRegisters, static_cast<std::uint8_t>(run)};
}

// --- The dense form. Four registers of 6 bits are three bytes, the first one in the lowest bits.

// Eight registers, one in each byte.
std::uint64_t UnpackEight(const char* packed) {
  std::uint32_t low = 0;
  std::uint32_t high = 0;
  std::memcpy(&low, packed, sizeof low);
  std::memcpy(&high, packed + 2, sizeof high);
  std::uint64_t word = (low & 0xffffff) | std::uint64_t{high >> 8} << 32;
  word = (word & 0x00000fff00000fff) | (word << 4 & 0x0fff00000fff0000);
  return (word & 0x003f003f003f003f) | (word << 2 & 0x3f003f003f003f00);
}

bool RaiseDense(char* packed, Update update) {
  char* const group = packed + (update.index / 4 * 3);
  const std::size_t shift = update.index % 4 * 6;
  std::uint32_t four = 0;
  std::memcpy(&four, group, 3);
  const std::uint32_t old = four >> shift & 63;
  if (update.value <= old) return false;
  four += (update.value - old) << shift;
  std::memcpy(group, &four, 3);
  return true;
}

std::string PackDense(const HyperLogLog::Registers& registers) {
  std::string packed(kDenseBytes - HyperLogLog::kHeaderBytes, '\0');
  for (std::size_t i = 0; i < registers.size(); i += 4) {
    std::uint32_t four = 0;
    for (std::size_t j = 4; j-- > 0;) four = four << 6 | registers[i + j];
    std::memcpy(&packed[i / 4 * 3], &four, 3);
  }
  return packed;
}

// --- The sparse form.

struct Run {
  std::size_t first = 0;
  std::size_t count = 0;
  std::uint8_t value = 0;
};

// False: the runs are damaged. `visit` gets none that passes the last register.
template <typename Visit>
bool ForEachRun(std::string_view runs, const Visit& visit) {
  std::size_t first = 0;
  for (std::size_t i = 0; i < runs.size(); ++i) {
    const auto part = static_cast<std::uint8_t>(runs[i]);
    Run run{.first = first, .count = part + std::size_t{1}};
    if ((part & 0x80) != 0) {
      run.count = (part & 3) + std::size_t{1};
      run.value = static_cast<std::uint8_t>((part >> 2 & 31) + 1);
    } else if ((part & 0x40) != 0) {
      if (++i == runs.size()) return false;
      run.count = (part & 63) * std::size_t{256} + static_cast<std::uint8_t>(runs[i]) + 1;
    }
    first += run.count;
    if (first > HyperLogLog::kRegisters) return false;
    visit(run);
  }
  return first == HyperLogLog::kRegisters;
}

std::size_t CountZeros(std::span<const std::uint8_t> registers) {
  std::size_t count = 0;
  for (std::uint64_t word = 0; count + sizeof word <= registers.size(); count += sizeof word) {
    std::memcpy(&word, &registers[count], sizeof word);
    if (word != 0) break;
  }
  while (count < registers.size() && registers[count] == 0) ++count;
  return count;
}

// Nothing if the runs would be too long, or a register is too high for them.
std::optional<std::string> PackSparse(std::span<const std::uint8_t> registers) {
  std::string runs;
  while (!registers.empty()) {
    const std::uint8_t value = registers.front();
    std::size_t count = CountZeros(registers);
    if (value > kSparseValueMax) return std::nullopt;
    if (value > 0) {
      const std::size_t count_max = std::min(kEqualValuesMax, registers.size());
      while (count < count_max && registers[count] == value) ++count;
      runs += static_cast<char>(0x80 | (value - 1) << 2 | static_cast<int>(count - 1));
    } else if (count <= kShortZerosMax) {
      runs += static_cast<char>(count - 1);
    } else {
      runs += static_cast<char>(0x40 | (count - 1) >> 8);
      runs += static_cast<char>(count - 1);
    }
    if (HyperLogLog::kHeaderBytes + runs.size() > kSparseBytesMax) return std::nullopt;
    registers = registers.subspan(count);
  }
  return runs;
}

}  // namespace

HyperLogLog::HyperLogLog() : bytes_(kMagic) {
  bytes_.resize(kHeaderBytes);
  bytes_[kEncodingAt] = kSparse;
  bytes_ += "\x7f\xff";  // one run of zeros
}

bool HyperLogLog::IsOne(std::string_view start, std::uint64_t size) {
  return start.size() >= kHeaderBytes && start.starts_with(kMagic) &&
         (start[kEncodingAt] == kSparse || (start[kEncodingAt] == kDense && size == kDenseBytes));
}

std::optional<HyperLogLog> HyperLogLog::Decode(std::string bytes) {
  HyperLogLog value(std::move(bytes));
  if (!value.is_dense() && !ForEachRun(value.body(), [](const Run&) {})) return std::nullopt;
  return value;
}

bool HyperLogLog::is_dense() const {
  return bytes_[kEncodingAt] == kDense;
}

void HyperLogLog::ForgetEstimate() {
  bytes_[kHeaderBytes - 1] |= static_cast<char>(kIsOutdated >> 56);
}

bool HyperLogLog::Add(std::span<const std::string_view> elements) {
  bool has_changed = false;
  if (is_dense()) {
    for (const std::string_view element : elements) {
      has_changed |= RaiseDense(&bytes_[kHeaderBytes], UpdateFor(element));
    }
    if (has_changed) ForgetEstimate();
    return has_changed;
  }
  Registers all = registers();
  for (const std::string_view element : elements) {
    const auto [index, value] = UpdateFor(element);
    has_changed |= value > std::exchange(all[index], std::max(all[index], value));
  }
  if (has_changed) Assign(all);
  return has_changed;
}

HyperLogLog::Registers HyperLogLog::registers() const {
  Registers all{};
  MergeInto(all);
  return all;
}

void HyperLogLog::MergeInto(Registers& all) const {
  if (!is_dense()) {
    ForEachRun(body(), [&](const Run& run) {
      if (run.value == 0) return;
      for (std::uint8_t& value : std::span(all).subspan(run.first, run.count)) {
        value = std::max(value, run.value);
      }
    });
    return;
  }
  Registers own;
  const char* const packed = body().data();
  for (std::size_t i = 0; i < kRegisters; i += 8) {
    const std::uint64_t eight = UnpackEight(packed + (i / 8 * 6));
    std::memcpy(&own[i], &eight, sizeof eight);
  }
  for (std::size_t i = 0; i < kRegisters; ++i) all[i] = std::max(all[i], own[i]);
}

void HyperLogLog::Assign(const Registers& registers, bool is_dense) {
  const std::optional<std::string> runs =
      is_dense || this->is_dense() ? std::nullopt : PackSparse(registers);
  bytes_.resize(kHeaderBytes);
  bytes_[kEncodingAt] = runs ? kSparse : kDense;
  bytes_ += runs ? *runs : PackDense(registers);
  ForgetEstimate();
}

std::uint64_t HyperLogLog::EstimateOf(const Registers& registers) {
  // Neighbors are often equal, and increments of one counter would wait for each other.
  std::array<Histogram, 4> parts{};
  for (std::size_t i = 0; i < kRegisters; i += parts.size()) {
#pragma GCC unroll 4
    for (std::size_t j = 0; j < parts.size(); ++j) ++parts[j][registers[i + j]];
  }
  Histogram counts{};
  for (const Histogram& part : parts) {
    std::ranges::transform(counts, part, counts.begin(), std::plus());
  }
  return EstimateFrom(counts);
}

std::uint64_t HyperLogLog::Estimate() const {
  std::uint64_t stored = 0;
  std::memcpy(&stored, &bytes_[kHeaderBytes - sizeof stored], sizeof stored);
  if ((stored & kIsOutdated) == 0) return stored;
  if (!is_dense()) {
    Histogram counts{};
    ForEachRun(body(), [&](const Run& run) { counts[run.value] += static_cast<int>(run.count); });
    return EstimateFrom(counts);
  }
  // Redis stores the estimate in the header, which here would take a log entry. Hashing the
  // registers to recognize them costs a tenth of counting them.
  struct Known {
    XXH128_hash_t hash = {};
    std::uint64_t estimate = 0;
  };
  thread_local std::array<Known, 256> recent;
  const XXH128_hash_t hash = XXH3_128bits(body().data(), body().size());
  Known& known = recent[hash.low64 % recent.size()];
  if (XXH128_isEqual(known.hash, hash) == 0) known = {hash, EstimateOf(registers())};
  return known.estimate;
}

std::string HyperLogLog::DescribeRuns() const {
  std::string text;
  ForEachRun(PackSparse(registers()).value_or(std::string(body())), [&](const Run& run) {
    if (!text.empty()) text += ' ';
    text += run.value > 0 ? fmt::format("v:{},{}", run.value, run.count)
                          : fmt::format("{}:{}", run.count > kShortZerosMax ? 'Z' : 'z', run.count);
  });
  return text;
}

}  // namespace seshat
