// Payloads of RESTORE and FUNCTION RESTORE. The input gets a valid checksum. What is accepted must
// survive DUMP and RESTORE unchanged, and leave consistent rows when commands change it.
#include <cstddef>
#include <cstdint>
#include <fstream>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/script_round.h"
#include "seshat/base/check.h"
#include "seshat/types/redis_dump.h"
#include "support/commands/test_shard.h"
#include "support/fuzz_seeds.h"

namespace seshat {
namespace {

constexpr std::size_t kTrailerBytes = 10;  // version and checksum

// The golden file has a payload in every encoding of Redis.
std::vector<std::string> Seeds() {
  std::vector<std::string> seeds;
  std::ifstream golden("src/commands/testdata/dumps.txt");
  for (std::string line; std::getline(golden, line);) {
    if (line.starts_with("RESTORE ")) seeds.push_back(SplitLine(line).at(3));
  }
  if (!seeds.empty()) seeds.push_back(DumpTexts({"#!lua name=a", "#!lua name=b"}));
  for (std::string& seed : seeds) seed = seed.substr(0, seed.size() - kTrailerBytes);
  return seeds;
}

void UseStream(TestShard& shard) {
  for (const Reply& group : shard.RunLine("XINFO GROUPS k").items) {
    const std::string& name = group.items.at(1).text;
    shard.Run({"XPENDING", "k", name, "-", "+", "9"});
    shard.Run({"XAUTOCLAIM", "k", name, "c", "0", "0"});
    shard.Run({"XREADGROUP", "GROUP", name, "c", "STREAMS", "k", "0"});
    shard.Run({"XREADGROUP", "GROUP", name, "c", "STREAMS", "k", ">"});
  }
  shard.RunLine("XADD k MAXLEN 1 * f v");
  shard.RunLine("XINFO STREAM k FULL");
}

void Fuzz(std::string_view input) {
  std::string payload(input);
  SealDump(payload);
  if (const auto texts = ReadDumpedTexts(payload)) {
    SESHAT_CHECK(ReadDumpedTexts(DumpTexts(*texts)).value() == *texts);
  }
  TestShard shard;
  if (shard.Run({"RESTORE", "k", "0", payload}).IsError()) {
    SESHAT_CHECK(shard.applied().KeyCount() == 0);
    return;
  }
  if (shard.applied().KeyCount() == 0) {
    // Only a hash whose fields have all expired leaves no key.
    TestShard earlier;
    earlier.now = {};
    SESHAT_CHECK(earlier.Run({"RESTORE", "k", "0", payload}) == Reply::Ok());
    SESHAT_CHECK(earlier.RunLine("TYPE k").text == "hash");
    return;
  }
  const Reply dump = shard.RunLine("DUMP k");
  SESHAT_CHECK(shard.Run({"RESTORE", "copy", "0", dump.text}) == Reply::Ok());
  SESHAT_CHECK(shard.RunLine("DUMP copy") == dump);
  UseStream(shard);
  for (const char* line : {"PFADD k a", "LPOP k", "SPOP k", "ZPOPMIN k", "HSET k f v"})
    shard.RunLine(line);
  SESHAT_CHECK_MSG(shard.Inconsistency().empty(), shard.Inconsistency());
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  seshat::WriteFuzzSeeds(*argc, *argv, seshat::Seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  seshat::Fuzz({reinterpret_cast<const char*>(data), size});
  return 0;
}
