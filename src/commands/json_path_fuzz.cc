// A JSON path, and after a line break optionally a document. A command that fails must change
// nothing, and every document must read back from its own text.
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/check.h"
#include "support/commands/test_shard.h"
#include "support/fuzz_seeds.h"

namespace seshat {
namespace {

constexpr char kDocument[] = R"({"a":[1,2.5,"aé",null,[true],{"a":{}}],"b":{"a":"^a+","c":-7}})";
// Beyond it, the checks themselves could exceed the budget.
constexpr std::int64_t kCheckedBytesMax = 16 << 10;

void Fuzz(std::string_view input) {
  const std::string path(input.substr(0, input.find('\n')));
  const std::string document(path.size() < input.size() ? input.substr(path.size()) : kDocument);
  TestShard shard;
  shard.command_bytes_max = 1 << 20;
  if (shard.Run({"JSON.SET", "k", "$", document}).IsError()) return;
  if (shard.Run({"JSON.GET", "k", path}).text.starts_with("ERR invalid path")) return;
  Reply before = shard.RunLine("JSON.GET k");
  for (const char* line : {"JSON.NUMMULTBY 3", "JSON.ARRINSERT -1 [0]", "JSON.ARRPOP",
                           R"(JSON.MERGE {"a":null,"d":[1]})", "JSON.CLEAR", "JSON.DEL"}) {
    std::vector<std::string> call = SplitLine(line);
    call.insert(call.begin() + 1, {"k", path});
    const bool has_failed = shard.Run(call).IsError();
    const Reply after = shard.RunLine("JSON.GET k");
    SESHAT_CHECK(!has_failed || after == before);
    if (after.IsNull() || shard.RunLine("JSON.DEBUG MEMORY k").integer > kCheckedBytesMax) break;
    SESHAT_CHECK(shard.Run({"JSON.SET", "copy", "$", after.text}) == Reply::Ok());
    SESHAT_CHECK(shard.RunLine("JSON.GET copy") == after);
    before = after;
  }
  SESHAT_CHECK_MSG(shard.Inconsistency().empty(), shard.Inconsistency());
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  seshat::WriteFuzzSeeds(
      *argc, *argv,
      {"b.a", "$..*", "$.a[-1,0:4:2,::-1]", R"($["a",'\u0062'].*)", "$..[?@=~$.b.a]",
       "$..[?(@.c<=-1.5e0 && !(@.a==null) || @[?@!=true])]",
       R"($..[?@=~'(?i)^(a|[^\d[:upper:]x-z]){1,3}.*?\\b$'])",
       "$..a\n{\"a\":1e308,\"b\":\"\\ud83d\\ude00\",\"a\":[18446744073709551615]}"});
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  seshat::Fuzz({reinterpret_cast<const char*>(data), size});
  return 0;
}
