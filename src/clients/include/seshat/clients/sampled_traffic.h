// SampledTraffic: the busiest keys, commands and clients of this node in the last five seconds.
//
// Each second has its own tables, so a key that was hot before leaves no trace.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "seshat/base/heavy_hitters.h"
#include "seshat/base/random.h"
#include "seshat/base/slot.h"
#include "seshat/clients/client_registry.h"
#include "seshat/clients/key_frequencies.h"

namespace seshat {

namespace v1 {
class TrafficReport;
}  // namespace v1

// Threads: thread-safe.
class SampledTraffic {
 public:
  explicit SampledTraffic(MonotonicTime start) : frequencies_(start) {}

  // Counts a command `weight` times. Pre: the arguments fit the arity.
  void Add(const ClientRecord& client, const CommandSpec& spec, Arguments arguments,
           std::uint64_t weight, Random& random, MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  // Counts a command that a hash tag in `prefix` would keep from the coordinator.
  void AddSpanning(std::string_view prefix, std::uint64_t weight, MonotonicTime now)
      SESHAT_EXCLUDES(mutex_);
  // Without shards and nodes.
  v1::TrafficReport Report(MonotonicTime now) const SESHAT_EXCLUDES(mutex_);

  KeyFrequencies& frequencies() { return frequencies_; }

 private:
  static constexpr std::int64_t kWindowSeconds = 5;
  static constexpr std::size_t kRowsMax = 512;
  static constexpr std::size_t kPrefixesMax = 64;

  struct KeyDetails {
    std::string name = {};
    std::size_t name_bytes = 0;  // before it was cut
    int database = 0;
    Slot slot = {};
    std::uint64_t writes = 0;
  };
  struct ClientDetails {
    std::string address = {};
    std::string user = {};
    std::string name = {};
  };
  struct OneSecond {
    std::int64_t number = 0;  // since boot
    HeavyHitters<std::uint64_t, KeyDetails> keys{kRowsMax};
    HeavyHitters<std::uint64_t, ClientDetails> clients{kRowsMax};
    HeavyHitters<std::string> spanning_prefixes{kPrefixesMax};
    std::map<std::string_view, std::uint64_t> commands = {};
  };

  void AddKey(const ClientRecord& client, const CommandSpec& spec, std::string_view key,
              std::uint64_t weight, MonotonicTime now) SESHAT_EXCLUDES(mutex_);
  OneSecond& SecondAt(MonotonicTime now) SESHAT_REQUIRES(mutex_);
  OneSecond CopyOfSecond(std::size_t index) const SESHAT_EXCLUDES(mutex_);

  KeyFrequencies frequencies_;

  mutable Mutex mutex_;
  std::array<OneSecond, kWindowSeconds + 1> seconds_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
