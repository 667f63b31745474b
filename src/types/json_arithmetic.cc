#include "seshat/types/json_arithmetic.h"

#include <mpfr.h>

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <limits>

#include "seshat/base/float80.h"

namespace seshat {
namespace {

__extension__ using JsonInteger = __int128;

JsonInteger IntegerOfJson(JsonValue number) {
  return number.is_int64() ? JsonInteger{number.int64()} : JsonInteger{number.uint64()};
}

// Returns whether the result is not such an integer.
bool PowerOverflows(JsonInteger base, JsonInteger exponent, JsonInteger* result) {
  *result = 1;
  for (; exponent > 0; exponent /= 2) {
    if (exponent % 2 == 1 && __builtin_mul_overflow(*result, base, result)) return true;
    if (exponent > 1 && __builtin_mul_overflow(base, base, &base)) return true;
  }
  return exponent < 0;
}

// The last bit of std::pow depends on the C library and the CPU.
double NearestPower(double base, double exponent) {
  MPFR_DECL_INIT(left, 53);
  MPFR_DECL_INIT(right, 53);
  mpfr_set_d(left, base, MPFR_RNDN);
  mpfr_set_d(right, exponent, MPFR_RNDN);
  mpfr_pow(left, left, right, MPFR_RNDN);
  // MPFR caches constants for each thread, and would leak them when the thread ends.
  mpfr_free_cache2(MPFR_FREE_LOCAL_CACHE);
  return mpfr_get_d(left, MPFR_RNDN);
}

// By the series of atanh and exp, with only operations whose results IEEE 754 fixes.
double PowerAtLevel4(double base, double exponent) {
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

void CalculateIntegers(JsonOperation operation, JsonValue left, JsonValue right, std::string& out) {
  const JsonInteger a = IntegerOfJson(left);
  const JsonInteger b = IntegerOfJson(right);
  JsonInteger result = 0;
  const bool overflows = operation == JsonOperation::kAdd ? __builtin_add_overflow(a, b, &result)
                         : operation == JsonOperation::kMultiply
                             ? __builtin_mul_overflow(a, b, &result)
                             : PowerOverflows(a, b, &result);
  const JsonInteger max = left.is_int64() && right.is_int64() ? INT64_MAX : UINT64_MAX;
  if (overflows || result < INT64_MIN || result > max) ThrowError("ERR numeric overflow");
  if (result > INT64_MAX) return EncodeJsonUint64(static_cast<std::uint64_t>(result), out);
  EncodeJsonInteger(static_cast<std::int64_t>(result), out);
}

void CalculateDoubles(JsonOperation operation, double a, double b, double (*power)(double, double),
                      std::string& out) {
  const double result = operation == JsonOperation::kAdd        ? a + b
                        : operation == JsonOperation::kMultiply ? a * b
                                                                : power(a, b);
  if (!std::isfinite(result)) ThrowError("ERR result is not a number");
  EncodeJsonDouble(result, out);
}

}  // namespace

void CalculateJson(JsonOperation operation, JsonValue left, JsonValue right, std::string& out) {
  if (!left.is_double() && !right.is_double())
    return CalculateIntegers(operation, left, right, out);
  CalculateDoubles(operation, left.ToDouble(), right.ToDouble(), NearestPower, out);
}

void CalculateJsonAtLevel4(JsonOperation operation, JsonValue left, JsonValue right,
                           std::string& out) {
  if (left.is_int64() && right.is_int64()) return CalculateIntegers(operation, left, right, out);
  CalculateDoubles(operation, left.ToDouble(), right.ToDouble(), PowerAtLevel4, out);
}

}  // namespace seshat
