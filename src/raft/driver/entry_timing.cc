#include "driver/entry_timing.h"

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>

namespace seshat {
namespace {

// The spans below a command's own, by their numbers (TraceContext::Child). A follower's are below
// kReplicate, by its node.
enum Stage : std::uint64_t { kPropose = 1, kQueue, kReplicate, kApply };

}  // namespace

// The names include the node, so that nodes can be told apart at a glance.
void RecordDisk(Tracer& tracer, NodeId node, const TraceContext& parent, MonotonicTime start,
                MonotonicTime sync_began, MonotonicTime durable) {
  const std::string where = " on node " + std::to_string(node.value());
  const std::uint64_t first = node.value() * 2;
  tracer.Record({.context = parent.Child(first),
                 .parent = parent.span,
                 .name = "write" + where,
                 .start = start,
                 .end = sync_began});
  tracer.Record({.context = parent.Child(first + 1),
                 .parent = parent.span,
                 .name = "sync" + where,
                 .start = sync_began,
                 .end = durable});
}

TraceContext FollowerTrace(const TraceContext& command) {
  return command.Child(kPropose).Child(kReplicate);
}

void RecordEntry(Tracer& tracer, NodeId node, const EntryTiming& timing, MonotonicTime applied) {
  for (const TraceContext& command : timing.traces) {
    if (!tracer.Wants(command, applied - timing.queued)) continue;
    const TraceContext propose = command.Child(kPropose);
    const auto record = [&](Stage stage, std::string_view name, MonotonicTime start,
                            MonotonicTime end) {
      tracer.Record({.context = propose.Child(stage),
                     .parent = propose.span,
                     .name = name,
                     .start = start,
                     .end = end});
    };
    tracer.Record({.context = propose,
                   .parent = command.span,
                   .name = "propose",
                   .start = timing.queued,
                   .end = applied});
    record(kQueue, "queue", timing.queued, timing.proposed);
    record(kReplicate, "quorum", timing.proposed, timing.committed);
    RecordDisk(tracer, node, propose.Child(kReplicate), timing.proposed, timing.sync_began,
               timing.durable);
    record(kApply, "apply", std::max(timing.committed, timing.durable), applied);
  }
}

}  // namespace seshat
