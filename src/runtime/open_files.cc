#include "seshat/runtime/open_files.h"

#include <sys/resource.h>

#include <algorithm>

#include "seshat/base/check.h"

namespace seshat {

std::size_t RaiseFileLimit(std::size_t files) {
  rlimit limit{};
  SESHAT_CHECK(getrlimit(RLIMIT_NOFILE, &limit) == 0);
  if (limit.rlim_cur >= files) return limit.rlim_cur;
  // Root may raise the hard limit too.
  const rlimit higher{files, std::max<rlim_t>(files, limit.rlim_max)};
  if (setrlimit(RLIMIT_NOFILE, &higher) == 0) return files;
  const rlimit highest{limit.rlim_max, limit.rlim_max};
  return setrlimit(RLIMIT_NOFILE, &highest) == 0 ? limit.rlim_max : limit.rlim_cur;
}

OpenFiles ShareOpenFiles(std::size_t allowed, std::size_t wanted) {
  if (allowed >= wanted + kTableFiles + kOtherFiles) {
    return {.clients_max = wanted, .tables_max = kTableFiles};
  }
  const std::size_t tables = std::min(kTableFiles, allowed / 4);
  const std::size_t others = std::min(kOtherFiles, allowed / 4);
  return {.clients_max = std::min(wanted, allowed - tables - others), .tables_max = tables};
}

}  // namespace seshat
