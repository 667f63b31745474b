// Tells from a source's INFO what --follow would stop at, or may have missed.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "import_run.h"
#include "source_primaries.h"

namespace seshat {

// Gives a notice for each such command. Pre: the source is a server. Throws ImportFailure.
void WarnOfUnfollowableCommands(ImportRun& run);

// Redis does not replicate each XDELEX that changes a stream. Throws ImportFailure.
bool HasRunXdelex(const std::vector<SourcePrimary>& primaries);

struct SourceKeyCount {
  std::int64_t all = 0;
  std::int64_t lasting = 0;  // at least so many have no TTL, nor a field with one
};

// By database, from INFO keyspace. Throws ImportFailure.
std::map<std::uint64_t, SourceKeyCount> CountSourceKeys(
    const std::vector<SourcePrimary>& primaries);

}  // namespace seshat
