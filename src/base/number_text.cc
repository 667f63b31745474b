#include "seshat/base/number_text.h"

#include <array>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstdio>
#include <cstdlib>

namespace seshat {
namespace {

// The longest number has 4933 digits before the point.
constexpr std::size_t kTextBytesMax = std::size_t{5} * 1024;

}  // namespace

std::optional<long double> ParseLongDouble(std::string_view text) {
  if (text.empty() || text.size() >= kTextBytesMax) return std::nullopt;
  if (std::isspace(static_cast<unsigned char>(text[0])) != 0) return std::nullopt;
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const long double value = std::strtold(terminated.c_str(), &end);
  if (end != terminated.c_str() + terminated.size() || std::isnan(value)) return std::nullopt;
  // Numbers too small to be exact are taken, and only zero is not.
  if (errno == ERANGE && (std::isinf(value) || value == 0)) return std::nullopt;
  return value;
}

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

std::string FormatLongDouble(long double value) {
  std::array<char, kTextBytesMax> digits;
  const int size = std::snprintf(digits.data(), digits.size(), "%.17Lf", value);
  std::string text(digits.data(), static_cast<std::size_t>(size));
  text.erase(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  return text == "-0" ? "0" : text;
}

std::optional<double> ParseDouble(std::string_view text) {
  const std::string terminated(text);
  char* end = nullptr;
  errno = 0;
  const double number = std::strtod(terminated.c_str(), &end);
  const bool is_out_of_range = errno == ERANGE && (std::isinf(number) || number == 0);
  if (text.empty() || std::isspace(static_cast<unsigned char>(text[0])) != 0 ||
      end != terminated.c_str() + terminated.size() || is_out_of_range || std::isnan(number)) {
    return std::nullopt;
  }
  return number;
}

}  // namespace seshat
