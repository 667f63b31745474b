#include "seshat/operations/cluster_inquiry.h"

#include <fmt/format.h>

#include <cstdint>
#include <future>
#include <map>
#include <memory>
#include <set>

#include "seshat/base/check.h"

namespace seshat {
namespace {

constexpr const char* kInquiryTimedOut = "no answer in time";

const char* WhyInquiryFailed(const Error& error) {
  if (error.code() == ErrorCode::kUnavailable) return "not connected";
  return error.code() == ErrorCode::kResourceExhausted ? "busy" : "the call was dropped";
}

std::string EncodeMissing(const std::string& why) {
  v1::InquiryAnswer answer;
  answer.set_missing(why);
  return answer.SerializeAsString();
}

}  // namespace

void ClusterInquiry::AddHandler(InquiryHandler handler) {
  SESHAT_CHECK(!is_serving_);
  handlers_.push_back(std::move(handler));
}

void ClusterInquiry::Stop() {
  is_serving_ = false;
  executor_.Stop();
}

v1::InquiryResponse ClusterInquiry::Ask(const v1::InquiryRequest& request) {
  std::set<NodeId> members = ports_.members();
  members.insert(self_);
  const std::string call = std::string(kInquiryMark) + request.SerializeAsString();
  const bool is_too_large = call.size() > kRequestBytesMax;
  std::set<NodeId> nodes;
  if (!is_too_large) {
    for (const std::uint64_t id : request.node_ids()) nodes.emplace(id);
  }
  if (nodes.empty()) nodes = members;

  const MonotonicTime deadline = ports_.clock->Now() + ports_.timeout;
  // A call may end after the inquiry, or be dropped when the node stops.
  using Promise = std::promise<Result<std::string>>;
  std::map<NodeId, std::shared_ptr<Promise>> replies;
  for (const NodeId node : nodes) {
    auto done = [promise = replies[node] = std::make_shared<Promise>(), clock = ports_.clock,
                 deadline](Result<std::string> reply) {
      // The transport reports a timeout with the same code as a dropped call.
      if (reply || clock->Now() < deadline) promise->set_value(std::move(reply));
    };
    if (is_too_large) {
      done(EncodeMissing("the request is too large"));
    } else if (!members.contains(node)) {
      done(EncodeMissing("not a member"));
    } else if (node == self_) {
      OnCall(call, std::move(done));
    } else {
      ports_.transport->Call(node, CallKind::kSnapshot, call, deadline, std::move(done));
    }
  }

  v1::InquiryResponse response;
  response.set_node_id(self_.value());
  for (const auto& [node, promise] : replies) {
    v1::InquiryAnswer& answer = *response.add_nodes();
    std::future<Result<std::string>> arrival = promise->get_future();
    if (arrival.wait_for(deadline - ports_.clock->Now()) != std::future_status::ready) {
      answer.set_missing(kInquiryTimedOut);
    } else if (const Result<std::string> reply = arrival.get(); !reply) {
      answer.set_missing(WhyInquiryFailed(reply.error()));
    } else if (!answer.ParseFromString(*reply)) {
      answer.Clear();
      answer.set_missing("the answer is malformed");
    }
    answer.set_node_id(node.value());
  }
  return response;
}

void ClusterInquiry::OnCall(std::string call, UniqueFunction<void(std::string)> reply) {
  if (!is_serving_) return reply(EncodeMissing("starting or stopping"));
  if (call.size() > kRequestBytesMax) return reply(EncodeMissing("the request is too large"));
  if (++waiting_ > kWaitingMax) {
    --waiting_;
    return reply(EncodeMissing("busy"));
  }
  const MonotonicTime deadline = ports_.clock->Now() + ports_.timeout;
  executor_.Post([this, deadline, call = std::move(call), reply = std::move(reply)]() mutable {
    reply(ports_.clock->Now() < deadline ? Answer(call) : EncodeMissing(kInquiryTimedOut));
    --waiting_;
  });
}

std::string ClusterInquiry::Answer(std::string_view call) const {
  call.remove_prefix(kInquiryMark.size());
  v1::InquiryRequest request;
  if (!request.ParseFromArray(call.data(), static_cast<int>(call.size()))) {
    return EncodeMissing("the request is malformed");
  }
  v1::InquiryAnswer answer;
  for (const InquiryHandler& handler : handlers_) handler(request, answer);
  if (answer.ByteSizeLong() > kAnswerBytesMax) return EncodeMissing("the answer is too large");
  return answer.SerializeAsString();
}

}  // namespace seshat
