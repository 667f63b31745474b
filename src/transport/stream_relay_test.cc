// Relays around a cut link, with several transports over loopback.
#include <gtest/gtest.h>
#include <openssl/pem.h>
#include <openssl/x509.h>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <future>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "../net/test_certificates.h"
#include "freezable_proxy.h"
#include "transport_test_node.h"

namespace seshat {
namespace {

std::shared_ptr<TlsContext> NodeWithoutKeyUsage(const TestAuthority& ca) {
  using Bio = std::unique_ptr<BIO, decltype(&BIO_free)>;
  const TlsSettings files = ca.Issue("plain", {"127.0.0.1"});
  const auto open = [&](const char* mode) {
    return Bio(BIO_new_file(files.cert_file.c_str(), mode), BIO_free);
  };
  const Bio key_text(BIO_new_mem_buf(ca.authority().key.c_str(), -1), BIO_free);
  EVP_PKEY* const key = PEM_read_bio_PrivateKey(key_text.get(), nullptr, nullptr, nullptr);
  X509* const certificate = PEM_read_bio_X509(open("r").get(), nullptr, nullptr, nullptr);
  X509_EXTENSION_free(
      X509_delete_ext(certificate, X509_get_ext_by_NID(certificate, NID_ext_key_usage, -1)));
  EXPECT_GT(X509_sign(certificate, key, EVP_sha256()), 0);
  PEM_write_bio_X509(open("w").get(), certificate);
  X509_free(certificate);
  EVP_PKEY_free(key);
  return TlsContext::ForNode(files, "127.0.0.1", {}).value();
}

// The source's direct link to the target can be cut. All other links work.
class StreamRelayTest : public testing::Test {
 protected:
  StreamRelayTest() {
    for (TestNode* node : {&source_, &target_, &relay_, &spare_}) {
      node->options.cluster_secret = "secret";
      node->options.beacon_interval = std::chrono::milliseconds(100);
      node->options.direct_path_probation = std::chrono::milliseconds(300);
      node->options.keepalive_timeout = std::chrono::minutes(1);
      node->options.handshake_timeout = std::chrono::minutes(1);
    }
    source_.options.on_link_event = [this](const LinkEvent& event) {
      MutexLock lock(mutex_);
      if (event.peer == NodeId(2)) events_.push_back(event.detail);
    };
    target_.handler.on_call = [this](NodeId, CallKind, std::string request,
                                     RecordingHandler::Reply reply) {
      if (request == "hold") return held_.set_value(std::move(reply));
      if (request == "freeze") thaw_.get_future().wait_for(std::chrono::minutes(1));
      reply(std::move(request));
    };
  }

  void StartAll() {
    source_.Start();
    target_.Start();
    link_.emplace(target_.port());
    StartRelay(relay_);
  }
  void StartRelay(TestNode& node) {
    node.Start();
    node.Dial(target_);
    source_.Dial(node);
  }
  void DialTarget() { source_.transport->SetPeer(target_.id, link_->address()); }
  void StartCut() {
    StartAll();
    link_->Freeze();
    DialTarget();
  }
  bool GoesThrough(NodeId node) {
    return Eventually([&] {
      return source_.transport->Connected(target_.id) &&
             source_.transport->RelayOf(target_.id) == node;
    });
  }
  std::size_t CountEvents(std::string_view text) {
    MutexLock lock(mutex_);
    return static_cast<std::size_t>(std::ranges::count_if(
        events_, [&](const std::string& each) { return each.contains(text); }));
  }
  bool Echoes(const std::string& request) {
    const Result<std::string> reply = source_.Call(target_, request).get();
    return reply && *reply == request;
  }
  // Returns when the source has had the time to find a relay: it finds one for another node.
  void RelayToSpare() {
    spare_.Start();
    FreezableProxy cut(spare_.port());
    cut.Freeze();
    relay_.Dial(spare_);
    source_.transport->SetPeer(spare_.id, cut.address());
    EXPECT_TRUE(source_.Reaches(spare_));
  }

