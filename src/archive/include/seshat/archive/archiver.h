// Archiver: a node's part in the continuous backup. Every node with an archive has one.
//
// It uploads the bases and segments that the system group's leader orders. On that leader it also
// gives the orders, writes the manifests and deletes old objects.
// Source: docs/design.md#the-archive.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/archive/archive_status.h"
#include "seshat/archive/cut_collector.h"
#include "seshat/base/ids.h"
#include "seshat/base/log_level.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/executor.h"
#include "seshat/ports/log_store.h"
#include "seshat/ports/object_store.h"
#include "seshat/ports/state_store.h"
#include "seshat/ports/transport.h"

namespace seshat {

class ClusterStateSource;
class GroupRegistry;
class LogRetention;
class ShardHost;

// How often an idle cluster writes a manifest.
inline constexpr Duration kArchiveIdleInterval = std::chrono::minutes(5);

struct ArchiverOptions {
  Duration interval = std::chrono::seconds(5);  // between segments, and after a failure
  Duration idle_interval = kArchiveIdleInterval;
  Duration retention = std::chrono::hours(7 * 24);
  Duration call_timeout = std::chrono::seconds(2);
  // Writes without a cut for longer than this plus `interval` are recorded as a gap.
  Duration cut_distance_max = std::chrono::seconds(10);
  // While the archive is further behind, a split does not wait for it.
  Duration healthy_age_max = std::chrono::seconds(30);
  Duration base_wait_max = std::chrono::minutes(10);  // of a split, and of a merged shard
  std::size_t object_bytes = 8 << 20;                 // one row or entry may exceed it
  // A base is renewed when the log since then exceeds both this and the base's own size.
  std::uint64_t base_log_bytes_min = std::uint64_t{256} << 20;
  std::uint64_t volume_manifests_max = 64;
  std::size_t waiting_positions_max = 1 << 20;  // of cuts, during an outage; older cuts are dropped
};

// Lifetime: all of it outlives the last task of the executors.
struct ArchiverPorts {
  const Clock* clock = nullptr;
  Executor* executor = nullptr;  // never blocks on the store
  // These two block on the store: for segments and manifests, and for bases and deletions.
  Executor* log_worker = nullptr;
  Executor* base_worker = nullptr;
  ObjectStore* store = nullptr;
  Transport* transport = nullptr;
  LogStore* logs = nullptr;
  const StateStore* state = nullptr;
  const GroupRegistry* groups = nullptr;
  const ClusterStateSource* cluster = nullptr;
  const ShardHost* service = nullptr;
  LogRetention* retention = nullptr;  // the one in the GroupPorts of all shards
  std::function<void(LogLevel level, std::string_view text)> log = {};  // may be empty
};

// Threads: thread-safe. Lifetime: it works until it is dropped or its executors stop.
class Archiver {
 public:
  static std::shared_ptr<Archiver> Start(NodeId self, const ArchiverOptions& options,
                                         ArchiverPorts ports);
  virtual ~Archiver() = default;

  // Asks for uploads without waiting for the interval, from now on.
  virtual void PrepareToStop() = 0;
  // Ends its work and releases its views, by a task on the executor.
  virtual void Stop() = 0;

  virtual void OnCut(CollectedCut cut) = 0;

  // Whether a call of kind kForward is for OnCall.
  static bool IsItsCall(std::string_view request);
  virtual void OnCall(std::string request, UniqueFunction<void(std::string)> reply) = 0;

  // Whether a shard without slots should not yet receive any, or end, because some moments could
  // then not be restored. It becomes false after a bounded time.
  virtual bool DelaysHandOver(GroupId shard) const = 0;
  virtual bool DelaysRemoval(GroupId shard) const = 0;

  virtual ArchiveStatus GetStatus() const = 0;
};

}  // namespace seshat
