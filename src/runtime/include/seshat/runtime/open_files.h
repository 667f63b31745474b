// How the files that this process may have open are shared out: what clients took, the storage
// could not open, and a table that cannot be opened ends the node.
#pragma once

#include <cstddef>

namespace seshat {

struct OpenFiles {
  std::size_t clients_max = 0;  // connections
  std::size_t tables_max = 0;   // of the database

  bool operator==(const OpenFiles&) const = default;
};

// What a node needs besides its clients.
inline constexpr std::size_t kTableFiles = 4096;
inline constexpr std::size_t kOtherFiles = 1024;  // logs, snapshots, links to peers, admin

// Raises RLIMIT_NOFILE to `files`, or as far as the system allows; never lowers it. Returns what it
// is then.
std::size_t RaiseFileLimit(std::size_t files);

// Of `allowed` files in all. Fewer clients than are `wanted` where more do not fit.
OpenFiles ShareOpenFiles(std::size_t allowed, std::size_t wanted);

}  // namespace seshat
