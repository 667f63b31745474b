// The spans of a request, except those of its way through the log, which the Raft driver records.
#pragma once

#include <cstdint>
#include <string_view>

#include "seshat/base/time.h"
#include "seshat/clients/environment.h"
#include "seshat/commands/command_spec.h"
#include "seshat/ports/tracer.h"
#include "seshat/routing/stage.h"

namespace seshat {

// By their numbers below the request (TraceContext::Child).
enum class RequestPart : std::uint64_t {
  kParse = 100,
  kReply,
  kReadIndex,
  kForward
};  // the last may have further numbers

// Not set: it is not traced.
inline TraceContext BeginTrace(const Environment& env) {
  return env.ports.tracer == nullptr ? TraceContext() : env.ports.tracer->Begin();
}

// A part that ends now, if it is wanted. `number`: of parts of one kind, which may come repeatedly.
void TracePart(const Environment& env, const TraceContext& request, RequestPart part,
               std::string_view name, MonotonicTime start, std::uint64_t number = 0);
// Where it stands, for what happens within it.
TraceContext PartOf(const TraceContext& request, RequestPart part, std::uint64_t number = 0);

// A stage whose replies are on their way to the client. `done_at`: when the last of them was there.
void TraceStage(const Environment& env, const Stage& stage, MonotonicTime done_at);

// A command that was answered on the spot.
void TraceCommand(const Environment& env, const CommandSpec& spec, MonotonicTime start,
                  MonotonicTime end);

}  // namespace seshat
