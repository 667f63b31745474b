// Pruning: deletes the objects that no retained cut needs, including those of failed uploads.
#pragma once

#include <cstddef>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/ports/object_store.h"

namespace seshat {

// Later leaders need nothing else that is older, so a deposed leader may finish its pruning.
struct KeptObjects {
  std::string first_manifest = {};
  std::uint64_t first_volume = 0;    // also of segments and bases
  std::set<std::string> bases = {};  // whatever their number
};

// Threads: owned by its user.
class Pruning {
 public:
  Pruning(ObjectStore& store, std::string folder, KeptObjects kept)
      : store_(store), folder_(std::move(folder)), kept_(std::move(kept)) {}

  // Deletes a few objects. Returns whether it has finished. Blocks on the store.
  Result<bool> Step();

 private:
  ObjectStore& store_;
  const std::string folder_;
  const KeptObjects kept_;
  std::size_t kinds_done_ = 0;
  std::string after_;
};

}  // namespace seshat
