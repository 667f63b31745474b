// The implementations of sine, cosine and arcsine that the geo commands choose from.
//
// STOREDIST stores distances, so their last bit is part of the data format. The C library's last
// bit depends on its version and on the CPU, which is harmless only in reads.
#pragma once

namespace seshat {

// Angles are in radians.
struct Trigonometry {
  double (*sine)(double) = nullptr;
  double (*cosine)(double) = nullptr;
  double (*arcsine)(double) = nullptr;
};

// The C library's, for reads.
extern const Trigonometry kFastTrigonometry;
// The double nearest to the true result, on every machine. A call takes a few microseconds.
extern const Trigonometry kExactTrigonometry;
// For entries below feature level 5, whose results are those of glibc's `long double` functions on
// x86-64. On other CPUs about 3 results in 10,000 differ from those in the last bit.
extern const Trigonometry kTrigonometryAtLevel4;

}  // namespace seshat
