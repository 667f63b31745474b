// What today's servers write is tested in tests/process/test_import.py.
#include "seshat/rdb/rdb_reader.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "rdb_samples_test.h"
#include "seshat/rdb/aof_reader.h"

namespace seshat {
namespace {

using namespace std::string_literals;
using testing::ElementsAre;
using testing::StartsWith;

// The transcript, or the error.
std::string Transcribe(std::string_view file, std::size_t step = 1 << 20) {
  ByteInput input(InSteps(file, step));
  RdbTranscript transcript;
  const Status status = ReadRdb(input, 100, transcript);
  return status ? transcript.text : status.error().message();
}

TEST(RdbReaderTest, ReadsEveryLayoutInStepsOfAnySize) {
  for (const std::size_t step : {1, 7, 4096}) {
    EXPECT_EQ(Transcribe(SampleOfRedis(), step),
              "library code\n"
              "(the global data of the module type ReJSON-RL)\n"
              "3/seconds@2000:-2000\n"
              "3/lzf@100:aaaaaaaaaaaa\n"
              "3/list@0: a -1\n"
              "3/ziplist@0: a 1\n"
              "3/intset@0: -2 1\n"
              "3/zset@0: a=1.5 b=-inf\n"
              "3/zipmap@0: f=vw@0 g=x@0\n"
              "3/early@0: f=v@9\n"
              "3/ttls@0: f=v@105 g=w@0\n"
              "3/packed@0: f=v@9\n"
              "3/old@0: 5-0=f,v group g read 1\n"
              "3/new@0: 5-0=f,v(the recent ids of XADD IDMP)\n group g read 1 5>''\n"
              "3/array@0: [the type array]\n"
              "3/json@0: [version 2 of the module type ReJSON-RL]\n"
              "3/text@0:[1]\n"
              "3/cbor@0:{\"a\":[1.5,[1,-1]]}\n");
    EXPECT_EQ(Transcribe(SampleOfValkey(), step), "0/h@0: f=v@100 g=w@0\n");
  }
}

TEST(RdbReaderTest, EveryPrefixOfAFileIsTruncated) {
  const std::string file = SampleOfRedis();
  for (std::size_t size = 0; size < file.size(); ++size) {
    EXPECT_THAT(Transcribe(file.substr(0, size)),
                StartsWith("truncated at byte " + std::to_string(size)));
  }
}

TEST(RdbReaderTest, AChecksumIsComparedUnlessItIsAbsentOrZero) {
  EXPECT_EQ(Crc64(0, "123456789"), 0xe9c6d914c4b8d9caU);
  EXPECT_EQ(Transcribe("REDIS0004\0\1k\1v\377"s), "0/k@0:v\n");
  EXPECT_EQ(Transcribe("REDIS0005\0\1k\1v\377\0\0\0\0\0\0\0\0"s), "0/k@0:v\n");
  EXPECT_EQ(Transcribe("REDIS0005\0\1k\1v\377\1\0\0\0\0\0\0\0"s), "wrong checksum at byte 23");
}

TEST(RdbReaderTest, TheChecksumCoversTheFileInStepsOfAnySize) {
  std::string file = "REDIS0005\0\3key\5value\377"s;
  const std::uint64_t checksum = Crc64(0, file);
  file.append(reinterpret_cast<const char*>(&checksum), sizeof checksum);
  std::string changed = file;
  changed[12] = 'E';

  for (std::size_t step = 1; step <= file.size(); ++step) {
    EXPECT_EQ(Transcribe(file, step), "0/key@0:value\n");
    EXPECT_THAT(Transcribe(changed, step), StartsWith("wrong checksum"));
  }
}

TEST(RdbReaderTest, AnErrorNamesTheKeyAsText) {
  EXPECT_EQ(Transcribe("REDIS0004\100\2\33\""), R"(unknown type 64 at byte 13, in key "\x1b\x22")");
  EXPECT_THAT(Transcribe("REDIS0004\1\1k\1\100\145"), StartsWith("an element of 101 bytes"));
  EXPECT_THAT(Transcribe("VALKEY080\30\1k"), StartsWith("unknown type 24"));
}

TEST(RdbReaderTest, ALargeCompressedStringComesInPieces) {
  struct Pieces final : RdbVisitor {
    void OnStringPiece(std::string_view piece) override {
      EXPECT_LT(piece.size(), 1U << 20);
      text += piece;
    }
    std::string text;
  } pieces;
  // Three letters, then 10,000 references to the 264 bytes that begin three before.
  std::string file = "REDIS0004\0\1k\303\200\0\0\165\064\200\0\050\110\203\2abc"s;
  std::string expected = "abc";
  for (int i = 0; i < 10'000; ++i) file += "\340\377\2";
  for (int i = 0; i < 880'000; ++i) expected += "abc";
  file += '\377';
  ByteInput input{std::string_view(file)};

  ASSERT_TRUE(ReadRdb(input, 100, pieces));
  EXPECT_TRUE(pieces.text == expected);
}

TEST(AofReaderTest, ReadsCommandsAndNothingBeyond) {
  const std::string_view text = "#TS:1\r\n*2\r\n$3\r\nDEL\r\n$2\r\n\r\n\r\n\n*1\r\n$0\r\n\r\n";
  ByteInput input(InSteps(text, 3));
  std::vector<std::string> words;

  EXPECT_EQ(ReadAofCommand(input, words), true);
  EXPECT_THAT(words, ElementsAre("DEL", "\r\n"));
  EXPECT_EQ(input.position(), 28U);
  EXPECT_EQ(ReadAofCommand(input, words), true);
  EXPECT_THAT(words, ElementsAre(""));
  EXPECT_EQ(ReadAofCommand(input, words), false);
}

TEST(AofReaderTest, RefusesWhatIsNoWholeCommand) {
  for (const std::string_view text : {"PING\r\n", "*0\r\n", "*1\r\n$-1\r\n", "*1\r\n$1\r\nab\r\n",
                                      "*1\r", "*9999999999\r\n", "*1\r\n$9999999999\r\n"}) {
    ByteInput input(text);
    std::vector<std::string> words;
    EXPECT_FALSE(ReadAofCommand(input, words).has_value()) << text;
  }
}

TEST(AofReaderTest, AManifestListsTheBaseFirstAndNoHistory) {
  EXPECT_THAT(ParseAofManifest("# a comment\nfile old seq 1 type h\nfile \"a b\" seq 2 type i\n"
                               "type b file base seq 2\nfile c seq 3 type i startoffset 9\n")
                  .value(),
              ElementsAre("base", "a b", "c"));
  for (const std::string_view text : {"", "file a type i", "file ../a type i\n", "file a type x\n",
                                      "file a type b\nfile b type b\n", "file\n"}) {
    EXPECT_FALSE(ParseAofManifest(text).has_value()) << text;
  }
}

}  // namespace
}  // namespace seshat
