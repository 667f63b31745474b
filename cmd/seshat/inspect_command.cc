// `seshat inspect`: changes nothing, and exits with 1 if it finds damage.
#include <fmt/format.h>

#include <charconv>
#include <memory>
#include <optional>
#include <string_view>

#include "commands.h"
#include "inspection_output.h"
#include "seshat/admin/operator_output.h"

namespace seshat {
namespace {

struct InspectFlags {
  InspectionOptions options;
  std::string group;    // a name or a number; empty: all
  std::string entries;  // "FROM:TO"; empty: none
  bool as_json = false;
};

// False for what is no number. `bound` stays empty for an empty text.
bool ParseBound(std::string_view text, std::optional<LogIndex>& bound) {
  if (text.empty()) return true;
  std::uint64_t index = 0;
  const auto [rest, error] = std::from_chars(text.data(), text.data() + text.size(), index);
  if (error != std::errc() || rest != text.data() + text.size()) return false;
  bound = LogIndex(index);
  return true;
}

// False for what is no range; ":" alone is all there is.
bool ParseEntries(std::string_view text, InspectionOptions& options) {
  const std::size_t colon = text.find(':');
  if (colon == std::string_view::npos) return false;
  if (!ParseBound(text.substr(0, colon), options.entries_from) ||
      !ParseBound(text.substr(colon + 1), options.entries_to)) {
    return false;
  }
  if (!options.entries_from) options.entries_from = LogIndex(0);
  return !options.entries_to || *options.entries_from <= *options.entries_to;
}

CommandResult RunInspect(const InspectFlags& flags) {
  InspectionOptions options = flags.options;
  options.group = ParseGroupName(flags.group);
  if (!flags.group.empty() && !options.group) {
    return Fail(kExitUsage,
                "--group " + flags.group + ": allowed: data, system, or a group's number");
  }
  if (!flags.entries.empty() && !ParseEntries(flags.entries, options)) {
    return Fail(kExitUsage,
                "--entries " + flags.entries + ": allowed: FROM:TO; either index may be omitted");
  }
  const Result<DirectoryInspection> inspection = InspectDirectory(options);
  if (!inspection) return Fail(kExitUsage, inspection.error().message());
  fmt::print("{}", flags.as_json ? ToJson(*inspection) : ToTable(*inspection));
  return inspection->damage.empty() ? 0 : kExitFailure;
}

}  // namespace

void AddInspectCommand(CLI::App& app) {
  CLI::App& inspect =
      *app.add_subcommand("inspect", "Show and check a stopped node's data directory, read-only");
  const auto flags = std::make_shared<InspectFlags>();
  AddOption(inspect, "--data-dir", flags->options.data_dir, "DIR", "the node's data directory")
      ->required();
  AddOption(inspect, "--group", flags->group, "G",
            "data, system, or a number; default: all groups");
  AddOption(inspect, "--entries", flags->entries, "FROM:TO", "show these log entries, inclusive");
  inspect.add_flag("--values", flags->options.with_arguments,
                   "show the arguments of their commands");
  inspect.add_flag("--json", flags->as_json, "print JSON");
  SetAction(inspect, [flags] { return RunInspect(*flags); });
}

}  // namespace seshat
