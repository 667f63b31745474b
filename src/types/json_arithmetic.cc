#include "seshat/types/json_arithmetic.h"

#include <algorithm>
#include <cmath>
#include <limits>

#include "seshat/base/float80.h"

namespace seshat {
namespace {

// Returns whether the result is not a 64-bit integer.
bool PowerOverflows(std::int64_t base, std::int64_t exponent, std::int64_t* result) {
  *result = 1;
  for (; exponent > 0; exponent /= 2) {
    if (exponent % 2 == 1 && __builtin_mul_overflow(*result, base, result)) return true;
    if (exponent > 1 && __builtin_mul_overflow(base, base, &base)) return true;
  }
  return exponent < 0;
}

// The last bit of std::pow depends on the C library and the CPU. This uses the series of atanh and
// exp, and only operations whose results IEEE 754 fixes.
double PortablePower(double base, double exponent) {
  constexpr int kTerms = 20;
  static const Float80 kLn2 = Float80(0xb17217f7p-32) + 0xd1cf79acp-64;
  constexpr double kUndefined = std::numeric_limits<double>::quiet_NaN();
  if (exponent == 0) return 1;
  if (base == 0) return exponent > 0 ? 0 : kUndefined;
  if (base < 0 && std::trunc(exponent) != exponent) return kUndefined;
  int scale = 0;
  Float80 mantissa = std::frexp(std::abs(base), &scale);
  if (mantissa < 0.75) {
    mantissa = mantissa * 2;
    --scale;
  }
  const Float80 ratio = (mantissa - 1) / (mantissa + 1);
  Float80 sum = 0;
  for (int i = kTerms; i >= 0; --i) sum = sum * ratio * ratio + Float80(1) / (2 * i + 1);
  const Float80 bits =
      std::clamp<Float80>(exponent * (scale + 2 * ratio * sum / kLn2), -2000, 2000);
  const auto whole = static_cast<int>(bits.Round());
  const Float80 fraction = bits - whole;
  Float80 power = 1;
  for (int i = kTerms; i > 0; --i) power = 1 + power * fraction * kLn2 / i;
  const double size = power.TimesPowerOfTwo(whole).ToDouble();
  return base < 0 && std::trunc(exponent / 2) != exponent / 2 ? -size : size;
}

}  // namespace

void CalculateJson(JsonOperation operation, JsonValue left, JsonValue right, std::string& out) {
  const bool adds = operation == JsonOperation::kAdd;
  const bool multiplies = operation == JsonOperation::kMultiply;
  if (left.is_int64() && right.is_int64()) {
    const std::int64_t a = left.int64();
    const std::int64_t b = right.int64();
    std::int64_t result = 0;
    const bool overflows = adds         ? __builtin_add_overflow(a, b, &result)
                           : multiplies ? __builtin_mul_overflow(a, b, &result)
                                        : PowerOverflows(a, b, &result);
    if (overflows) ThrowError("ERR numeric overflow");
    return EncodeJsonInteger(result, out);
  }
  const double a = left.ToDouble();
  const double b = right.ToDouble();
  const double result = adds ? a + b : multiplies ? a * b : PortablePower(a, b);
  if (!std::isfinite(result)) ThrowError("ERR result is not a number");
  EncodeJsonDouble(result, out);
}

}  // namespace seshat
