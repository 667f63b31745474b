// The allocator as a node configures it under an rlimit. CTest runs this under prlimit.
#include <pthread.h>

#include <array>
#include <cstddef>
#include <cstdlib>

namespace {

void* FreeBuffer(void* buffer) {
  std::free(buffer);
  return nullptr;
}

}  // namespace

// A thread whose first call is a free that merges two extents must not deadlock.
int main() {
  std::array<void* volatile, 16> buffers{};
  for (auto& buffer : buffers) buffer = std::malloc(std::size_t{1} << 20);
  for (void* buffer : buffers) {
    pthread_t thread{};
    if (pthread_create(&thread, nullptr, FreeBuffer, buffer) != 0) return EXIT_FAILURE;
    pthread_join(thread, nullptr);
  }
  return EXIT_SUCCESS;
}
