#include "seshat/base/float80.h"

#include <mpfr.h>

#include <algorithm>
#include <cctype>
#include <cmath>
#include <cstdlib>

#include "seshat/base/check.h"

namespace seshat {
namespace {

// glibc 2.36 misrounds one magnitude, (1 + 2^-64) * 2^-16446, to zero, so the releases reject it.
bool UnderflowsOnlyInGlibc(const std::string& hexadecimal) {
  MPFR_DECL_INIT(number, 65);
  if (mpfr_strtofr(number, hexadecimal.c_str(), nullptr, 16, MPFR_RNDN) != 0) return false;
  MPFR_DECL_INIT(misrounded, 65);
  mpfr_set_ui_2exp(misrounded, 1, -16446, MPFR_RNDN);
  mpfr_nextabove(misrounded);
  return mpfr_cmpabs(number, misrounded) == 0;
}

}  // namespace

// An MPFR number that needs no allocation.
class Float80::Register {
 public:
  explicit Register(Float80 value) : limb_(value.significand_) {
    (mpfr_custom_init_set)(&number_, value.kind_, value.exponent_, kBits, &limb_);
  }
  Register(const Register&) = delete;
  Register& operator=(const Register&) = delete;

  mpfr_ptr get() { return &number_; }

  // Calls an MPFR function of the form f(result, operands..., rounding).
  static Float80 Compute(auto function, auto... operands) {
    Register result(Float80(0, 0, MPFR_ZERO_KIND));
    result.LimitRange(function(result.get(), operands..., MPFR_RNDN));
    return {result.limb_, result.Exponent(), (mpfr_custom_get_kind)(result.get())};
  }

 private:
  static constexpr mpfr_prec_t kBits = 64;
  static_assert(GMP_NUMB_BITS == kBits);
  // For a significand in [1/2, 1).
  static constexpr int kNormalExponentMin = -16381;
  static constexpr int kExponentMax = 16384;

  int Exponent() { return mpfr_regular_p(get()) ? static_cast<int>(mpfr_get_exp(get())) : 0; }

  // `rounding_error` is the sign of the error so far, which prevents double rounding.
  void LimitRange(int rounding_error) {
    if (Exponent() >= kNormalExponentMin && Exponent() <= kExponentMax) return;
    SESHAT_CHECK(mpfr_buildopt_tls_p() != 0);  // The range must belong to this thread alone.
    const mpfr_exp_t old_min = mpfr_get_emin();
    const mpfr_exp_t old_max = mpfr_get_emax();
    mpfr_set_emin(kNormalExponentMin - (kBits - 1));
    mpfr_set_emax(kExponentMax);
    mpfr_subnormalize(get(), mpfr_check_range(get(), rounding_error, MPFR_RNDN), MPFR_RNDN);
    mpfr_set_emin(old_min);
    mpfr_set_emax(old_max);
  }

  mp_limb_t limb_;
  __mpfr_struct number_ = {};
};

Float80::Float80(double value) {
  if (std::isnormal(value)) {  // mpfr_set_d costs more than a multiplication.
    significand_ = static_cast<std::uint64_t>(std::frexp(std::abs(value), &exponent_) * 0x1p64);
    kind_ = value < 0 ? -MPFR_REGULAR_KIND : MPFR_REGULAR_KIND;
  } else {
    *this = Register::Compute(mpfr_set_d, value);
  }
}

std::optional<Float80> Float80::Parse(std::string_view text) {
  // The largest number has 4933 digits before the point.
  constexpr std::size_t kTextBytesMax = std::size_t{5} * 1024;
  if (text.empty() || text.size() >= kTextBytesMax) return std::nullopt;
  if (std::isspace(static_cast<unsigned char>(text[0])) != 0) return std::nullopt;
  // Unlike strtold, MPFR would accept 1@5 and @inf@, and 0b1 if it chose the base.
  if (text.contains('@')) return std::nullopt;
  const int base = text.contains('x') || text.contains('X') ? 16 : 10;
  const std::string terminated(text);
  char* end = nullptr;
  mpfr_clear_inexflag();
  const Float80 value = Register::Compute(mpfr_strtofr, terminated.c_str(), &end, base);
  const int kind = std::abs(value.kind_);
  if (end != terminated.c_str() + terminated.size() || kind == MPFR_NAN_KIND) return std::nullopt;
  if (kind != MPFR_REGULAR_KIND && mpfr_inexflag_p() != 0) return std::nullopt;
  if (base == 16 && UnderflowsOnlyInGlibc(terminated)) return std::nullopt;
  return value;
}

std::string Float80::ToText() const {
  SESHAT_CHECK(IsFinite());
  constexpr std::size_t kPlaces = 17;
  MPFR_DECL_INIT(scaled, 128);  // wide enough for the exact product
  mpfr_mul_ui(scaled, Register(kind_ < 0 ? -*this : *this).get(), 100'000'000'000'000'000,
              MPFR_RNDN);
  // A decimal digit holds more than three bits.
  std::string text(static_cast<std::size_t>(std::max(exponent_, 0)) / 3 + kPlaces + 4, '\0');
  mpz_t digits;
  mpz_init(digits);
  mpfr_get_z(digits, scaled, MPFR_RNDN);
  mpz_get_str(text.data(), 10, digits);
  mpz_clear(digits);
  text.erase(text.find('\0'));

  if (text.size() <= kPlaces) text.insert(0, kPlaces + 1 - text.size(), '0');
  text.insert(text.size() - kPlaces, ".");
  text.erase(text.find_last_not_of('0') + 1);
  if (text.ends_with('.')) text.pop_back();
  if (kind_ < 0 && text != "0") text.insert(0, "-");
  return text;
}

double Float80::ToDouble() const {
  return mpfr_get_d(Register(*this).get(), MPFR_RNDN);
}

std::int64_t Float80::Floor() const {
  return mpfr_get_si(Register(*this).get(), MPFR_RNDD);
}

std::int64_t Float80::Ceiling() const {
  return mpfr_get_si(Register(*this).get(), MPFR_RNDU);
}

std::int64_t Float80::Round() const {
  return Register::Compute(mpfr_rint_round, Register(*this).get()).Floor();
}

bool Float80::IsFinite() const {
  return mpfr_number_p(Register(*this).get()) != 0;
}

Float80 Float80::TimesPowerOfTwo(int exponent) const {
  return Register::Compute(mpfr_mul_2si, Register(*this).get(), exponent);
}

Float80 Float80::operator-() const {
  return {significand_, exponent_, -kind_};
}

Float80 operator+(Float80 left, Float80 right) {
  using Register = Float80::Register;
  return Register::Compute(mpfr_add, Register(left).get(), Register(right).get());
}

Float80 operator-(Float80 left, Float80 right) {
  using Register = Float80::Register;
  return Register::Compute(mpfr_sub, Register(left).get(), Register(right).get());
}

Float80 operator*(Float80 left, Float80 right) {
  using Register = Float80::Register;
  return Register::Compute(mpfr_mul, Register(left).get(), Register(right).get());
}

Float80 operator/(Float80 left, Float80 right) {
  using Register = Float80::Register;
  return Register::Compute(mpfr_div, Register(left).get(), Register(right).get());
}

std::partial_ordering operator<=>(Float80 left, Float80 right) {
  Float80::Register a(left);
  Float80::Register b(right);
  if (mpfr_unordered_p(a.get(), b.get()) != 0) return std::partial_ordering::unordered;
  return mpfr_cmp(a.get(), b.get()) <=> 0;
}

}  // namespace seshat
