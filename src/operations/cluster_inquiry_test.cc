#include "seshat/operations/cluster_inquiry.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <future>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

namespace seshat {
namespace {

// Node 1 asks. A peer without an entry in `replies_` stays silent.
class ClusterInquiryTest : public testing::Test, public Transport {
 protected:
  void Send(NodeId /*to*/, Channel /*channel*/, std::string /*payload*/) override {}
  void Call(NodeId to, CallKind /*kind*/, std::string /*request*/, MonotonicTime /*deadline*/,
            UniqueFunction<void(Result<std::string>)> done) override {
    replies_.contains(to) ? done(replies_.at(to)) : unanswered_.push_back(std::move(done));
  }

  InquiryPorts Ports(Duration timeout = std::chrono::minutes(1)) {
    return {.clock = &clock_,
            .transport = this,
            .members = [this] { return members_; },
            .timeout = timeout};
  }

  static std::vector<std::string> Outcomes(const v1::InquiryResponse& response) {
    std::vector<std::string> outcomes;
    for (const v1::InquiryAnswer& node : response.nodes()) {
      outcomes.push_back(std::to_string(node.node_id()) + " " + node.version() + node.missing());
    }
    return outcomes;
  }

  SystemClock clock_;
  std::set<NodeId> members_;
  std::map<NodeId, Result<std::string>> replies_;
  std::vector<UniqueFunction<void(Result<std::string>)>> unanswered_;
};

TEST_F(ClusterInquiryTest, SaysWhyEachNodeIsMissing) {
  members_ = {NodeId(2), NodeId(3), NodeId(4)};
  replies_.emplace(NodeId(2), MakeError(ErrorCode::kUnavailable, ""));
  replies_.emplace(NodeId(3), MakeError(ErrorCode::kOutcomeUnknown, ""));
  replies_.emplace(NodeId(4), std::string("\xff"));
  ClusterInquiry inquiry(NodeId(1), Ports());
  inquiry.AddHandler([](const auto& /*request*/, auto& answer) { answer.set_version("v"); });
  inquiry.Start();

  EXPECT_THAT(Outcomes(inquiry.Ask({})),
              testing::ElementsAre("1 v", "2 not connected", "3 the call was dropped",
                                   "4 the answer is malformed"));
}

TEST_F(ClusterInquiryTest, IgnoresAnAnswerAfterTheTimeout) {
  members_ = {NodeId(2), NodeId(3)};
  ClusterInquiry inquiry(NodeId(1), Ports(std::chrono::milliseconds(1)));
  v1::InquiryRequest request;
  for (const unsigned node : {9U, 2U, 2U, 1U}) request.add_node_ids(node);

  EXPECT_THAT(
      Outcomes(inquiry.Ask(request)),
      testing::ElementsAre("1 starting or stopping", "2 no answer in time", "9 not a member"));
  ASSERT_EQ(unanswered_.size(), 1U);
  unanswered_[0](std::string());
}

TEST_F(ClusterInquiryTest, BoundsRequestsAndAnswers) {
  ClusterInquiry inquiry(NodeId(1), Ports());
  inquiry.AddHandler([](const auto& /*request*/, auto& answer) {
    answer.mutable_commit()->resize(ClusterInquiry::kAnswerBytesMax);
  });
  inquiry.Start();
  v1::InquiryRequest large;
  large.mutable_node_ids()->Resize(ClusterInquiry::kRequestBytesMax, 1);

  EXPECT_THAT(Outcomes(inquiry.Ask({})), testing::ElementsAre("1 the answer is too large"));
  EXPECT_THAT(Outcomes(inquiry.Ask(large)), testing::ElementsAre("1 the request is too large"));
}

TEST_F(ClusterInquiryTest, AStuckHandlerBlocksNoCallerAndTheQueueIsBounded) {
  std::promise<void> release;
  const std::future<void> released = release.get_future();
  ClusterInquiry inquiry(NodeId(1), Ports());
  inquiry.AddHandler([&](const auto& /*request*/, auto& /*answer*/) { released.wait(); });
  inquiry.Start();

  for (int i = 0; i < ClusterInquiry::kWaitingMax; ++i) {
    inquiry.OnCall(std::string(kInquiryMark), [](const std::string& /*reply*/) {});
  }

  EXPECT_THAT(Outcomes(inquiry.Ask({})), testing::ElementsAre("1 busy"));
  release.set_value();
}

}  // namespace
}  // namespace seshat
