// Copies the data directory of a running engine, as a crash would leave it.
#pragma once

#include <gtest/gtest.h>

#include <cstdint>
#include <filesystem>
#include <map>

namespace seshat {

// Flushes and compactions add and delete files at any time, so a copy counts only if no file has
// appeared, grown or gone meanwhile.
inline void CopyCrashImage(const std::filesystem::path& from, const std::filesystem::path& to) {
  namespace fs = std::filesystem;
  const auto file_sizes = [&] {
    std::map<fs::path, std::uintmax_t> sizes;
    for (const fs::directory_entry& entry : fs::recursive_directory_iterator(from)) {
      if (entry.is_regular_file()) sizes[entry.path()] = entry.file_size();
    }
    return sizes;
  };
  constexpr int kAttemptsMax = 100;
  for (int attempt = 0; attempt < kAttemptsMax; ++attempt) {
    fs::remove_all(to);
    try {
      const auto before = file_sizes();
      fs::copy(from, to, fs::copy_options::recursive);
      if (file_sizes() == before) return;
    } catch (const fs::filesystem_error& error) {
      if (error.code() != std::errc::no_such_file_or_directory) throw;
    }
  }
  FAIL() << from << " does not stop changing";
}

}  // namespace seshat
