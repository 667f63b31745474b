#include "seshat/types/trigonometry.h"

#include <mpfr.h>

#include <cmath>

namespace seshat {
namespace {

// MPFR caches constants for each thread, and would leak them when the thread ends.
struct MpfrCacheOwner {
  ~MpfrCacheOwner() { mpfr_free_cache2(MPFR_FREE_LOCAL_CACHE); }
};

template <int (*kFunction)(mpfr_ptr, mpfr_srcptr, mpfr_rnd_t)>
double NearestResult(double argument) {
  thread_local const MpfrCacheOwner owner;
  MPFR_DECL_INIT(number, 53);
  mpfr_set_d(number, argument, MPFR_RNDN);
  kFunction(number, number, MPFR_RNDN);
  return mpfr_get_d(number, MPFR_RNDN);
}

}  // namespace

constexpr Trigonometry kFastTrigonometry = {[](double x) { return std::sin(x); },
                                            [](double x) { return std::cos(x); },
                                            [](double x) { return std::asin(x); }};

constexpr Trigonometry kExactTrigonometry = {NearestResult<mpfr_sin>, NearestResult<mpfr_cos>,
                                             NearestResult<mpfr_asin>};

constexpr Trigonometry kTrigonometryAtLevel4 = {
    [](double x) { return static_cast<double>(sinl(x)); },
    [](double x) { return static_cast<double>(cosl(x)); },
    [](double x) { return static_cast<double>(asinl(x)); }};

}  // namespace seshat
