#include "parked_queue_drill.h"

#include <chrono>
#include <utility>
#include <vector>

#include "connection.h"
#include "key_model.h"

namespace seshat {

std::optional<std::string> DrillParkedQueue(SimScheduler& scheduler, SimNode& node,
                                            const ShardCounts& counts) {
  const CommandText pop = scheduler.random().Chance(1, 2)
                              ? CommandText{"BLPOP", "drill{a}", "0"}
                              : CommandText{"BLMOVE", "drill{a}", "moved{a}", "LEFT", "LEFT", "0"};
  const std::vector<CommandText> pipeline = {{"RPUSH", "drill{a}", "job"},
                                             {"INCR", "drill{b}"},
                                             {"INCR", "drill{c}"},
                                             {"LLEN", "drill{a}"}};
  std::vector<Reply> replies;
  const auto waiter = node.Connect({[](const Reply&) {}, [] {}});
  const auto producer =
      node.Connect({[&](Reply reply) { replies.push_back(std::move(reply)); }, [] {}});
  if (waiter == nullptr || producer == nullptr) return "a node at rest refuses a client";
  waiter->Send(std::vector<CommandText>{pop});
  scheduler.RunUntil(scheduler.now() + std::chrono::milliseconds(100));
  const std::uint64_t bundles = counts.bundles;
  producer->Send(pipeline);
  scheduler.RunUntil([&] { return replies.size() == pipeline.size(); },
                     scheduler.now() + std::chrono::seconds(5));
  waiter->HangUp();
  producer->HangUp();
  if (replies.size() < pipeline.size()) return "a cluster at rest does not answer a pipeline";
  if (counts.bundles == bundles || replies.back() == Reply::Integer(0)) return std::nullopt;
  return pop.front() + " is not served while its queue is parked: LLEN gives " +
         ToString(replies.back());
}

}  // namespace seshat
