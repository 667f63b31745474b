#include <gtest/gtest.h>

#include <string>

#include "../net/test_certificates.h"
#include "transport_test_node.h"

namespace seshat {
namespace {

class TlsTransportTest : public testing::Test {
 protected:
  void StartBoth() {
    one_.Start();
    two_.Start();
    one_.Dial(two_);
    two_.Dial(one_);
  }

  TestAuthority ca_;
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

}  // namespace
}  // namespace seshat
