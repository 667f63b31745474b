// RocksDB's files as the checks before it opens need them: finding them by name, and cutting off
// what a power failure tore and nobody had synced.
#pragma once

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/storage/storage_options.h"

namespace seshat {

struct NumberedFile {
  std::uint64_t number = 0;
  std::filesystem::path path;
};

// The files <number><extension> of the folder, ascending. Errors: kIo.
Result<std::vector<NumberedFile>> ListNumberedFiles(const std::filesystem::path& rocksdb_dir,
                                                    std::string_view extension);

// Of a file MANIFEST-<number>; empty for any other name.
std::optional<std::uint64_t> ManifestNumber(const std::filesystem::path& path);

// The key of this database's marks (wal_record.h). Errors: kCorruption when IDENTITY is missing;
// kIo.
Result<std::uint64_t> ReadMarkKey(const std::filesystem::path& rocksdb_dir);

// The first of `files` ends at `offset` from now on, the others are removed, the last one first.
// Copies of all of them go to a folder in `torn_dir`, which keeps the newest two. `damage`: what
// was found, for people.
// Errors:     kIo.
// Durability: synced at return. A crash in between leaves a tail that may be cut again.
Result<TornTail> CutOffTornTail(const std::vector<std::filesystem::path>& files,
                                std::uint64_t offset, std::string damage,
                                const std::filesystem::path& torn_dir);

// What CutOffTornTail would cut off and say; `kept_aside` stays empty. Changes nothing. Errors:
// kIo.
Result<TornTail> DescribeTornTail(const std::vector<std::filesystem::path>& files,
                                  std::uint64_t offset, std::string damage);

}  // namespace seshat
