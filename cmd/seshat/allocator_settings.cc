// Configures jemalloc, before main.
//
// RLIMIT_DATA and RLIMIT_AS count mapped pages, used or not. By default jemalloc never unmaps, and
// each arena keeps its own peak, so a node would reach such a limit with a third of it in use.
// Under these limits there is one arena, and it unmaps large free extents.
#include <jemalloc/jemalloc.h>
#include <sys/resource.h>

#include <algorithm>
#include <cstddef>
#include <new>

// By default every block of 8 MiB or more is given back at once, and each copy of a large value
// then pays for fresh pages: enough, on a busy machine, to hold up heartbeats.
const char* malloc_conf = "oversize_threshold:0";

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
  malloc_conf = "oversize_threshold:0,narenas:1,retain:false";
}

// Constructors of shared libraries allocate, and only this section runs before them.
[[gnu::used, gnu::section(".preinit_array")]] auto* choose_options = ChooseAllocatorOptions;

// Each hole splits a mapping, and a process may have 65,530 (vm.max_map_count). True: not unmapped.
bool UnmapIfLarge(extent_hooks_t* /*hooks*/, void* address, std::size_t bytes, bool committed,
                  unsigned arena) {
  constexpr rlim_t kHolesMax = 16384;
  return bytes < mapped_bytes_max / kHolesMax ||
         default_extent_hooks->dalloc(default_extent_hooks, address, bytes, committed, arena);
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
  extent_hooks.dalloc = UnmapIfLarge;
  extent_hooks_t* hooks = &extent_hooks;
  mallctl(kName, nullptr, nullptr, static_cast<void*>(&hooks), size);
}

}  // namespace
}  // namespace seshat
