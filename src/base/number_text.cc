#include "seshat/base/number_text.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <cerrno>
#include <cfenv>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstdlib>

namespace seshat {
namespace {

long double ScanMagnitude(const std::string& text, int rounding) {
  std::fesetround(rounding);
  const long double number = std::strtold(text.c_str(), nullptr);
  std::fesetround(FE_TONEAREST);
  return std::abs(number);
}

// Converts an underflow of this machine's strtod into that of glibc 2.36 for x86-64. Directed
// rounding makes the result independent of the precision of long double.
ScannedDouble NormalizeUnderflow(const std::string& text, ScannedDouble scanned) {
  const auto [low, high] =
      std::minmax({ScanMagnitude(text, FE_DOWNWARD), ScanMagnitude(text, FE_UPWARD)});
  // x86-64 detects underflow after rounding to 53 bits, and arm64 before.
  if (low >= 0x1.fffffffffffff8p-1023L) return {scanned.value, scanned.size, false};

  // glibc 2.36 ignores the 54th significant bit (bug 30220), which matters if no other follows.
  // In a smaller decimal number, it notices that bit by the count of digits.
  const bool is_affected = low >= 0x1p-1023L || text.find_first_of("xX") < scanned.size;
  int exponent = 0;
  const long double bits = std::frexp(low, &exponent) * 0x1p54L;
  if (!is_affected || low != high || bits != std::trunc(bits)) return scanned;
  const long double kept = std::ldexp(std::trunc(bits / 2), exponent - 53);
  const auto rounded = static_cast<double>(kept);
  return {std::copysign(rounded, scanned.value), scanned.size, rounded != kept};
}

}  // namespace

std::string FormatDouble(double value) {
  if (std::isnan(value)) return "nan";
  if (std::signbit(value)) return "-" + FormatDouble(-value);
  if (std::isinf(value)) return "inf";
  if (value <= 0x1p62 && std::trunc(value) == value) {
    return std::to_string(static_cast<std::int64_t>(value));
  }
  std::array<char, 32> text;
  char* const end =
      std::to_chars(text.data(), text.data() + text.size(), value, std::chars_format::scientific)
          .ptr;
  const std::string_view scientific(text.data(), end);
  const std::string mantissa(scientific.substr(0, scientific.find('e')));
  const int exponent = std::stoi(std::string(scientific.substr(mantissa.size() + 1)));
  std::string digits = mantissa;
  std::erase(digits, '.');
  const int decimals = static_cast<int>(digits.size()) - 1 - exponent;
  if (decimals <= 0 && decimals > -8)
    return digits.append(static_cast<std::size_t>(-decimals), '0');
  if (decimals <= 0 || (decimals >= 7 && std::abs(exponent) >= 4)) {
    return mantissa + (exponent < 0 ? "e" : "e+") + std::to_string(exponent);
  }
  if (exponent >= 0) return digits.insert(static_cast<std::size_t>(exponent) + 1, ".");
  return "0." + std::string(static_cast<std::size_t>(-exponent - 1), '0') + digits;
}

ScannedDouble ScanDouble(const std::string& text) {
  char* end = nullptr;
  errno = 0;
  const double value = std::strtod(text.c_str(), &end);
  const ScannedDouble scanned{value, static_cast<std::size_t>(end - text.c_str()), errno == ERANGE};
  const bool is_underflow = scanned.is_out_of_range && std::isfinite(value);
  return is_underflow ? NormalizeUnderflow(text, scanned) : scanned;
}

std::optional<double> ParseDouble(std::string_view text) {
  const auto [number, size, is_out_of_range] = ScanDouble(std::string(text));
  if (is_out_of_range && (std::isinf(number) || number == 0)) return std::nullopt;
  if (text.empty() || std::isspace(static_cast<unsigned char>(text[0])) != 0 ||
      size != text.size() || std::isnan(number)) {
    return std::nullopt;
  }
  return number;
}

}  // namespace seshat
