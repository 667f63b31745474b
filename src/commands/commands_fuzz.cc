// Inline commands, one per line, on one shard. The rows must stay consistent, and every value must
// survive DUMP and RESTORE. The inputs of the golden files are the seeds.
#include <algorithm>
#include <array>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <filesystem>
#include <fstream>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/base/random.h"
#include "seshat/commands/command_table.h"
#include "seshat/resp/request_parser.h"
#include "support/commands/test_shard.h"
#include "support/fuzz_seeds.h"

extern "C" std::size_t LLVMFuzzerMutate(std::uint8_t* data, std::size_t size, std::size_t size_max);

namespace seshat {
namespace {

// A word that contains the mark is padded, so that short inputs make values of several pages.
constexpr std::string_view kPaddingMark = "{a*";
constexpr std::size_t kPaddingBytes = 3000;
constexpr std::uint64_t kBudgetBytes = 1 << 20;
constexpr std::string_view kExtremeWords =
    "0 1 -1 2147483647 -2147483648 4294967295 4294967296 281474976710655 9223372036854775 "
    "4611686018427387904 9223372036854775807 -9223372036854775807 -9223372036854775808 "
    "18446744073709551615 18446744073709551615-18446744073709551615 0-0 (0 (inf inf -inf nan -0.0 "
    "1.7e308 -1.7e308 5e-324 1e4932 180 -85.05112878 i64 u63 #144115188075855872 '' + - * $ {a*}";

// Each case follows the first and the previous one of its file, which usually create its keys.
std::vector<std::string> ReadSeeds() {
  std::vector<std::string> seeds;
  for (const auto& entry : std::filesystem::directory_iterator("src/commands/testdata")) {
    std::ifstream file(entry.path());
    std::vector<std::string> cases(1);
    for (std::string line; std::getline(file, line);) {
      if (line.empty()) {
        cases.back().clear();
      } else if (line == "----") {
        cases.emplace_back();
      } else if (!line.starts_with('#')) {
        cases.back() += line + '\n';
      }
    }
    for (std::size_t i = 0; i + 1 < cases.size(); ++i) {
      seeds.push_back((i > 0 ? cases[0] : "") + (i > 1 ? cases[i - 1] : "") + cases[i]);
    }
  }
  std::ranges::sort(seeds);
  return seeds;
}

const std::vector<std::string>& Seeds() {
  static const std::vector<std::string> seeds = ReadSeeds();
  return seeds;
}

std::string_view PickPart(std::string_view text, std::string_view separators, Random& random) {
  const std::size_t begin = text.find_last_of(separators, random.Below(text.size() + 1)) + 1;
  return text.substr(begin, text.find_first_of(separators, begin) - begin);
}

// Replaces, inserts or removes a word or a line. Most changes of bytes only give syntax errors.
std::string Mutate(std::string_view input, Random& random) {
  const bool is_line = random.Below(3) == 0;
  const std::string_view separators = is_line ? "\n" : " \n";
  const std::array<std::string_view, 5> sources = {"", input, Seeds()[random.Below(Seeds().size())],
                                                   kExtremeWords, kExtremeWords};
  std::string added(
      PickPart(sources[random.Below(is_line ? 3 : sources.size())], separators, random));
  const std::string_view old = PickPart(input, separators, random);
  if (random.Below(4) == 0) added = std::string(old) + separators[0] + added;
  return std::string(input).replace(static_cast<std::size_t>(old.data() - input.data()), old.size(),
                                    added);
}

void RunInline(TestShard& shard, std::string_view line) {
  static const CommandTable client_commands(DataCommands());
  std::vector<std::string_view> words;
  std::deque<std::string> unquoted;
  if (!SplitInlineArguments(line, words, unquoted) || words.empty()) return;
  if (words[0] == "@advance") shard.now.value += 10'000;
  if (words[0] == "@expire") shard.ExpireDue();
  const auto spec = client_commands.Resolve(words);
  if (!spec || Has((*spec)->flags, CommandFlag::kBetweenNodes)) return;
  KeysOf(**spec, words);
  std::vector<std::string> call(words.begin(), words.end());
  for (std::string& word : call) {
    if (word.contains(kPaddingMark)) word.append(kPaddingBytes, 'a');
  }
  // Reads too: in the log, the budget keeps them short.
  shard.Apply(EncodeClientCommand(0, std::vector<std::string_view>(call.begin(), call.end())));
}

void Fuzz(const std::string& input) {
  TestShard shard;
  shard.command_bytes_max = kBudgetBytes;
  std::istringstream lines(input);
  for (std::string line; std::getline(lines, line);) RunInline(shard, line);
  SESHAT_CHECK_MSG(shard.Inconsistency().empty(), shard.Inconsistency());

  TestShard copy;
  const Reply keys = shard.RunLine("KEYS *");
  for (const Reply& key : keys.items) {
    const Reply dump =
        shard.Apply(EncodeClientCommand(0, std::array<std::string_view, 2>{"DUMP", key.text}));
    if (dump.IsError()) continue;  // over the budget
    const Reply restored = copy.Run({"RESTORE", key.text, "0", dump.text});
    SESHAT_CHECK_MSG(restored == Reply::Ok(), key.text + ": " + restored.text);
  }
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  seshat::WriteFuzzSeeds(*argc, *argv, seshat::Seeds());
  return 0;
}

extern "C" std::size_t LLVMFuzzerCustomMutator(std::uint8_t* data, std::size_t size,
                                               std::size_t size_max, unsigned seed) {
  seshat::Random random(seed);
  if (random.Below(8) == 0) return LLVMFuzzerMutate(data, size, size_max);
  char* const text = reinterpret_cast<char*>(data);
  return seshat::Mutate({text, size}, random).copy(text, size_max);
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  seshat::Fuzz({data, data + size});
  return 0;
}
