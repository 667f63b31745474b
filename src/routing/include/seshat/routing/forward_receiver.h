// ForwardReceiver: commands that another node brings to the leader of their group, and reads that
// it brings to a replica.
//
// It writes only if this node leads, and never passes them on: one hop.
#pragma once

#include <atomic>
#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "seshat/apply/data_command.h"
#include "seshat/base/ids.h"
#include "seshat/base/mutex.h"
#include "seshat/base/unique_function.h"
#include "seshat/routing/io_lane.h"
#include "seshat/routing/routing.h"

namespace seshat {

// Threads: thread-safe.
class ForwardReceiver : public std::enable_shared_from_this<ForwardReceiver> {
 public:
  using SendReply = UniqueFunction<void(std::string)>;

  // Reads run on `lane`.
  ForwardReceiver(Routing& routing, std::shared_ptr<IoLane> lane)
      : routing_(routing), lane_(std::move(lane)) {}

  // `size_bytes`: of the encoded request.
  void OnRequest(NodeId from, std::size_t size_bytes, ForwardRequest request, SendReply reply);

  // Calls that were taken and not yet answered.
  std::size_t in_flight() const { return in_flight_.load(std::memory_order_acquire); }

 private:
  // The call's replies, those of refused commands already in place.
  struct Work {
    RespVersion version = RespVersion::kResp2;
    std::vector<std::string> replies;   // encoded; empty: by the outcome
    std::vector<std::string> commands;  // to be proposed, in order
  };

  using Done = UniqueFunction<void(const ForwardReply&)>;

  void Receive(NodeId from, ForwardRequest request, Done done);
  void Read(const ForwardRequest& request, Done done);
  void Propose(ForwardRequest request, const GroupReplica& replica, Done done);
  // Null unless `bytes` are one command of a client that this node knows.
  const CommandSpec* Resolve(std::string_view bytes, DataCommand& command) const;
  ForwardReply AnswerBroadcast(const ForwardRequest& request);
  Work Prepare(ForwardRequest request);
  Status Check(GroupId group, std::string_view bytes);
  Status CheckClientCommand(const DataCommand& command);
  static ForwardReply Conclude(Work work, std::vector<CommandOutcome> outcomes);

  bool TakeBytes(NodeId from, std::size_t bytes) SESHAT_EXCLUDES(mutex_);
  void ReleaseBytes(NodeId from, std::size_t bytes) SESHAT_EXCLUDES(mutex_);

  Routing& routing_;
  const std::shared_ptr<IoLane> lane_;
  std::atomic<std::size_t> in_flight_{0};

  Mutex mutex_;
  std::map<NodeId, std::size_t> bytes_ SESHAT_GUARDED_BY(mutex_);  // in flight, by peer
};

}  // namespace seshat
