// The text is words, a version first, with a line for each primary:
//
//   VERSION OWNER SEQUENCE PHASE KEYS SHIFTED-KEYS SHIFTED-FIELDS [checked|unchecked]
//   SLOTS REPLICATION-ID OFFSET DATABASE [APPLIED-COUNT]
//   [replicas HOST:PORT...]
//   [groups]
//   [inexact-streams]
//   [json-commands]
//   [filter FLAGS]
//
// The version is 1 if the import shifts times, and otherwise 2.
#include "checkpoint.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <sstream>

namespace seshat {
namespace {

constexpr std::string_view kPhaseNames[] = {"copy", "replay", "cutover", "failed"};
constexpr std::string_view kGroupsLine = "\ngroups";
constexpr std::string_view kInexactStreamsLine = "\ninexact-streams";
constexpr std::string_view kJsonCommandsLine = "\njson-commands";
constexpr std::string_view kFilterLine = "\nfilter ";

}  // namespace

bool ImportCheckpoint::CanResume() const {
  return phase == ImportPhase::kReplay && !primaries.empty() &&
         std::ranges::all_of(primaries, [](const auto& each) { return each.position.has_value(); });
}

bool ImportCheckpoint::IsWithinTransaction() const {
  return std::ranges::any_of(primaries, [](const auto& each) {
    return each.position && each.position->applied_count > 0;
  });
}

std::string EncodeCheckpoint(const ImportCheckpoint& checkpoint) {
  std::string text =
      fmt::format("{} {} {} {} {} {:d} {:d} {}", checkpoint.shifts_times ? 1 : 2, checkpoint.owner,
                  checkpoint.sequence, kPhaseNames[static_cast<std::size_t>(checkpoint.phase)],
                  checkpoint.key_count, checkpoint.has_shifted_keys, checkpoint.has_shifted_fields,
                  checkpoint.is_unchecked ? "unchecked" : "checked");
  for (const FollowedPrimary& primary : checkpoint.primaries) {
    const StreamPosition position = primary.position.value_or(StreamPosition{"?", 0, 0});
    text += fmt::format("\n{} {} {} {}", primary.slots, position.replication_id, position.offset,
                        position.database);
    if (position.applied_count > 0) text += fmt::format(" {}", position.applied_count);
  }
  if (!checkpoint.replicas.empty()) text += "\nreplicas";
  for (const std::string& replica : checkpoint.replicas) text += " " + replica;
  if (checkpoint.has_groups) text += kGroupsLine;
  if (checkpoint.may_have_inexact_streams) text += kInexactStreamsLine;
  if (checkpoint.has_json_commands) text += kJsonCommandsLine;
  if (!checkpoint.filter.empty()) text.append(kFilterLine).append(checkpoint.filter);
  return text;
}

std::optional<ImportCheckpoint> DecodeCheckpoint(std::string text) {
  const std::size_t first_line_end = std::min(text.find('\n'), text.size());
  if (!text.substr(0, first_line_end).ends_with("checked"))
    text.insert(first_line_end, " unchecked");
  const std::size_t filter_at = text.find(kFilterLine);
  std::istringstream in(
      text.substr(0, std::min({filter_at, text.find(kGroupsLine), text.find(kInexactStreamsLine),
                               text.find(kJsonCommandsLine)})));
  ImportCheckpoint checkpoint{.has_groups = text.contains(kGroupsLine),
                              .may_have_inexact_streams = text.contains(kInexactStreamsLine),
                              .has_json_commands = text.contains(kJsonCommandsLine)};
  if (filter_at != std::string::npos)
    checkpoint.filter = text.substr(filter_at + kFilterLine.size());
  std::string version;
  std::string phase;
  std::string errors;
  in >> version >> checkpoint.owner >> checkpoint.sequence >> phase >> checkpoint.key_count >>
      checkpoint.has_shifted_keys >> checkpoint.has_shifted_fields >> errors;
  checkpoint.shifts_times = version == "1";
  checkpoint.is_unchecked = errors == "unchecked";
  const auto* const found = std::ranges::find(kPhaseNames, phase);
  if (found == std::end(kPhaseNames)) return std::nullopt;
  checkpoint.phase = static_cast<ImportPhase>(found - std::begin(kPhaseNames));
  std::string slots;
  StreamPosition position;
  while (in >> slots && slots != "replicas" &&
         in >> position.replication_id >> position.offset >> position.database) {
    position.applied_count = 0;
    if (in.peek() == ' ') in >> position.applied_count;
    checkpoint.primaries.push_back({slots, position});
    if (position.replication_id == "?") checkpoint.primaries.back().position.reset();
  }
  for (std::string replica; in >> replica;) checkpoint.replicas.insert(replica);
  if (EncodeCheckpoint(checkpoint) != text) return std::nullopt;
  return checkpoint;
}

}  // namespace seshat
