// KeyScanner: finds the cluster's largest keys and adds up bytes by prefix, one scan at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

#include "seshat/base/heavy_hitters.h"
#include "seshat/base/mutex.h"
#include "seshat/routing/shard_calls.h"
#include "seshat/v1/top.pb.h"

namespace seshat {

// Threads: thread-safe. The scan runs on the lane of `calls`.
class KeyScanner : public std::enable_shared_from_this<KeyScanner> {
 public:
  explicit KeyScanner(ShardCalls calls) : calls_(std::move(calls)) {}

  v1::KeyScan Ask(const v1::KeyScanQuestion& question) SESHAT_EXCLUDES(mutex_);

 private:
  static constexpr std::size_t kPrefixesMax = 8192;
  // The bytes and the keys, by the database (one byte) and the prefix.
  using Prefixes = HeavyHitters<std::string, std::uint64_t>;

  void Start(const v1::PrefixRule& rule) SESHAT_EXCLUDES(mutex_);
  // Returns the problem. `id` is the scan's `started_ms`.
  Future<std::string> Run(std::int64_t id, v1::PrefixRule rule);
  // Also updates `request` for the next page. False: the scan was replaced or abandoned.
  bool Add(std::int64_t id, int database, const v1::CensusPage& page, v1::CensusRequest& request)
      SESHAT_EXCLUDES(mutex_);
  void Finish(std::int64_t id, const std::string& problem) SESHAT_EXCLUDES(mutex_);

  const ShardCalls calls_;

  Mutex mutex_;
  v1::KeyScan scan_ SESHAT_GUARDED_BY(mutex_);  // without its prefixes
  Prefixes prefixes_ SESHAT_GUARDED_BY(mutex_){kPrefixesMax};
  v1::PrefixRule rule_ SESHAT_GUARDED_BY(mutex_);
  MonotonicTime asked_at_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
