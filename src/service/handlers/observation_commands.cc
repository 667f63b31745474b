// Commands that show what others do: MONITOR, SLOWLOG, LATENCY. Source: Redis 7.0.15, slowlog.c and
// latency.c.
#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

Reply Monitor(Session& session, Arguments /*arguments*/) {
  if (!std::exchange(session.is_monitor, true)) session.node->clients.monitors.Add(session.inbox);
  return Reply::Ok();
}

// Tools ask for them. There are none.
Reply ModuleList(Session& /*session*/, Arguments /*arguments*/) {
  return Reply::Array({});
}

// --- SLOWLOG.

Reply SlowLogGet(Session& session, Arguments arguments) {
  constexpr std::int64_t kUsual = 10;
  const std::optional<std::int64_t> count =
      arguments.size() == 3 ? ParseInteger(arguments[2]) : kUsual;
  if (arguments.size() > 3) return WrongArity("slowlog|get");
  if (!count || *count < -1) {
    return Reply::Error("ERR count should be greater than or equal to -1");
  }
  std::vector<Reply> entries;
  for (const SlowCommand& slow :
       session.node->clients.slow_log.Newest(static_cast<std::size_t>(*count))) {
    entries.push_back(Reply::Array(
        {IntegerReply(slow.id), Reply::Integer(slow.at.value / 1000),
         Reply::Integer(std::chrono::duration_cast<std::chrono::microseconds>(slow.took).count()),
         Reply::Array(BulkItems(slow.arguments)), Reply::Bulk(slow.address),
         Reply::Bulk(slow.client_name)}));
  }
  return Reply::Array(std::move(entries));
}

Reply SlowLogLength(Session& session, Arguments /*arguments*/) {
  return IntegerReply(session.node->clients.slow_log.size());
}

Reply SlowLogReset(Session& session, Arguments /*arguments*/) {
  session.node->clients.slow_log.Clear();
  return Reply::Ok();
}

// --- LATENCY.

Reply LatencyHistory(Session& session, Arguments arguments) {
  std::vector<Reply> samples;
  const auto events = session.node->clients.latency.Events();
  if (const auto event = events.find(arguments[2]); event != events.end()) {
    for (const LatencyMonitor::Sample& sample : event->second.samples) {
      samples.push_back(
          Reply::Array({Reply::Integer(sample.at_s), Reply::Integer(sample.took_ms)}));
    }
  }
  return Reply::Array(std::move(samples));
}

Reply LatencyLatest(Session& session, Arguments /*arguments*/) {
  std::vector<Reply> latest;
  for (const auto& [name, event] : session.node->clients.latency.Events()) {
    const LatencyMonitor::Sample& last = event.samples.back();
    latest.push_back(Reply::Array({Reply::Bulk(name), Reply::Integer(last.at_s),
                                   Reply::Integer(last.took_ms), Reply::Integer(event.max_ms)}));
  }
  return Reply::Array(std::move(latest));
}

Reply LatencyReset(Session& session, Arguments arguments) {
  LatencyMonitor& latency = session.node->clients.latency;
  if (arguments.size() == 2) return IntegerReply(latency.Clear());
  return Reply::Integer(std::ranges::count_if(
      arguments.subspan(2), [&](std::string_view event) { return latency.Clear(event); }));
}

// A column for each sample, the newest on the right; the highest has four rows.
Reply LatencyGraph(Session& session, Arguments arguments) {
  const auto events = session.node->clients.latency.Events();
  const auto found = events.find(arguments[2]);
  if (found == events.end()) {
    return ErrorQuoting(
        fmt::format("ERR No samples available for event '{}'", QuotableText(arguments[2])));
  }
  const std::deque<LatencyMonitor::Sample>& samples = found->second.samples;
  const auto [low, high] = std::ranges::minmax(samples, {}, &LatencyMonitor::Sample::took_ms);
  std::string graph =
      fmt::format("{} - high {} ms, low {} ms (all time high {} ms)\n{}\n", found->first,
                  high.took_ms, low.took_ms, found->second.max_ms, std::string(80, '-'));
  constexpr std::int64_t kRows = 4;
  for (std::int64_t row = kRows; row > 0; --row) {
    for (const LatencyMonitor::Sample& sample : samples) {
      const std::int64_t height =
          (sample.took_ms * kRows + high.took_ms - 1) / std::max<std::int64_t>(high.took_ms, 1);
      graph += height >= row ? '#' : ' ';
    }
    graph += '\n';
  }
  return Reply::Verbatim(std::move(graph));
}

