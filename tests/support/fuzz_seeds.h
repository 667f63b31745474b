// Valid inputs for a libFuzzer target to start from. They are generated, so they follow the
// formats.
#pragma once

#include <cstddef>
#include <filesystem>
#include <fstream>
#include <string>
#include <vector>

#include "seshat/base/check.h"

namespace seshat {

// For LLVMFuzzerInitialize: writes `seeds` to the corpus, if the last argument is a directory.
inline void WriteFuzzSeeds(int argc, char** argv, const std::vector<std::string>& seeds) {
  SESHAT_CHECK_MSG(!seeds.empty(), "no seed inputs; run the fuzzer in the root of the repository");
  const std::filesystem::path corpus = argv[argc - 1];
  if (!std::filesystem::is_directory(corpus)) return;
  for (std::size_t i = 0; i < seeds.size(); ++i) {
    std::ofstream file(corpus / ("seed-" + std::to_string(i)), std::ios::binary);
    file << seeds[i] << std::flush;
    SESHAT_CHECK(file.good());
  }
}

}  // namespace seshat
