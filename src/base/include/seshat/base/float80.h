// The 80-bit floating point of x87, computed in software.
//
// Redis on x86-64 uses this format for INCRBYFLOAT, and stored results depend on it. `long double`
// has another precision on arm64, so code that replicas apply must use this class instead.
#pragma once

#include <compare>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace seshat {

// A 64-bit significand and a 15-bit exponent, with subnormals, infinities and NaN. Operations round
// to nearest, ties to even.
// Threads: immutable.
class Float80 {
 public:
  Float80() : Float80(0) {}
  Float80(double value);  // implicit, because it is exact

  // Reads a decimal or hexadecimal number or an infinity, as strtold does. Rejects NaN, blanks,
  // text of 5 KiB or more, and numbers that overflow or that underflow to zero.
  // Source: Redis 7.0, string2ld.
  static std::optional<Float80> Parse(std::string_view text);
  // Rounded to 17 decimal places, without an exponent or trailing zeros.
  // Pre: IsFinite(). Source: Redis 7.0, ld2string.
  std::string ToText() const;

  double ToDouble() const;
  // These saturate at the limits of the result. Round takes halves away from zero. Pre: not NaN.
  std::int64_t Floor() const;
  std::int64_t Ceiling() const;
  std::int64_t Round() const;

  bool IsFinite() const;
  Float80 TimesPowerOfTwo(int exponent) const;

  Float80 operator-() const;
  friend Float80 operator+(Float80 left, Float80 right);
  friend Float80 operator-(Float80 left, Float80 right);
  friend Float80 operator*(Float80 left, Float80 right);
  friend Float80 operator/(Float80 left, Float80 right);
  friend std::partial_ordering operator<=>(Float80 left, Float80 right);
  friend bool operator==(Float80 left, Float80 right) { return std::is_eq(left <=> right); }

 private:
  class Register;

  Float80(std::uint64_t significand, int exponent, int kind)
      : significand_(significand), exponent_(exponent), kind_(kind) {}

  // As in MPFR's custom interface. The sign of the number is that of `kind_`.
  std::uint64_t significand_ = 0;
  int exponent_ = 0;
  int kind_ = 0;
};

}  // namespace seshat
