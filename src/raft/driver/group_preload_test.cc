#include "seshat/raft/group_preload.h"

#include <gtest/gtest.h>

#include <map>
#include <ranges>

#include "driver/stored_log.h"
#include "seshat/raft/group_registry.h"
#include "test_ports.h"

namespace seshat {
namespace {

using Rows = std::map<std::string, std::string>;

class CollectedState final : public IncomingState {
 public:
  explicit CollectedState(Rows& rows) : rows_(rows) {}
  Status Add(std::string_view key, std::string_view value) override {
    if (rows_.emplace(key, value).second) return {};
    return MakeError(ErrorCode::kInvalidArgument, "a key came twice");
  }
  Status Finish() override { return {}; }
  std::uint64_t size_bytes() const override { return 0; }

 private:
  Rows& rows_;
};

class GroupPreloadTest : public testing::Test {
 protected:
  static constexpr GroupId kGroup{2};
  static constexpr LogIndex kView{77};
  static constexpr std::size_t kChunkBytes = 100;

  GroupPreloadTest() { EXPECT_TRUE(log_.CreateGroup(kGroup, InitialSnapshotRow({}, {}))); }

  PreloadReader Reader(std::uint64_t attempt) {
    return {{kGroup, LogIndex(attempt)}, kView, std::make_unique<CollectedState>(received_)};
  }
  static std::vector<std::string> ChunksOf(const Rows& rows, bool continues = false) {
    PreloadWriter writer({kGroup, LogIndex(1)}, kChunkBytes, continues);
    std::vector<std::string> chunks;
    for (auto row = rows.begin(); !writer.is_done();) {
      if (!writer.HasRequest() && row != rows.end()) {
        writer.Add(row->first, row->second);
        ++row;
      }
      const std::string request = writer.TakeRequest(row == rows.end());
      chunks.emplace_back(DecodePreloadRequest(request).value().chunk);
    }
    return chunks;
  }
  bool Install(std::uint64_t attempt) {
    Result<LogWrite> write = Reader(attempt).Finish(log_, {NodeId(1), NodeId(2)}, {});
    if (!write) return false;
    write->install.reset();  // this store has no state
    log_.Write(*std::move(write), [] {});
    return true;
  }

  TestLoop loop_;
  MemoryLogStore log_{loop_};
  Rows received_;
};

TEST_F(GroupPreloadTest, RowsOfAnySizeArriveInBoundedChunks) {
  const Rows rows = {
      {"a", "1"}, {"b", std::string(1000, 'b')}, {"c", ""}, {"d", std::string(397, 'd')}};
  const std::vector<std::string> chunks = ChunksOf(rows);
  PreloadReader reader = Reader(1);

  for (const std::string& chunk : chunks) {
    EXPECT_EQ(reader.Add(chunk).value(), &chunk == &chunks.back());
  }

  EXPECT_GE(chunks.size(), 1400 / (2 * kChunkBytes));
  EXPECT_EQ(received_, rows);
}

TEST_F(GroupPreloadTest, NothingIsTakenAfterALostChunk) {
  const std::vector<std::string> chunks = ChunksOf({{"a", "1"}, {"b", "2"}, {"c", "3"}, {"d", ""}});
  PreloadReader reader = Reader(1);
  ASSERT_TRUE(reader.Add(chunks.at(0)));

  EXPECT_FALSE(reader.Add(chunks.at(2)));
  EXPECT_FALSE(reader.Add(chunks.at(3)));
  EXPECT_EQ(received_.size(), 1U);
}

TEST_F(GroupPreloadTest, ALaterAttemptContinuesBehindTheRowsOfTheSameView) {
  const Rows rows = {{"a", "1"}, {"b", "2"}, {"c", std::string(1000, 'c')}, {"d", "4"}};
  PreloadReader earlier = Reader(1);
  for (const std::string& chunk : ChunksOf(rows) | std::views::take(4)) {
    ASSERT_TRUE(earlier.Add(chunk));
  }
  ASSERT_TRUE(earlier.CanContinue(kView));
  EXPECT_FALSE(earlier.CanContinue(kView.Next()));

  PreloadReader later({kGroup, LogIndex(2)}, earlier);
  EXPECT_EQ(later.last_key(), "b");
  for (const std::string& chunk : ChunksOf({rows.find("b"), rows.end()}, /*continues=*/true)) {
    EXPECT_TRUE(later.Add(chunk));
  }

  EXPECT_EQ(received_, rows);
}

TEST_F(GroupPreloadTest, TheRestOfAViewIsRefusedWithoutItsBeginning) {
  EXPECT_FALSE(Reader(2).Add(ChunksOf({{"b", "2"}}, /*continues=*/true).at(0)));
}

TEST_F(GroupPreloadTest, AStateThatHasRefusedARowCannotBeContinued) {
  received_ = {{"a", "1"}};
  PreloadReader reader = Reader(1);

  ASSERT_FALSE(reader.Add(ChunksOf(received_).at(0)));

  EXPECT_FALSE(reader.CanContinue(kView));
}

TEST_F(GroupPreloadTest, TheGroupStartsBehindTheAttemptAndOwesNoPromise) {
  ASSERT_TRUE(Install(3));

  const RestoredState restored = LoadGroup(kGroup, log_, LogIndex(3)).value().restored;

  EXPECT_EQ(restored.snapshot.index, LogIndex(3));
  EXPECT_EQ(restored.snapshot.configuration.voters.size(), 2U);
  EXPECT_EQ(restored.hard_state.term, kPreloadTerm);
  EXPECT_FALSE(restored.is_restart);
}

TEST_F(GroupPreloadTest, OnlyALaterAttemptReplacesAStateThatHasNotRun) {
  ASSERT_TRUE(Install(2));
  EXPECT_FALSE(Install(1));
  EXPECT_FALSE(Install(2));
  EXPECT_TRUE(Install(3));

  LogWrite vote;
  vote.group = kGroup;
  vote.state_row = "voted";
  log_.Write(std::move(vote), [] {});
  EXPECT_FALSE(Install(4));
}

TEST_F(GroupPreloadTest, MalformedMessagesAreErrors) {
  const std::string opening = EncodePreloadRequest({.id = {kGroup, LogIndex(1)}});
  for (std::size_t size = 0; size < opening.size(); ++size) {
    EXPECT_FALSE(DecodePreloadRequest(opening.substr(0, size)));
  }
  EXPECT_FALSE(DecodePreloadReply(""));
  EXPECT_FALSE(Reader(1).Add("no chunk"));
}

}  // namespace
}  // namespace seshat
