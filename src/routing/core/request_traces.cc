#include "seshat/routing/request_traces.h"

#include <algorithm>
#include <string>

#include "seshat/ports/tracer.h"

namespace seshat {
namespace {

// The text of the first error among the replies; empty: there is none.
std::string_view FirstError(const Stage& stage) {
  for (const Stage::Answer& answer : stage.answers()) {
    if (answer.reply.IsError()) return answer.reply.text;
  }
  return {};
}

// An error may quote arguments, such as the password of a mistyped AUTH.
std::string_view WithoutQuotedArguments(std::string_view error) {
  return error.substr(0, error.find(" '"));
}

std::string_view NameOf(const CommandSpec* spec) {
  return spec == nullptr ? "unknown" : spec->full_name;
}

}  // namespace

TraceContext PartOf(const TraceContext& request, RequestPart part, std::uint64_t number) {
  return request.Child(static_cast<std::uint64_t>(part) + number);
}

void TracePart(const Environment& env, const TraceContext& request, RequestPart part,
               std::string_view name, MonotonicTime start, std::uint64_t number) {
  if (!request.IsSet()) return;
  const MonotonicTime now = env.Now();
  if (!env.ports.tracer->Wants(request, now - start)) return;
  env.ports.tracer->Record({.context = PartOf(request, part, number),
                            .parent = request.span,
                            .name = name,
                            .start = start,
                            .end = now});
}

void TraceStage(const Environment& env, const Stage& stage, MonotonicTime done_at) {
  const TraceContext& trace = stage.trace();
  if (!trace.IsSet() || stage.answers().empty()) return;
  const bool is_parsed = stage.received_at() != MonotonicTime();
  const MonotonicTime start = is_parsed ? stage.received_at() : stage.started_at();
  const MonotonicTime now = env.Now();
  Tracer& tracer = *env.ports.tracer;
  if (!tracer.Wants(trace, now - start)) return;
  const std::string commands = std::to_string(stage.answers().size());
  tracer.Record({.context = trace,
                 .name = NameOf(stage.answers().front().spec),
                 .start = start,
                 .end = now,
                 .attributes = {{"commands", commands}},
                 .error = WithoutQuotedArguments(FirstError(stage))});
  if (is_parsed) {
    tracer.Record({.context = PartOf(trace, RequestPart::kParse),
                   .parent = trace.span,
                   .name = "parse",
                   .start = start,
                   .end = stage.started_at()});
  }
  tracer.Record({.context = PartOf(trace, RequestPart::kReply),
                 .parent = trace.span,
                 .name = "reply",
                 .start = done_at,
                 .end = now});
}

void TraceCommand(const Environment& env, const CommandSpec& spec, MonotonicTime start,
                  MonotonicTime end) {
  Tracer* const tracer = env.ports.tracer;
  if (tracer == nullptr) return;
  const TraceContext trace = tracer->Begin();
  if (!tracer->Wants(trace, end - start)) return;
  tracer->Record({.context = trace, .name = spec.full_name, .start = start, .end = end});
}

}  // namespace seshat
