// Configures jemalloc, before main.
//
// RLIMIT_DATA and RLIMIT_AS count mapped pages, used or not. By default jemalloc never unmaps, and
// each arena keeps its own peak, so a node would reach such a limit with a third of it in use.
// Under these limits there is one arena, and it unmaps free extents.
#include <fcntl.h>
#include <jemalloc/jemalloc.h>
#include <sys/mman.h>
#include <sys/resource.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <new>

// By default every block of 8 MiB or more is given back at once, and each copy of a large value
// then pays for fresh pages: enough, on a busy machine, to hold up heartbeats.
// A batch allocates hundreds of blocks and frees them together. The threads' caches are larger and
// trimmed less often than by default, so that the next batch finds them there.
const char* malloc_conf =
    "oversize_threshold:0,lg_tcache_nslots_mul:3,tcache_gc_incr_bytes:4194304";

namespace seshat {
namespace {

rlim_t mapped_bytes_max = RLIM_INFINITY;
extent_hooks_t* default_extent_hooks = nullptr;
extent_hooks_t extent_hooks;

void ChooseAllocatorOptions(int /*argc*/, char** /*argv*/, char** /*environment*/) {
  for (const auto resource : {RLIMIT_DATA, RLIMIT_AS}) {
    rlimit limit{};
    if (getrlimit(resource, &limit) != 0) continue;
    mapped_bytes_max = std::min(mapped_bytes_max, limit.rlim_cur);
  }
  if (mapped_bytes_max == RLIM_INFINITY) return;
  // A free extent serves only requests of at least a quarter of its size. Otherwise the blocks of a
  // cache are cut from every large buffer that is freed, and leave more holes than can be unmapped.
  malloc_conf =
      "oversize_threshold:0,narenas:1,retain:false,dss:disabled,lg_extent_max_active_fit:2";
}

// Constructors of shared libraries allocate, and only this section runs before them.
[[gnu::used, gnu::section(".preinit_array")]] auto* choose_options = ChooseAllocatorOptions;

// Runs inside the allocator, so it must not allocate. SIZE_MAX: unknown.
std::size_t CountMappings() {
  const int file = open("/proc/self/maps", O_RDONLY | O_CLOEXEC);
  if (file < 0) return SIZE_MAX;
  std::size_t lines = 0;
  std::array<char, 4096> text;
  for (ssize_t got = 0; (got = read(file, text.data(), text.size())) > 0;) {
    lines += static_cast<std::size_t>(std::count(text.begin(), text.begin() + got, '\n'));
  }
  close(file);
  return lines;
}

// Every large buffer gets fresh pages here. Faulting them in 4 KiB at a time takes ten times as
// long as with huge pages, and the copies of one large log entry would hold up heartbeats.
void* MapExtent(extent_hooks_t* /*hooks*/, void* wanted, std::size_t bytes, std::size_t alignment,
                bool* zero, bool* commit, unsigned arena) {
  constexpr std::size_t kHugeBytesMin = std::size_t{4} << 20;
  void* const address = default_extent_hooks->alloc(default_extent_hooks, wanted, bytes, alignment,
                                                    zero, commit, arena);
  if (address != nullptr && bytes >= kHugeBytesMin) madvise(address, bytes, MADV_HUGEPAGE);
  return address;
}

// jemalloc calls this with a lock held. Its own hook, once the table is replaced, initializes a
// thread that has only freed memory so far, which allocates and takes that lock again. False means
// success: adjacent mappings can always be merged.
bool MergeExtents(extent_hooks_t* /*hooks*/, void* /*first*/, std::size_t /*first_bytes*/,
                  void* /*second*/, std::size_t /*second_bytes*/, bool /*committed*/,
                  unsigned /*arena*/) {
  return false;
}

// Each hole splits a mapping, and a process may have 65,530 (vm.max_map_count). While there are
// many, small extents stay mapped for reuse. Returns true for those.
bool UnmapExtent(extent_hooks_t* /*hooks*/, void* address, std::size_t bytes, bool committed,
                 unsigned arena) {
  constexpr std::size_t kCallsPerCount = 16384;
  constexpr std::size_t kManyMappings = 61440 - kCallsPerCount;
  constexpr rlim_t kLargeHolesMax = 8192;
  static std::atomic<std::size_t> calls{0};
  static std::atomic<bool> has_many{false};
  if (++calls % kCallsPerCount == 0) has_many = CountMappings() > kManyMappings;
  if (has_many && bytes < mapped_bytes_max / kLargeHolesMax) return true;
  return default_extent_hooks->dalloc(default_extent_hooks, address, bytes, committed, arena);
}

// An allocation has failed. It is repeated if the arena had free pages to give back.
void PurgeOrThrow() {
  std::size_t epoch = 1;
  mallctl("epoch", nullptr, nullptr, &epoch, sizeof epoch);
  std::size_t pages = 0;
  std::size_t size = sizeof pages;
  mallctl("stats.arenas.0.pdirty", &pages, &size, nullptr, 0);
  if (pages == 0) throw std::bad_alloc();
  mallctl("arena.0.purge", nullptr, nullptr, nullptr, 0);
}

[[gnu::constructor]] void InstallAllocatorHooks() {
  if (mapped_bytes_max == RLIM_INFINITY) return;
  std::set_new_handler(PurgeOrThrow);
  constexpr char kName[] = "arena.0.extent_hooks";
  std::size_t size = sizeof(void*);
  if (mallctl(kName, static_cast<void*>(&default_extent_hooks), &size, nullptr, 0) != 0) return;
  extent_hooks = *default_extent_hooks;
  extent_hooks.alloc = MapExtent;
  extent_hooks.dalloc = UnmapExtent;
  extent_hooks.merge = MergeExtents;
  extent_hooks_t* hooks = &extent_hooks;
  mallctl(kName, nullptr, nullptr, static_cast<void*>(&hooks), size);
}

}  // namespace
}  // namespace seshat
