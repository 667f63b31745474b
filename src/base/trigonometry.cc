// Each function first estimates the true result with doubles. That decides the rounding of about 99
// arguments in 100. The others need the 80-bit computation, in which the order of operations
// matters.
//
// Source: the methods, intervals and coefficients of the 80-bit computation are those of glibc's
// sysdeps/ieee754/ldbl-96: by J. Jelinek for sine and cosine, and by Sun's fdlibm and S. Moshier
// for the reduction and the arcsine.
#include "seshat/base/trigonometry.h"

#include <array>
#include <bit>
#include <cmath>
#include <cstdint>
#include <numeric>
#include <optional>
#include <utility>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/base/float80.h"

namespace seshat {
namespace {

// --- A table of sines and cosines.

constexpr int kKnotsPerRadian = 128;

// Keeps 26 bits, so that the product of two results is exact.
double FirstBits(double value) {
  return std::bit_cast<double>(std::bit_cast<std::uint64_t>(value) >> 27 << 27);
}

// One value, as two different sums.
struct KnotValue {
  Float80 high = {};
  Float80 low = {};
  double head = 0;  // from FirstBits
  double tail = 0;
};

KnotValue ToKnotValue(std::pair<Float80, Float80> precise) {
  const auto [high, low] = precise;
  const double head = FirstBits(high.ToDouble());
  return {high, low, head, (high - head + low).ToDouble()};
}

struct Knot {
  double angle = 0;
  KnotValue sine = {};
  KnotValue cosine = {};
};

// The knot nearest to an angle, given floor(angle * 2 * kKnotsPerRadian).
const Knot& NearestKnot(std::int64_t half_steps) {
  static const auto kKnots = [] {
    std::array<Knot, static_cast<std::size_t>(kAngleMax) * kKnotsPerRadian + 1> knots;
    for (std::size_t i = 0; i < knots.size(); ++i) {
      const double angle = static_cast<double>(i) / kKnotsPerRadian;
      knots[i] = {angle, ToKnotValue(Float80(angle).PreciseSine()),
                  ToKnotValue(Float80(angle).PreciseCosine())};
    }
    return knots;
  }();
  return kKnots[static_cast<std::size_t>(half_steps + 1) / 2];
}

// --- The 80-bit computation.

Float80 ExtendedConstant(const char* text) {
  const std::optional<Float80> value = Float80::Parse(text);
  SESHAT_CHECK(value.has_value());
  return *value;
}

// Returns a function that evaluates by Horner's rule. The highest power comes first.
auto Polynomial(auto... texts) {
  return [coefficients = std::array{ExtendedConstant(texts)...}](Float80 x) {
    return std::accumulate(coefficients.begin() + 1, coefficients.end(), coefficients.front(),
                           [x](Float80 sum, Float80 next) { return sum * x + next; });
  };
}

// quarter_turns * pi/2 + high + low, where |high| is at most about pi/4.
struct ReducedAngle {
  std::int64_t quarter_turns = 0;
  Float80 high = {};
  Float80 low = {};
};

// Six digits in base 2^24, the most significant first.
using AngleDigits = std::array<std::int64_t, 6>;

// The first six columns of a long multiplication, without carries.
AngleDigits LeadingColumns(const AngleDigits& left, const AngleDigits& right) {
  AngleDigits columns = {};
  for (std::size_t i = 0; i < columns.size(); ++i) {
    for (std::size_t j = 0; i + j < columns.size(); ++j) columns[i + j] += left[i] * right[j];
  }
  return columns;
}

void PropagateCarries(AngleDigits& digits) {
  for (std::size_t i = digits.size() - 1; i > 0; --i) {
    digits[i - 1] += digits[i] >> 24;
    digits[i] &= 0xffffff;
  }
}

// Multiplies by 2/pi, removes the nearest integer, and multiplies the rest by pi/2. Next to a
// multiple of pi/2 glibc takes more digits, which changes no double up to kAngleMax.
ReducedAngle ReduceAngle(double angle) {
  constexpr AngleDigits kTwoOverPi = {0, 0xa2f983, 0x6e4e44, 0x1529fc, 0x2757d1, 0xf534dd};
  constexpr AngleDigits kHalfPi = {0xc90fda, 0xa22168, 0xc234c4, 0xc6628b, 0x80dc1c};  // * 2^23
  if (angle < 0x0.c90fdaa3p0) return {.high = angle};
  int exponent = 0;
  const auto bits = static_cast<std::int64_t>(std::frexp(angle, &exponent) * 0x1p53);
  const int point = 24 - exponent;  // The first digit has so many bits of fraction.
  AngleDigits turns =
      LeadingColumns({bits >> 29, (bits >> 5) & 0xffffff, (bits & 31) << 19}, kTwoOverPi);
  PropagateCarries(turns);
  const std::int64_t whole = ((turns[0] >> (point - 1)) + 1) / 2;
  turns[0] -= whole << point;
  const std::int64_t sign = turns[0] < 0 ? -1 : 1;
  for (std::int64_t& digit : turns) digit *= sign;
  PropagateCarries(turns);

  std::vector<double> terms;
  double unit = std::ldexp(1, -point - 23);
  for (const std::int64_t column : LeadingColumns(turns, kHalfPi)) {
    terms.push_back(static_cast<double>(sign * column) * unit);
    unit *= 0x1p-24;
  }
  const double sum = std::accumulate(terms.rbegin(), terms.rend(), 0.0);
  const Float80 lost = std::accumulate(terms.begin(), terms.end(), -sum);
  const Float80 high = sum + lost;
  return {whole, high, lost - (high - sum)};
}

// The value is the phase in quarter turns.
enum class Sinusoid { kSine = 0, kCosine = 1 };

Float80 SinusoidNearZero(Sinusoid function, Float80 angle) {
  static const auto kSine =
      Polynomial("0xca8808ad55fc3d67p-112", "-0xd73f9ead779863dep-104", "0xb092309d408a402ap-96",
                 "-0xd7322b3faa270b64p-89", "0xb8ef1d2ab6399c7dp-82", "-0xd00d00d00d00d00dp-76",
                 "0x8888888888888889p-70", "-0xaaaaaaaaaaaaaaabp-66");
  static const auto kCosine =
      Polynomial("0xd72fc0cbe5e6e57cp-108", "-0xc9cba4b49154b00fp-100", "0x8f76c77fc40e8f49p-92",
                 "-0x93f27dbbc4fad541p-85", "0xd00d00d00d00d00dp-79", "-0xb60b60b60b60b60bp-73",
                 "0xaaaaaaaaaaaaaaabp-68", "-0x8000000000000000p-64", "1");
  const Float80 square = angle * angle;
  if (function == Sinusoid::kCosine) return kCosine(square);
  return angle + angle * (square * kSine(square));
}

// Of high + low, by the addition theorems. Pre: high >= 0.
Float80 SinusoidInOctant(Sinusoid function, Float80 high, Float80 low) {
  static const auto kSine =
      Polynomial("-0xd73227748623ee39p-89", "0xb8ef1d2ab6320635p-82", "-0xd00d00d00d00d00dp-76",
                 "0x8888888888888889p-70", "-0xaaaaaaaaaaaaaaabp-66", "1");
  static const auto kCosine =
      Polynomial("-0x93f27aee731be586p-85", "0xd00d00d00cf7016ep-79", "-0xb60b60b60b60b60bp-73",
                 "0xaaaaaaaaaaaaaaabp-68", "-0x8000000000000000p-64");
  if (high < 19.0 / kKnotsPerRadian) return SinusoidNearZero(function, high);
  const auto& [angle, sine, cosine] = NearestKnot((high * (2 * kKnotsPerRadian)).Floor());
  const Float80 offset = high - angle + low;
  const Float80 square = offset * offset;
  const Float80 rise = offset * kSine(square);    // sin(offset)
  const Float80 drop = square * kCosine(square);  // cos(offset) - 1
  if (function == Sinusoid::kSine)
    return sine.high * drop + sine.low + cosine.high * rise + sine.high;
  return cosine.high * drop - sine.high * rise + cosine.low + cosine.high;
}

Float80 ExtendedSinusoid(Sinusoid function, double angle) {
  const auto [quarter_turns, high, low] = ReduceAngle(angle);
  const std::int64_t phase = quarter_turns + std::to_underlying(function);
  const auto reduced = static_cast<Sinusoid>(phase % 2);
  const bool is_mirrored = high < 0;
  const Float80 size =
      is_mirrored ? SinusoidInOctant(reduced, -high, -low) : SinusoidInOctant(reduced, high, low);
  return (phase % 4 >= 2) != (is_mirrored && reduced == Sinusoid::kSine) ? -size : size;
}

// asin(x) / x - 1, given the square of an x up to 1/2.
Float80 ArcSineExcess(Float80 square) {
  static const auto kNumerator =
      Polynomial("0xf7867009350959d1p-72", "-0x9cb47fab93e6be97p-64", "0xbdc5d4dc68108bf5p-61",
                 "-0x950db77b8d869bd4p-59", "0xba844ea59e253b0fp-59", "-0xa164f3cfc6a9ea38p-60");
  static const auto kDenominator =
      Polynomial("1", "-0xfaf309e985161229p-60", "0x9d67e943f36fb5c3p-57",
                 "-0xaac8b4fdbe0fe11ap-56", "0xa71f775413554c69p-56", "-0xf2176db7a9feded7p-58");
  return square * kNumerator(square) / kDenominator(square);
}

Float80 ExtendedArcSine(Float80 sine) {
  static const Float80 kQuarterPi = ExtendedConstant("0xc90fdaa22168c235p-64");
  static const Float80 kQuarterPiLow = ExtendedConstant("-0xece675d1fc8f8cbbp-130");
  if (sine < 0.5) return sine + sine * ArcSineExcess(sine * sine);
  // asin(x) = 2 * (pi/4 - asin(sqrt((1 - x) / 2)))
  const Float80 square = (1 - sine) / 2;
  const Float80 root = square.SquareRoot();
  const Float80 excess = root * ArcSineExcess(square);
  if (sine >= 0x0.f999p0) return 2 * (kQuarterPi - (root + excess - kQuarterPiLow));
  // The subtraction cancels bits, so the root is refined: its first 32 bits, and the rest.
  int shift = 32;
  while (root.TimesPowerOfTwo(shift) < 0x1p31) ++shift;
  const Float80 head = std::ldexp(static_cast<double>(root.TimesPowerOfTwo(shift).Floor()), -shift);
  const Float80 tail = (square - head * head) / (root + head);
  return kQuarterPi - 2 * head - 2 * (tail - kQuarterPiLow + excess) + kQuarterPi;
}

// --- Estimates.

// The 80-bit result is within `margin` of head + tail.
struct BoundedEstimate {
  double head = 0;
  double tail = 0;
  double margin = 0;

