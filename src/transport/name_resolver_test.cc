// Peers that are known by name, with a mock in the place of the system's resolver.
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "seshat/base/mutex.h"
#include "transport_test_node.h"

namespace seshat {
namespace {

// Every name but "unknown" is the loopback address.
// Threads: thread-safe.
class MockNames {
 public:
  Result<std::vector<std::string>> LookUp(const std::string& host) {
    const MutexLock lock(mutex_);
    ++counts_[host];
    while (held_.contains(host)) released_.Wait(mutex_);
    if (host == "unknown" || is_down_) return MakeError(ErrorCode::kUnavailable, "no such host");
    return std::vector<std::string>{"127.0.0.1"};
  }
  void Hold(const std::string& host) {
    const MutexLock lock(mutex_);
    held_.insert(host);
  }
  void ReleaseAll() {
    const MutexLock lock(mutex_);
    held_.clear();
    released_.NotifyAll();
  }
  void FailAll() {
    const MutexLock lock(mutex_);
    is_down_ = true;
  }
  int count(const std::string& host) {
    const MutexLock lock(mutex_);
    return counts_[host];
  }

 private:
  Mutex mutex_;
  CondVar released_;
  std::set<std::string> held_ SESHAT_GUARDED_BY(mutex_);
  std::map<std::string, int> counts_ SESHAT_GUARDED_BY(mutex_);
  bool is_down_ SESHAT_GUARDED_BY(mutex_) = false;
};

class NameResolverTest : public TransportPairTest {
 protected:
  void SetUp() override {
    a.options.look_up = [names = names_](const std::string& host) { return names->LookUp(host); };
    b.Start();
  }
  void TearDown() override { names_->ReleaseAll(); }

  void DialByName(NodeId peer, const std::string& host) {
    a.transport->SetPeer(peer, host + ":" + std::to_string(b.port()));
  }

  const std::shared_ptr<MockNames> names_ = std::make_shared<MockNames>();
};

TEST_F(NameResolverTest, ASlowNameDelaysNeitherOtherPeersNorTheStop) {
  TestNode c(3);
  c.Start();
  a.Start();
  names_->Hold("slow");
  DialByName(NodeId(4), "slow");
  ASSERT_TRUE(Eventually([&] { return names_->count("slow") == 1; }));

  DialByName(b.id, "quick");
  a.Dial(c);

  EXPECT_TRUE(a.Reaches(b));
  EXPECT_TRUE(a.Reaches(c));
  EXPECT_EQ(names_->count("127.0.0.1"), 0);
  a.transport.reset();
}

TEST_F(NameResolverTest, ASlowNameIsReportedAndLookedUpOnceForAllAttempts) {
  a.options.handshake_timeout = std::chrono::milliseconds(500);
  a.Start();
  names_->Hold("slow");

  DialByName(b.id, "slow");

  ASSERT_TRUE(a.IsRefused(b, "no answer to the name look-up within 500ms"));
  ASSERT_TRUE(Eventually([&] { return names_->count("slow") > 0; }));
  EXPECT_EQ(names_->count("slow"), 1);
  names_->ReleaseAll();
  EXPECT_TRUE(a.Reaches(b));
}

TEST_F(NameResolverTest, TheLastGoodAddressIsUsedWhileLookUpsHangOrFail) {
  a.Start();
  DialByName(b.id, "peer");
  ASSERT_TRUE(a.Reaches(b));

  names_->Hold("peer");
  a.transport->RemovePeer(b.id);
  DialByName(b.id, "peer");
  EXPECT_TRUE(a.Reaches(b));

  names_->FailAll();
  names_->ReleaseAll();
  a.transport->RemovePeer(b.id);
  DialByName(b.id, "peer");
  EXPECT_TRUE(a.Reaches(b));
}

TEST_F(NameResolverTest, AnUnknownNameIsReportedAndLookedUpAgain) {
  a.Start();

  DialByName(b.id, "unknown");

  EXPECT_TRUE(a.IsRefused(b, "cannot look up the name: no such host"));
  EXPECT_TRUE(Eventually([&] { return names_->count("unknown") > 8; }));
}

}  // namespace
}  // namespace seshat