  Mutex mutex_;
  std::vector<std::string> events_;
  std::promise<void> thaw_;
  std::promise<RecordingHandler::Reply> held_;
  TestAuthority ca_;
  std::optional<FreezableProxy> link_;
  TestNode source_{1};
  TestNode target_{2};
  TestNode relay_{3};
  TestNode spare_{4};
};

TEST_F(StreamRelayTest, ACutLinkIsRelayedAndItsCallsEndWithAnUnknownOutcome) {
  StartAll();
  DialTarget();
  ASSERT_TRUE(GoesThrough(kNoNode));
  auto call = source_.Call(target_, "hold", std::chrono::hours(1));
  const RecordingHandler::Reply reply = held_.get_future().get();

  link_->Freeze();

  ASSERT_TRUE(GoesThrough(relay_.id));
  EXPECT_EQ(CodeOf(call), ErrorCode::kOutcomeUnknown);
  source_.transport->Send(target_.id, Channel::kAppend, "entry");
  ASSERT_TRUE(Eventually([&] { return target_.handler.count() == 1; }));
  EXPECT_EQ(target_.handler.messages().front().from, source_.id);
  EXPECT_EQ(relay_.handler.count(), 0U);
  EXPECT_EQ(source_.metrics.Sum("transport_peer_relay"), 3);
}

TEST_F(StreamRelayTest, LargePayloadsPassWithTls) {
  for (TestNode* node : {&source_, &target_}) node->options.tls = ca_.Node(TlsMode::kRequire);
  relay_.options.tls = ca_.Node(TlsMode::kPrefer);
  StartCut();

  ASSERT_TRUE(GoesThrough(relay_.id));
  EXPECT_TRUE(Echoes(std::string(12 << 20, 'x')));
}

TEST_F(StreamRelayTest, ARelayWithoutKeyUsageIsAcceptedByATargetThatCannotDialIt) {
  for (TestNode* node : {&source_, &target_}) node->options.tls = ca_.Node();
  relay_.options.tls = NodeWithoutKeyUsage(ca_);
  relay_.identity.internal_address = "127.0.0.1:1";
  StartAll();
  link_->Freeze();
  target_.transport->SetPeer(relay_.id, link_->address());

  DialTarget();

  EXPECT_TRUE(GoesThrough(relay_.id));
}

TEST_F(StreamRelayTest, ARelayDoesNotLendItsCertificate) {
  target_.options.tls = ca_.Node(TlsMode::kRequire);
  relay_.options.tls = ca_.Node(TlsMode::kPrefer);
  StartCut();

  EXPECT_TRUE(Eventually([&] { return CountEvents("requires TLS") > 0; }));
  EXPECT_FALSE(source_.transport->Connected(target_.id));
}

TEST_F(StreamRelayTest, TheTargetStillDecidesWhomItAdmits) {
  target_.policy.RefuseStore("store-1", Error(ErrorCode::kPermissionDenied, "not a member"));
  StartCut();

  EXPECT_TRUE(Eventually([&] { return CountEvents("not a member") > 0; }));
  EXPECT_FALSE(source_.transport->Connected(target_.id));
}

TEST_F(StreamRelayTest, ARefusalOnTheDirectPathIsNotBypassed) {
  StartAll();
  source_.transport->SetPeer(target_.id, relay_.address());

  RelayToSpare();

  EXPECT_TRUE(source_.IsRefused(target_, "check the addresses"));
}

TEST_F(StreamRelayTest, TheReturnToTheDirectPathBreaksNoCall) {
  StartCut();
  ASSERT_TRUE(GoesThrough(relay_.id));
  auto call = source_.Call(target_, "hold");
  RecordingHandler::Reply reply = held_.get_future().get();

  link_->Thaw();
  ASSERT_TRUE(GoesThrough(kNoNode));
  EXPECT_TRUE(Echoes("direct"));
  reply("late");

  EXPECT_EQ(call.get().value_or("failed"), "late");
  EXPECT_TRUE(Eventually([&] { return relay_.metrics.Sum("transport_relayed_streams") == 0; }));
}

TEST_F(StreamRelayTest, AFrozenPeerKeepsItsLink) {
  StartAll();
  source_.Dial(target_);
  ASSERT_TRUE(GoesThrough(kNoNode));
  auto call = source_.Call(target_, "freeze");

  RelayToSpare();
  thaw_.set_value();

  EXPECT_TRUE(call.get().has_value());
  EXPECT_EQ(source_.transport->RelayOf(target_.id), kNoNode);
}

TEST_F(StreamRelayTest, AStalledTargetFillsTheQueueOfTheSourceAndNotTheRelay) {
  source_.options.append_queue_bytes_max = 4 << 20;
  StartCut();
  ASSERT_TRUE(GoesThrough(relay_.id));
  auto call = source_.Call(target_, "freeze");

  EXPECT_TRUE(Eventually([&] {
    source_.transport->Send(target_.id, Channel::kAppend, std::string(64 << 10, 'x'));
    return source_.metrics.Sum("transport_messages_dropped_total") > 0;
  }));

  relay_.transport->Stop();
  EXPECT_EQ(CodeOf(call), ErrorCode::kOutcomeUnknown);
  thaw_.set_value();
}

TEST_F(StreamRelayTest, AnotherNodeTakesOverFromARelayThatLosesTheTarget) {
  StartCut();
  ASSERT_TRUE(GoesThrough(relay_.id));
  StartRelay(spare_);

  relay_.transport->RemovePeer(target_.id);

  ASSERT_TRUE(GoesThrough(spare_.id));
  EXPECT_TRUE(Echoes("hello"));
}

TEST_F(StreamRelayTest, ARelayAtItsLimitIsPassedOver) {
  relay_.options.relayed_streams_max = 2;
  StartCut();
  ASSERT_TRUE(Eventually([&] { return CountEvents("its limit") > 0; }));

  StartRelay(spare_);

  EXPECT_TRUE(GoesThrough(spare_.id));
}

TEST_F(StreamRelayTest, ARelayedLinkStaysWhileAnotherAddressIsTried) {
  StartCut();
  ASSERT_TRUE(GoesThrough(relay_.id));

  source_.Dial(target_);

  EXPECT_TRUE(Echoes("hello"));
  EXPECT_TRUE(GoesThrough(kNoNode));
}

}  // namespace
}  // namespace seshat
