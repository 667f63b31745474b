// RDB files. The result must not depend on the sizes in which the bytes arrive.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

#include "rdb_samples_test.h"
#include "seshat/base/check.h"
#include "seshat/rdb/rdb_reader.h"
#include "support/fuzz_seeds.h"

namespace seshat {
namespace {

std::string Outcome(ByteInput& input) {
  RdbTranscript transcript;
  const Status status = ReadRdb(input, 1 << 20, transcript);
  return status ? transcript.text : status.error().message();
}

void Fuzz(std::string_view bytes) {
  const std::string file = WithChecksum(std::string(bytes));
  ByteInput whole{std::string_view(file)};
  ByteInput in_steps(InSteps(file, 1 + file.size() % 7));
  SESHAT_CHECK(Outcome(whole) == Outcome(in_steps));
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  const auto unsealed = [](const std::string& file) { return file.substr(0, file.size() - 8); };
  seshat::WriteFuzzSeeds(*argc, *argv,
                         {unsealed(seshat::SampleOfRedis()), unsealed(seshat::SampleOfValkey())});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  seshat::Fuzz({reinterpret_cast<const char*>(data), size});
  return 0;
}
