// ClusterInquiry: asks all members a question in parallel, and answers the questions of others.
//
// It uses peer calls and no log, so it works without a quorum. The calls share the snapshot stream,
// where a large answer delays no command.
#pragma once

#include <atomic>
#include <chrono>
#include <cstddef>
#include <functional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/clock.h"
#include "seshat/ports/transport.h"
#include "seshat/rpc/inquiry_source.h"
#include "seshat/runtime/real_ports.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {

// Begins the calls of ClusterInquiry. No protobuf message starts with a zero.
inline constexpr std::string_view kInquiryMark{"\0I", 2};

// Fills its own part of `answer` if `request` has its topic. It sees every inquiry.
// Threads: all handlers share the thread "inquiry", so none may wait for a disk, a peer or a
// quorum.
using InquiryHandler =
    std::function<void(const v1::InquiryRequest& request, v1::InquiryAnswer& answer)>;

// Lifetime: all of it outlives ClusterInquiry::Stop and the last Ask.
struct InquiryPorts {
  const Clock* clock = nullptr;
  Transport* transport = nullptr;
  std::function<std::set<NodeId>()> members = {};
  Duration timeout = std::chrono::seconds(1);
};

// Threads: thread-safe, except for AddHandler.
class ClusterInquiry final : public InquirySource {
 public:
  static constexpr std::size_t kRequestBytesMax = 64 << 10;
  static constexpr std::size_t kAnswerBytesMax = 8 << 20;  // of one node
  static constexpr int kWaitingMax = 64;

  ClusterInquiry(NodeId self, InquiryPorts ports)
      : self_(self), ports_(std::move(ports)), executor_("inquiry", *ports_.clock) {}

  // Pre: before Start. Lifetime: what the handler uses outlives Stop.
  void AddHandler(InquiryHandler handler);
  // Before Start and after Stop, this node is reported as missing.
  void Start() { is_serving_ = true; }
  // Waits for the handler that runs.
  void Stop();

  // Has one entry for each node, including this one. A missing node may have run its handlers.
  // Threads: blocks for at most the timeout. Not from a handler or a transport thread.
  v1::InquiryResponse Ask(const v1::InquiryRequest& request) override;

  // A call of another node. Pre: it starts with kInquiryMark.
  void OnCall(std::string call, UniqueFunction<void(std::string)> reply);

 private:
  std::string Answer(std::string_view call) const;

  const NodeId self_;
  const InquiryPorts ports_;
  std::vector<InquiryHandler> handlers_;  // immutable after Start
  std::atomic<bool> is_serving_{false};
  std::atomic<int> waiting_{0};
  ThreadExecutor executor_;
};

}  // namespace seshat
