#include "seshat/clients/key_frequencies.h"

#include <xxhash.h>

#include <algorithm>
#include <chrono>
#include <cmath>

#include "seshat/base/big_endian.h"

namespace seshat {

std::uint64_t HashOfKey(int database, std::string_view key) {
  return XXH3_64bits_withSeed(key.data(), key.size(), static_cast<std::uint64_t>(database));
}

void KeyFrequencies::Decay(MonotonicTime now) {
  constexpr Duration kHalfLife = std::chrono::minutes(1);
  halved_at_ = std::max(halved_at_, now - 64 * kHalfLife);  // by then nothing is left
  for (; now - halved_at_ >= kHalfLife; halved_at_ = halved_at_ + kHalfLife) own_.Halve();
}

void KeyFrequencies::Add(std::uint64_t key_hash, std::uint64_t uses, MonotonicTime now) {
  MutexLock lock(mutex_);
  Decay(now);
  own_.Add(key_hash, uses);
}

std::int64_t KeyFrequencies::CounterOf(std::uint64_t key_hash, MonotonicTime now) {
  MutexLock lock(mutex_);
  Decay(now);
  std::uint64_t uses = own_.WeightOf(key_hash);
  if (const auto found = others_.find(key_hash); found != others_.end()) uses += found->second;
  return std::min<std::int64_t>(255, std::lround(8 * std::log2(1 + static_cast<double>(uses))));
}

std::string KeyFrequencies::Encode(MonotonicTime now) {
  MutexLock lock(mutex_);
  Decay(now);
  std::string table;
  for (const auto& [key_hash, counted] : own_.items()) {
    AppendBigEndian64(table, key_hash);
    AppendBigEndian64(table, counted.weight);
  }
  return table;
}

void KeyFrequencies::SetOthers(std::string_view tables, MonotonicTime now) {
  std::unordered_map<std::uint64_t, std::uint64_t> others;
  for (; tables.size() >= 16; tables.remove_prefix(16)) {
    others[ReadBigEndian64(tables)] += ReadBigEndian64(tables.substr(8));
  }
  MutexLock lock(mutex_);
  others_.swap(others);
  others_expire_at_ = now + std::chrono::seconds(1);
}

bool KeyFrequencies::KnowsOthers(MonotonicTime now) const {
  MutexLock lock(mutex_);
  return now < others_expire_at_;
}

}  // namespace seshat
