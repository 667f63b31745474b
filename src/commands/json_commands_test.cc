// The limits, numbers, regular expressions and pages of JSON. Replies are in testdata/json.txt.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <bit>
#include <cmath>
#include <cstdlib>
#include <regex>
#include <string>
#include <vector>

#include "seshat/base/number_text.h"
#include "seshat/base/random.h"
#include "seshat/types/json_parser.h"
#include "seshat/types/json_path.h"
#include "seshat/types/redis_dump.h"
#include "test_shard.h"

namespace seshat {
namespace {

using testing::HasSubstr;

class JsonCommandsTest : public testing::Test {
 protected:
  static std::string Times(int count, std::string_view text) {
    std::string all;
    while (count-- > 0) all += text;
    return all;
  }
  static std::string Nested(int depth) { return Times(depth, "[") + Times(depth, "]"); }
  static std::string Quoted(std::size_t size) { return '"' + std::string(size, 'a') + '"'; }

  std::string Put(const std::string& path, const std::string& json) {
    return shard_.Run({"JSON.SET", "k", path, json}).text;
  }
  std::string Get(const std::string& path = ".") {
    return shard_.Run({"JSON.GET", "k", path}).text;
  }

  std::string Pattern(int depth) {
    constexpr const char* kAtoms[] = {"a", "b", ".", "[^a]", "[a-c]", "\\d", "\\W", "[\\s1]"};
    constexpr const char* kRepetitions[] = {"", "", "", "*", "+", "?", "{2}", "{1,2}", "{2,}"};
    std::string pattern;
    for (std::uint64_t count = 1 + random_.Below(3); count > 0; --count) {
      const bool is_group = depth > 0 && random_.Chance(1, 3);
      pattern += is_group ? "(" + Pattern(depth - 1) + ")" : kAtoms[random_.Below(8)];
      pattern += kRepetitions[random_.Below(9)];
      if (count > 1 && random_.Chance(1, 4)) pattern += '|';
    }
    return pattern;
  }

