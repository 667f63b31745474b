#include "scripts/script_calls.h"

#include <algorithm>
#include <utility>

#include "handlers/node_commands.h"
#include "service_context.h"

namespace seshat {
namespace {

constexpr std::size_t kMonitorLineBytesMax = 1 << 20;

}  // namespace

void ScriptCalls::Count(const CommandSpec& spec, bool is_error, Duration took) {
  auto& totals = *calls_.mutable_totals();
  const auto found = std::find_if(totals.begin(), totals.end(), [&](const auto& each) {
    return each.command() == spec.full_name && each.is_error() == is_error;
  });
  v1::ScriptCalls::Total& total = found == totals.end() ? *totals.Add() : *found;
  if (total.calls() == 0) total.set_command(std::string(spec.full_name));
  total.set_is_error(is_error);
  total.set_calls(total.calls() + 1);
  total.set_nanoseconds(total.nanoseconds() + took.count());
}

void ScriptCalls::AddLine(std::string line) {
  if (line_bytes_ + line.size() > kMonitorLineBytesMax) return;
  line_bytes_ += line.size();
  calls_.add_lines(std::move(line));
}

std::string ScriptCalls::Take() {
  std::string encoded = calls_.SerializeAsString();
  calls_.Clear();
  return encoded;
}

void ReportScriptCalls(ServiceContext& context, const std::string& encoded) {
  if (encoded.empty()) return;
  v1::ScriptCalls calls;
  if (!calls.ParseFromString(encoded)) return;
  for (const v1::ScriptCalls::Total& total : calls.totals()) {
    if (total.calls() == 0 || total.nanoseconds() < 0) continue;
    context.metrics.Record(AllCommands().FindByFullName(total.command()), total.is_error(),
                           Duration(total.nanoseconds()), total.calls());
  }
  for (const std::string& line : calls.lines()) context.monitors.Tell(line);
}

}  // namespace seshat
