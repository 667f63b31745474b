#include "runtime/open_files.h"

#include <algorithm>

namespace seshat {

OpenFiles ShareOpenFiles(std::size_t allowed, std::size_t wanted) {
  if (allowed >= wanted + kTableFiles + kOtherFiles) {
    return {.clients_max = wanted, .tables_max = kTableFiles};
  }
  const std::size_t tables = std::min(kTableFiles, allowed / 4);
  const std::size_t others = std::min(kOtherFiles, allowed / 4);
  return {.clients_max = std::min(wanted, allowed - tables - others), .tables_max = tables};
}

}  // namespace seshat
