// Draws key numbers from a Zipfian distribution with YCSB's exponent.
#pragma once

#include <cmath>
#include <cstddef>
#include <random>

namespace seshat::bench {

class ZipfianKeys {
 public:
  // Takes 16 bytes of memory for each key.
  explicit ZipfianKeys(long keys)
      : keys_(keys),
        rank_(static_cast<size_t>(keys), 0.5, static_cast<double>(keys) + 0.5,
              [](double rank) { return std::pow(rank, -kExponent); }) {}

  // In [0, keys). Popular keys are scattered, so that they do not share blocks on disk.
  long Next(std::mt19937_64& random) { return rank_(random) * kLargePrime % keys_; }

 private:
  static constexpr double kExponent = 0.99;
  static constexpr long kLargePrime = 2'654'435'761;

  long keys_;
  std::discrete_distribution<long> rank_;
};

}  // namespace seshat::bench