  bool DecidesRounding() const { return head + (tail - margin) == head + (tail + margin); }
};

// Expands around the nearest knot. Let m = |value| + |offset|, which bounds the result. The terms
// that get rounded are below 2^-16 m, so the estimate errs by less than 2^-65 m. The relative error
// of each 80-bit function is below 2^-62. The margin of 2^-61 m covers both.
BoundedEstimate EstimateSinusoid(Sinusoid function, double angle) {
  const Knot& knot = NearestKnot(static_cast<std::int64_t>(angle * (2 * kKnotsPerRadian)));
  const bool is_sine = function == Sinusoid::kSine;
  const KnotValue& value = is_sine ? knot.sine : knot.cosine;
  const KnotValue& slope = is_sine ? knot.cosine : knot.sine;
  const double offset = is_sine ? angle - knot.angle : knot.angle - angle;
  const double short_offset = FirstBits(offset);
  const double step = slope.head * short_offset;
  const double head = value.head + step;
  const double added = head - value.head;
  const double lost = (value.head - (head - added)) + (step - added);  // Knuth's two-sum
  const double square = offset * offset;
  const double even = square * (-1.0 / 2 + square * (1.0 / 24 + square * (-1.0 / 720)));
  const double odd = square * (-1.0 / 6 + square * (1.0 / 120 + square * (-1.0 / 5040)));
  const double linear = slope.head * (offset - short_offset) + slope.tail * offset;
  const double curved = (value.head + value.tail) * even + (slope.head + slope.tail) * offset * odd;
  return {head, lost + value.tail + linear + curved,
          0x1p-61 * (std::abs(value.head) + std::abs(offset))};
}

// One step of Newton's method removes the error of the C library, whatever its last bits are.
BoundedEstimate EstimateArcSine(double sine) {
  const double guess = std::asin(sine);
  const BoundedEstimate reached = EstimateSinusoid(Sinusoid::kSine, guess);
  const double slope = std::sqrt((1 - sine) * (1 + sine));
  return {guess, (sine - reached.head - reached.tail) / slope, reached.margin / slope};
}

double RoundedSinusoid(Sinusoid function, double angle) {
  SESHAT_CHECK(angle <= kAngleMax);
  const BoundedEstimate estimate = EstimateSinusoid(function, angle);
  if (estimate.DecidesRounding()) return estimate.head + estimate.tail;
  return ExtendedSinusoid(function, angle).ToDouble();
}

}  // namespace

double Sine(double angle) {
  return std::copysign(1.0, angle) * RoundedSinusoid(Sinusoid::kSine, std::abs(angle));
}

double Cosine(double angle) {
  return RoundedSinusoid(Sinusoid::kCosine, std::abs(angle));
}

double ArcSine(double sine) {
  SESHAT_CHECK(sine >= 0 && sine <= 1);
  if (sine < 1) {
    const BoundedEstimate estimate = EstimateArcSine(sine);
    if (estimate.DecidesRounding()) return estimate.head + estimate.tail;
  }
  return ExtendedArcSine(sine).ToDouble();
}

}  // namespace seshat
