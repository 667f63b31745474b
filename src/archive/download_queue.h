// Fetches a known sequence of objects ahead of the thread that consumes them.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <future>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/ports/object_store.h"

namespace seshat {

// Threads: owned by its user. The destructor waits for the running downloads.
class DownloadQueue {
 public:
  struct Object {
    std::string name;
    std::uint64_t expected_bytes = 0;
  };
  static constexpr std::uint64_t kBytesAheadMax = 64 << 20;

  // With `ahead_max` 0, no thread is started.
  DownloadQueue(ObjectStore& store, std::vector<Object> objects, std::size_t ahead_max)
      : store_(store), objects_(std::move(objects)), ahead_max_(ahead_max) {}

  // The content of the next object. Pre: there is one.
  Result<std::string> Take();

 private:
  void Start(std::launch policy);

  ObjectStore& store_;
  const std::vector<Object> objects_;
  const std::size_t ahead_max_;
  std::size_t taken_ = 0;
  std::uint64_t started_bytes_ = 0;
  std::deque<std::future<Result<std::string>>> started_;
};

}  // namespace seshat
