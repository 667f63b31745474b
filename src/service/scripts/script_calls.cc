#include "scripts/script_calls.h"

#include <algorithm>
#include <utility>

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

}  // namespace seshat
