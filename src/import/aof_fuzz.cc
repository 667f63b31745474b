// AOF manifests, and commands from the reader through the replay. What that gives the target must
// be whole commands again.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "command_replay.h"
#include "seshat/base/check.h"
#include "seshat/rdb/aof_reader.h"
#include "seshat/rdb/crc64.h"
#include "support/fuzz_seeds.h"

namespace seshat {
namespace {

std::vector<std::string> Seeds() {
  std::vector<std::string> seeds = {"file a.rdb seq 1 type b\nfile \"b\\x20\" seq 1 type i\n"};
  for (const CommandWords& words :
       std::vector<CommandWords>{{"SELECT", "1"},
                                 {"SET", "k", "v", "IFEQ", "w", "EX", "5"},
                                 {"MSETEX", "1", "k", "v", "PXAT", "5"},
                                 {"HSETEX", "k", "FIELDS", "1", "f", "v", "PX", "5"},
                                 {"HEXPIRE", "k", "5", "FIELDS", "1", "f", "GT"},
                                 {"XADD", "k", "MAXLEN", "=", "5", "LIMIT", "9", "1-1", "f", "v"},
                                 {"ZUNIONSTORE", "k", "1", "a", "AGGREGATE", "COUNT"},
                                 {"RESTORE", "k", "5", "\4\1\1f\1v", "ABSTTL"}}) {
    CommandList commands;
    commands.Add(words);
    seeds.push_back("#TS:1\r\n" + commands.bytes());
  }
  return seeds;
}

void Seal(std::string& payload) {
  payload += std::string("\16\0", 2);
  const std::uint64_t checksum = Crc64(0, payload);
  for (int shift = 0; shift < 64; shift += 8) payload += static_cast<char>(checksum >> shift);
}

void Fuzz(std::string_view bytes) {
  for (const std::string& name : ParseAofManifest(bytes).value_or(std::vector<std::string>())) {
    SESHAT_CHECK(!name.empty() && !name.contains('/'));
  }
  const auto ignore = [](const std::string&) {};
  const ImportOutput output{ignore, ignore, ignore};
  ImportReport report(output);
  BatchBuilder out([](const ImportBatch& batch) {
    for (std::size_t i = 0; i < batch.commands.size(); ++i) batch.commands.Describe(i);
  });
  CommandReplay replay({.target = {.value_bytes_max = 32}, .refuse = ignore}, StreamRole::kWhole,
                       out, report);
  const ImportFilter filter{.selection = {.excludes = {"a*"}, .skips_unsupported = true}};
  CommandReplay filtered({.filter = filter, .refuse = ignore}, StreamRole::kWhole, out, report);
  ByteInput input(bytes);
  for (CommandWords words; ReadAofCommand(input, words).value_or(false);) {
    if (words[0] == "RESTORE" && words.size() > 3) Seal(words[3]);
    replay.Replay(words);
    filtered.Replay(words);
  }
  out.Flush();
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
