#include <gtest/gtest.h>
#include <openssl/ssl.h>

#include <atomic>
#include <chrono>
#include <string>

#include "../net/test_certificates.h"
#include "freezable_proxy.h"
#include "transport_test_node.h"

namespace seshat {
namespace {

// While it is closed, a thread that verifies a certificate waits.
struct VerificationGate {
  static int Verify(X509_STORE_CTX* certificates, void* self) {
    auto& gate = *static_cast<VerificationGate*>(self);
    if (gate.is_closed) gate.has_blocked = true;
    gate.is_closed.wait(true);
    return X509_verify_cert(certificates);
  }
  void Open() {
    is_closed = false;
    is_closed.notify_all();
  }

  std::atomic<bool> is_closed = false;
  std::atomic<bool> has_blocked = false;
};

class TlsTransportTest : public testing::Test {
 protected:
  void StartBoth() {
    one_.Start();
    two_.Start();
    one_.Dial(two_);
    two_.Dial(one_);
  }

  TestAuthority ca_;
  VerificationGate gate_;
  TestNode one_{1};
  TestNode two_{2};
};

TEST_F(TlsTransportTest, NodesOneModeApartReachEachOther) {
  TestNode plain(3);
  TestNode strict(4);
  one_.options.tls = ca_.Node(TlsMode::kAllow);
  two_.options.tls = ca_.Node(TlsMode::kPrefer);
  strict.options.tls = ca_.Node(TlsMode::kRequire);
  for (TestNode* node : {&plain, &one_, &two_, &strict}) node->Start();

  for (const auto& [a, b] :
       {std::pair(&plain, &one_), std::pair(&one_, &two_), std::pair(&two_, &strict)}) {
    a->Dial(*b);
    b->Dial(*a);
    EXPECT_TRUE(a->Reaches(*b));
    EXPECT_TRUE(b->Reaches(*a));
  }
}

TEST_F(TlsTransportTest, BothSidesLearnThatOnlyOneUsesTls) {
  one_.options.tls = ca_.Node();
  StartBoth();

  EXPECT_TRUE(one_.IsRefused(two_, "does not use TLS"));
  EXPECT_TRUE(two_.IsRefused(one_, "requires TLS"));
}

TEST_F(TlsTransportTest, ANodeOfAnotherCaIsRefused) {
  const TestAuthority other;
  one_.options.tls = ca_.Node();
  two_.options.tls = other.Node();
  StartBoth();

  EXPECT_TRUE(one_.IsRefused(two_, "certificate is not accepted"));
  EXPECT_TRUE(two_.IsRefused(one_, "certificate is not accepted"));
}

TEST_F(TlsTransportTest, ASlowHandshakeDelaysNoOtherLink) {
  TestNode three(3);
  for (TestNode* node : {&one_, &two_, &three}) node->options.tls = ca_.Node();
  SSL_CTX_set_cert_verify_callback(one_.options.tls->credentials()->openssl.get(),
                                   VerificationGate::Verify, &gate_);
  StartBoth();
  three.Start();
  ASSERT_TRUE(one_.Reaches(two_) && two_.Reaches(one_));
  gate_.is_closed = true;
  one_.Dial(three);
  EXPECT_TRUE(Eventually([&] { return gate_.has_blocked.load(); }));

  two_.transport->Send(one_.id, Channel::kControl, "heartbeat");

  EXPECT_TRUE(Eventually([&] { return one_.handler.count() == 1; }));
  gate_.Open();
  EXPECT_TRUE(one_.Reaches(three));
}

TEST_F(TlsTransportTest, AnUnansweredHandshakeTimesOutAndIsRepeated) {
  one_.options.handshake_timeout = std::chrono::seconds(1);
  for (TestNode* node : {&one_, &two_}) {
    node->options.tls = ca_.Node();
    node->Start();
  }
  FreezableProxy link(two_.port());
  link.Freeze();

  one_.transport->SetPeer(two_.id, link.address());

  EXPECT_TRUE(one_.IsRefused(two_, "no handshake within"));
  link.Thaw();
  EXPECT_TRUE(one_.Reaches(two_));
}

}  // namespace
}  // namespace seshat
