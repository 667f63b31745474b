// cjson, cmsgpack and struct. The first byte of the input picks one. It may refuse the rest, but it
// must be able to read what it writes.
#include <array>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/scripting/script_engine.h"
#include "support/fuzz_seeds.h"
#include "support/scripting/test_script_host.h"

namespace seshat {
namespace {

constexpr std::array<std::string_view, 3> kScripts = {
    R"(cjson.encode_invalid_numbers(true)
       cjson.decode_invalid_numbers(#ARGV[1] % 2 == 0)
       local ok, value = pcall(cjson.decode, ARGV[1])
       if not ok then return end
       cjson.decode_invalid_numbers(true)
       local again = cjson.decode(cjson.encode(value))
       assert(type(again) == type(value) and (type(value) ~= 'string' or again == value)))",
    R"(pcall(cmsgpack.unpack_limit, ARGV[1], 2, ARGV[1]:byte(-1))
       local ok, value = pcall(cmsgpack.unpack, ARGV[1])
       if not ok then return end
       pcall(cjson.encode, value)
       -- A key that is nested too deeply is packed as nil.
       local ok, again = pcall(cmsgpack.unpack, cmsgpack.pack(value))
       assert(ok or again:find('index is nil'))
       assert(type(value) == 'table' or value ~= value or again == value))",
    R"(local format, data = ARGV[1]:match('^([^|]*)|?(.*)')
       pcall(struct.unpack, format, data, data:byte(-1))
       local values = {pcall(struct.unpack, format, data)}
       local ok, packed = pcall(function() return struct.pack(format, unpack(values, 2)) end)
       local is_fixed, size = pcall(struct.size, format)
       assert(not (ok and is_fixed) or #packed == size))"};

std::vector<std::string> Seeds() {
  return {R"(0{"a": [1, -2.5e3, null, true, false, {}], "\u00e9\n": "\ud83d\ude00"})",
          "0[0x10, +1, -inf, nan]",
          "1\x82\xa1x\x93\x01\xff\xc3\xa1y\xcb?\xf0zzzzzz",
          "1\x96\xccz\xd1zz\xcezzzz\xcfzzzzzzzz\xcazzzz\xd9\x01z",
          "2<bBhHlLiITfdx|" + std::string(64, 'z'),
          "2>!4i3dc2|" + std::string(16, 'z'),
          std::string("2Bc0s|\x02zzz") + '\0'};
}

void Fuzz(std::string_view input) {
  if (input.empty()) return;
  static ScriptEngine engine;
  TestScriptHost host;
  const std::string_view script = kScripts[static_cast<unsigned char>(input[0]) % kScripts.size()];
  const std::array arguments = {input.substr(1)};
  const Reply reply = engine.Run(ReadScript(script).value(), {.arguments = arguments}, host);
  SESHAT_CHECK_MSG(reply.IsNull(), reply.text);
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
