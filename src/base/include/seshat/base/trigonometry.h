// Trigonometric functions whose results do not depend on the CPU or the C library.
//
// STOREDIST stores distances, so the last bit is part of the data format. It is that of sinl, cosl
// and asinl in glibc 2.36 for x86-64, rounded to double, which is not always the nearest double.
#pragma once

namespace seshat {

// In radians.
inline constexpr double kAngleMax = 6;

// Pre: |angle| <= kAngleMax.
double Sine(double angle);
double Cosine(double angle);

// Pre: 0 <= sine <= 1.
double ArcSine(double sine);

}  // namespace seshat
