#include "follow/source_statistics.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <cstdint>
#include <map>
#include <sstream>
#include <string>
#include <string_view>
#include <vector>

#include "command_words.h"
#include "filter/command_filter.h"
#include "server_link.h"
#include "seshat/base/integer_text.h"
#include "seshat/rdb/quoted_text.h"
#include "source_primaries.h"

namespace seshat {
namespace {

// Of a line such as "cmdstat_set:calls=2,usec=9,failed_calls=1".
std::int64_t StatisticOf(std::string_view line, std::string_view label) {
  const std::size_t found = line.find(label);
  if (found == std::string_view::npos) return 0;
  line.remove_prefix(found + label.size());
  return ParseInteger(line.substr(0, line.find_first_of(",\r"))).value_or(0);
}

// Also true if the server does not tell.
bool MayWrite(ServerLink& link, const std::string& name) {
  const Reply info = link.Try({"COMMAND", "INFO", name});
  const Reply& flags = ItemOf(ItemOf(info, 0), 2);
  return flags.IsNull() || std::ranges::count(flags.items, "write", &Reply::text) > 0;
}

// Which calls of a write command CommandReplay refuses. Empty: none.
std::string_view RefusedCalls(const std::string& name, const WriteRules& rules, bool is_sharded) {
  if (name == "sort") return "one with BY, ALPHA and STORE";
  if (name == "bitop") return "one with DIFF, DIFF1, ANDOR or ONE";
  if (IsAnyOf(name, {"zinterstore", "zunionstore"})) return "one with AGGREGATE COUNT";
  if (is_sharded && IsAnyOf(name, {"flushall", "flushdb", "restore-asking"})) return "the next one";
  // Redis replicates INCREX as SET.
  const bool is_followed =
      rules.target.Has(name) ||
      IsAnyOf(name, {"increx", "restore-asking", "xcfgset", "xidmprecord"}) ||
      (rules.filter.selection.skips_unsupported && IsCommandOfForeignType(name));
  return is_followed ? "" : "the next one";
}

}  // namespace

void WarnOfUnfollowableCommands(ImportRun& run) {
  constexpr std::string_view kPrefix = "cmdstat_";
  const std::vector<SourcePrimary> primaries = FindPrimaries({*run.options.server});
  const auto refused = [&](const std::string& name) {
    return RefusedCalls(name, run.rules, primaries.size() > 1);
  };
  std::map<std::string, std::uint64_t> calls;
  for (const SourcePrimary& primary : primaries) {
    ServerLink link(primary.endpoint);
    std::istringstream lines(link.Try({"INFO", "commandstats"}).text);
    if (!lines.view().contains(kPrefix)) {
      run.report.Notice(link.name() +
                        " has no INFO commandstats, so its commands were not checked");
    }
    for (std::string line; std::getline(lines, line);) {
      if (!line.starts_with(kPrefix)) continue;
      const std::string name = LowerCaseName(line.substr(0, line.find(':')).substr(kPrefix.size()));
      const std::int64_t count = StatisticOf(line, ":calls=") - StatisticOf(line, "failed_calls=");
      if (count <= 0 || refused(name).empty() || !MayWrite(link, name)) continue;
      calls[name] += static_cast<std::uint64_t>(count);
    }
  }
  for (const auto& [name, count] : calls) {
    std::string shown = EscapedText(name);
    for (char& c : shown) c = static_cast<char>(std::toupper(c));
    run.report.Notice(fmt::format("warning: the source has had {} of {}; --follow would stop at {}",
                                  Counted(count, "call"), shown, refused(name)));
  }
}

}  // namespace seshat
