// EntryTiming: the way of a leader's own log entry, for metrics and traces.
#pragma once

#include <memory>
#include <vector>

#include "seshat/base/ids.h"
#include "seshat/base/time.h"
#include "seshat/base/trace_context.h"
#include "seshat/ports/tracer.h"

namespace seshat {

struct EntryTiming {
  MonotonicTime queued;                   // its first command was proposed
  MonotonicTime proposed;                 // it went into the log, and on its way to the followers
  MonotonicTime sync_began = {};          // here; 0: not known
  MonotonicTime durable = {};             // here
  MonotonicTime committed = {};           // durable on a majority
  std::vector<TraceContext> traces = {};  // of the commands in it
};

// An append with a traced entry in it, at the follower that writes it.
struct FollowerTiming {
  TraceContext trace;  // of the leader's entry
  MonotonicTime received;
};

// The context that the entry's followers go on with.
TraceContext FollowerTrace(const TraceContext& command);

// Records the spans of an entry that has been applied at `applied`.
void RecordEntry(Tracer& tracer, NodeId node, const EntryTiming& timing, MonotonicTime applied);
// Records the spans of a write to this node's disk.
void RecordDisk(Tracer& tracer, NodeId node, const TraceContext& parent, MonotonicTime start,
                MonotonicTime sync_began, MonotonicTime durable);

}  // namespace seshat
