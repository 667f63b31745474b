#include "seshat/base/number_text.h"

#include <array>
#include <cctype>
#include <cerrno>
#include <charconv>
#include <cmath>
#include <cstdint>
#include <cstdlib>

namespace seshat {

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