  TestShard shard_;
  Random random_{1};
};

TEST_F(JsonCommandsTest, NoCommandNestsDeeperThan128) {
  const std::string innermost = "$" + Times(127, "[0]");
  EXPECT_EQ(Put("$", Nested(129)), "ERR recursion limit exceeded at line 1 column 129");
  ASSERT_EQ(Put("$", Nested(128)), "OK");

  for (const char* command : {"JSON.SET", "JSON.MSET", "JSON.MERGE"}) {
    EXPECT_THAT(shard_.Run({command, "k", innermost, R"({"a":{}})"}).text, HasSubstr("recursion"));
  }
  EXPECT_THAT(shard_.Run({"JSON.ARRAPPEND", "k", "$..*", "[]"}).text, HasSubstr("recursion"));
  EXPECT_EQ(Get(), Nested(128));
  EXPECT_EQ(Put(innermost, "{}"), "OK");
  EXPECT_THAT(Put(innermost + ".a", "[]"), HasSubstr("recursion"));
  EXPECT_EQ(Put(innermost + ".a", "1"), "OK");
  EXPECT_THAT(Get("$" + Times(10'000, "[?@")), HasSubstr("nested too deeply"));
  EXPECT_THAT(Get("$[?@=~'" + Times(1000, "(") + "']"), HasSubstr("nested too deeply"));
}

TEST_F(JsonCommandsTest, CostlyPathsStopAtTheirLimitWhateverTheBudget) {
  CommandBudget unlimited;
  for (const std::string& path :
       {"$" + Times(9, "..*"), "$" + Times(40, "[0,0]"), "$" + Times(9, "..[?$") + Times(9, "]"),
        std::string("$[?@=~'(a?){999}b']"),
        std::string("$[?@=~'((){9999}){9}" + Times(99, "(){9999}") + "']")}) {
    JsonWork work(unlimited, 1'000'000);
    const EncodedJson json = EncodeJsonText("[" + Nested(100) + "," + Quoted(9999) + "]", work);

    EXPECT_THROW(SelectJson(json.value(), ParseJsonPath(path, work).selectors, work), CommandError)
        << path;
  }
  EXPECT_EQ(unlimited.bytes(), 0U);
}

TEST_F(JsonCommandsTest, RepliesAndUpdatesThatMultiplyStopAtTheBudget) {
  shard_.command_bytes_max = 1 << 20;
  const std::string document = "[" + Times(2000, "[],") + Quoted(20'000) + "]";
  const std::string large = Quoted(100'000);
  ASSERT_EQ(Put("$", document), "OK");

  for (const std::vector<std::string>& call :
       std::vector<std::vector<std::string>>{{"JSON.GET", "k", "INDENT", large},
                                             {"JSON.GET", "k", "$[" + Times(200, "-1,") + "0]"},
                                             {"JSON.RESP", "k", "$[" + Times(200, "-1,") + "0]"},
                                             {"JSON.SET", "k", "$.*", large},
                                             {"JSON.MSET", "k", "$[0]", "1", "k", "$.*", large},
                                             {"JSON.ARRAPPEND", "k", "$.*", large}}) {
    EXPECT_THAT(shard_.Run(call).text.substr(0, 200), HasSubstr("command_bytes_max")) << call[0];
  }
  EXPECT_THAT(shard_.Run({"JSON.DEL", "k", "$[?$[?$[?@==1]]]"}).text, HasSubstr("too many steps"));
  EXPECT_EQ(Get(), document);
}

TEST_F(JsonCommandsTest, ADocumentDoesNotGrowBeyondItsLimit) {
  Put("$", "[" + Times(100'000, "0,") + "0]");

  EXPECT_EQ(Put("$.*", Quoted(100'000)), "ERR JSON document exceeds the limit of 67108864 bytes");
  EXPECT_EQ(Get("[0]"), "0");
}

TEST_F(JsonCommandsTest, AShrinkingDocumentFreesItsPagesAndNotThoseOfItsCopy) {
  const auto rows = [&] { return shard_.store().Contents(kTestGroup).size(); };
  const std::string document = "[1," + Quoted(100'000) + ",2]";
  Put("$", document);
  shard_.RunLine("COPY k copy");
  const std::size_t before = rows();
  EXPECT_GT(shard_.RunLine("MEMORY USAGE k").integer, 100'000);

  shard_.RunLine("JSON.DEL k $[1]");

  EXPECT_EQ(Get(), "[1,2]");
  EXPECT_EQ(rows(), before - 6);
  EXPECT_EQ(shard_.RunLine("JSON.GET copy").text, document);
  EXPECT_EQ(shard_.Inconsistency(), "");
}

TEST_F(JsonCommandsTest, RestoreNeedsLevel4AndValidTextOfAnySize) {
  const auto payload = [](const std::string& text) {
    std::string dump = BeginDump(ValueType::kJson, 0);
    AppendDumpedText(text, dump);
    SealDump(dump += kDumpedModuleEnd);
    return dump;
  };
  const auto restore = [&](const std::string& text) {
    return shard_.Run({"RESTORE", "k", "0", payload(text), "REPLACE"}).text;
  };
  shard_.limits.value_bytes_max = 1000;
  shard_.level = kFeatureLevelBounded;
  EXPECT_THAT(restore("1"), HasSubstr("ReJSON-RL, which is not supported"));

  shard_.level = kFeatureLevelResilient;
  EXPECT_EQ(restore(Quoted(50'000)), "OK");
  EXPECT_EQ(restore("[1,]"), "ERR expected value at line 1 column 4");
  EXPECT_EQ(shard_.RunLine("DUMP k").text, payload(Quoted(50'000)));
}

TEST_F(JsonCommandsTest, DoublesKeepEveryBit) {
  for (int i = 0; i < 1000; ++i) {
    const auto number = std::bit_cast<double>(random_.Next());
    if (!std::isfinite(number)) continue;
    Put("$", FormatDouble(number));

    ASSERT_EQ(ParseDouble(Get()), number);
  }
}

TEST_F(JsonCommandsTest, PowersAreCloseToThoseOfTheCLibrary) {
  for (int i = 0; i < 300; ++i) {
    const double base = static_cast<double>(1 + 2 * random_.Below(9999)) / 256;
    const double exponent = static_cast<double>(random_.Below(800)) / 4 - 100;
    Put("$", FormatDouble(base));

    shard_.Run({"JSON.NUMPOWBY", "k", "$", FormatDouble(exponent)});

    ASSERT_DOUBLE_EQ(ParseDouble(Get()).value(), std::pow(base, exponent));
  }
}

TEST_F(JsonCommandsTest, ArithmeticLosesNoDigits) {
  Put("$", "[9223372036854775808,10.0]");

  shard_.Run({"JSON.NUMPOWBY", "k", "$[1]", "23"});
  shard_.Run({"JSON.NUMINCRBY", "k", "$[0]", "1"});
  EXPECT_EQ(shard_.Run({"JSON.NUMMULTBY", "k", "$[0]", "2"}).text, "ERR numeric overflow");
  EXPECT_EQ(Get(), "[9223372036854775809,1e23]");
  shard_.Run({"JSON.NUMINCRBY", "k", "$[0]", "-2"});
  EXPECT_EQ(Get(), "[9223372036854775807,1e23]");
}

TEST_F(JsonCommandsTest, AnMSetThatCannotSetEveryPathSetsNone) {
  Put("$", R"({"x":1})");

  EXPECT_THAT(shard_.Run({"JSON.MSET", "k", "$.x", "2", "k", "$.no.such", "2"}).text,
              HasSubstr("'$.no.such' does not exist"));
  EXPECT_EQ(Get(), R"({"x":1})");
}

TEST_F(JsonCommandsTest, EntriesOfLevel4KeepTheirResults) {
  shard_.level = kFeatureLevelResilient;
  Put("$", R"({"x":10.0})");

  EXPECT_EQ(
      shard_.Run({"JSON.MSET", "k", "$.y", "9223372036854775808", "k", "$.no.such", "2"}).text,
      "OK");
  shard_.Run({"JSON.NUMPOWBY", "k", "$.x", "23"});
  shard_.Run({"JSON.NUMINCRBY", "k", "$.y", "1"});
  EXPECT_EQ(Get(), R"({"x":1.0000000000000001e23,"y":9.223372036854776e18})");
}

TEST_F(JsonCommandsTest, RegularExpressionsAgreeWithTheStandardLibrary) {
  for (int i = 0; i < 1000; ++i) {
    const std::string pattern = (i % 2 == 0 ? "^" : "") + Pattern(1) + (i % 3 == 0 ? "$" : "");
    std::string text(random_.Below(6), ' ');
    for (char& letter : text) letter = "aab1 "[random_.Below(5)];
    const std::string array = "[\"" + text + "\"]";
    Put("$", array);

    ASSERT_EQ(Get("$[?@=~'" + pattern + "']"),
              std::regex_search(text, std::regex(pattern)) ? array : "[]")
        << pattern;
  }
}

}  // namespace
}  // namespace seshat
