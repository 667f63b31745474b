#include "membership/cluster_steward.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>

#include "seshat/ports/disk_meter.h"
#include "seshat/runtime/group_host.h"
#include "seshat/runtime/real_ports.h"
#include "support/memory_snapshot_store.h"
#include "support/memory_state_store.h"

namespace seshat {
namespace {

class UnusedTransport final : public Transport {
 public:
  void Send(NodeId, Channel, std::string) override {}
  void Call(NodeId, CallKind, std::string, MonotonicTime,
            UniqueFunction<void(Result<std::string>)>) override {}
};

// The admin endpoint is there before the first round, and whoever asks it must not be told that
// the node is ready, nor that it hangs.
TEST(ClusterStewardTest, BeforeItsFirstRoundTheNodeIsStarting) {
  SystemClock clock;
  MemoryStateStore state;
  MemorySnapshotStore snapshots(state);
  const NodeConfig config;
  UnusedTransport transport;
  DiskMeter disk(clock);
  GroupHostPorts host_ports;
  host_ports.disk = &disk;
  host_ports.links = [] { return std::map<NodeId, PeerLink>(); };
  host_ports.is_low_on_space = [] { return false; };
  host_ports.transport = &transport;
  host_ports.clock = &clock;
  host_ports.snapshots = &snapshots;
  GroupHost groups(config, host_ports);
  StewardPorts ports;
  ports.clock = &clock;
  ports.groups = &groups;
  const MonotonicTime begin = clock.Now();

  const ClusterSteward steward(config, {}, ports, [](const Error&) {});

  EXPECT_THAT(steward.Obstacles(), testing::ElementsAre("starting"));
  EXPECT_GE(steward.LastRound(), begin);
}

}  // namespace
}  // namespace seshat