Reply LatencyDoctor(Session& session, Arguments /*arguments*/) {
  Subsystems& node = *session.node;
  const std::uint64_t threshold_ms = node.env.settings.latency_above_ms.load();
  const auto events = node.clients.latency.Events();
  if (events.empty()) {
    return Reply::Verbatim(
        threshold_ms == 0
            ? std::string("Nothing is measured: CONFIG SET latency-monitor-threshold <ms> first.\n")
            : fmt::format("No command took {} ms or longer on this node.\n", threshold_ms));
  }
  std::string report;
  for (const auto& [name, event] : events) {
    report +=
        fmt::format("{}: {} of the last seconds had one of {} ms or longer, the worst {} ms.\n",
                    name, event.samples.size(), threshold_ms, event.max_ms);
  }
  report +=
      "SLOWLOG GET names the commands. A write waits for the disks of a majority: `seshat status` "
      "and the metrics show how long they take.\n";
  return Reply::Verbatim(std::move(report));
}

Reply HistogramOf(const CommandStats& command) {
  std::vector<Reply> buckets;
  std::uint64_t below = 0;
  for (std::size_t i = 0; i < command.by_duration.size(); ++i) {
    if (command.by_duration[i] == 0) continue;
    below += command.by_duration[i];
    buckets.push_back(Reply::Integer(std::int64_t{1} << i));
    buckets.push_back(IntegerReply(below));
  }
  return Reply::Map({Reply::Bulk("calls"), IntegerReply(command.calls),
                     Reply::Bulk("histogram_usec"), Reply::Map(std::move(buckets))});
}

// LATENCY HISTOGRAM [command ...]
Reply LatencyHistogram(Session& session, Arguments arguments) {
  const std::vector<CommandStats> all = session.node->clients.metrics.ByCommand();
  std::vector<Reply> histograms;
  const auto add = [&](std::string_view wanted) {
    for (const CommandStats& command : all) {
      const std::string_view parent = command.name.substr(0, command.name.find('|'));
      if (!wanted.empty() && !EqualsIgnoringCase(wanted, command.name) &&
          !EqualsIgnoringCase(wanted, parent)) {
        continue;
      }
      histograms.push_back(Reply::Bulk(std::string(command.name)));
      histograms.push_back(HistogramOf(command));
    }
  };
  if (arguments.size() == 2) add("");
  for (std::string_view name : arguments.subspan(2)) add(name);
  return Reply::Map(std::move(histograms));
}

}  // namespace

std::span<const CommandSpec> ObservationCommands() {
  constexpr auto kAdmin = kAnyTime | CommandFlag::kAdmin | CommandFlag::kNoScript;

  static constexpr CommandSpec kLatency[] = {
      NodeCommand("latency|doctor", 2, kAdmin, {}, LatencyDoctor),
      NodeCommand("latency|graph", 3, kAdmin, {}, LatencyGraph),
      NodeCommand("latency|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("latency|histogram", -2, kAdmin, {}, LatencyHistogram),
      NodeCommand("latency|history", 3, kAdmin, {}, LatencyHistory),
      NodeCommand("latency|latest", 2, kAdmin, {}, LatencyLatest),
      NodeCommand("latency|reset", -2, kAdmin, {}, LatencyReset),
  };
  static constexpr CommandSpec kModule[] = {
      NodeCommand("module|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("module|list", 2, kAdmin, {}, ModuleList),
  };
  static constexpr CommandSpec kSlowLog[] = {
      NodeCommand("slowlog|get", -2, kAdmin, {}, SlowLogGet),
      NodeCommand("slowlog|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("slowlog|len", 2, kAdmin, {}, SlowLogLength),
      NodeCommand("slowlog|reset", 2, kAdmin, {}, SlowLogReset),
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "latency", .arity = -2, .subcommands = kLatency},
      {.full_name = "module", .arity = -2, .subcommands = kModule},
      NodeCommand("monitor", 1,
                  kAdmin | CommandFlag::kAudited | CommandFlag::kNoMulti | CommandFlag::kAlone, {},
                  Monitor),
      {.full_name = "slowlog", .arity = -2, .subcommands = kSlowLog},
  };
  return kCommands;
}

}  // namespace seshat
