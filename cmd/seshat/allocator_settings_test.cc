// The allocator as a node configures it under an rlimit. CTest runs this under prlimit.
#include <jemalloc/jemalloc.h>
#include <pthread.h>

#include <array>
#include <cstddef>
#include <cstdlib>
#include <random>
#include <vector>

namespace {

void* FreeBuffer(void* buffer) {
  std::free(buffer);
  return nullptr;
}

// A thread whose first call is a free that merges two extents must not deadlock.
bool FreesOnNewThreads() {
  std::array<void* volatile, 16> buffers{};
  for (auto& buffer : buffers) buffer = std::malloc(std::size_t{1} << 20);
  for (void* buffer : buffers) {
    pthread_t thread{};
    if (pthread_create(&thread, nullptr, FreeBuffer, buffer) != 0) return false;
    pthread_join(thread, nullptr);
  }
  return true;
}

// A cache of blocks beside large buffers that come and go. Together they hold half of the limit.
bool KeepsUnusedPagesUnmapped() {
  std::mt19937_64 random(1);
  std::vector<void*> blocks(120'000);
  std::vector<void*> buffers(12);
  const auto replace_one = [&](std::vector<void*>& held, std::size_t bytes) {
    void*& replaced = held[random() % held.size()];
    std::free(replaced);
    replaced = std::malloc(bytes);
    return replaced != nullptr;
  };
  for (int round = 0; round < 200; ++round) {
    for (std::size_t i = 0; i < blocks.size() / 8; ++i) {
      const bool is_larger = round / 20 % 2 == 1 && random() % 4 == 0;
      if (!replace_one(blocks, is_larger ? 16384 : 4096)) return false;
      if (i % 50 == 0 && !replace_one(buffers, std::size_t{256 << 10} << random() % 7))
        return false;
    }
    mallctl("arena.0.purge", nullptr, nullptr, nullptr, 0);
  }
  return true;
}

}  // namespace

int main() {
  return FreesOnNewThreads() && KeepsUnusedPagesUnmapped() ? EXIT_SUCCESS : EXIT_FAILURE;
}
