#include "status_output.h"

#include <fmt/chrono.h>
#include <fmt/format.h>

#include <algorithm>
#include <string_view>
#include <vector>

#include "seshat/base/ids.h"

namespace seshat {
namespace {

std::string NumberOrDash(std::uint64_t number) {
  return number == 0 ? "-" : std::to_string(number);
}

// "-", "8", "8 (fetching 20)"
std::string SnapshotText(const v1::GroupReport& group) {
  std::string text = NumberOrDash(group.snapshot());
  if (group.fetching_snapshot() != 0) {
    text += fmt::format(" (fetching {})", group.fetching_snapshot());
  }
  return text;
}

// Empty without lines. One dead node can make a line for each of hundreds of shards.
std::string Section(std::string_view heading, const std::vector<std::string>& lines) {
  constexpr std::size_t kLinesMax = 20;
  if (lines.empty()) return "";
  std::string out = fmt::format("\n{}:\n", heading);
  for (std::size_t i = 0; i < std::min(lines.size(), kLinesMax); ++i) out += "  " + lines[i] + "\n";
  if (lines.size() <= kLinesMax) return out;
  return out + fmt::format("  and {} more; --json has all\n", lines.size() - kLinesMax);
}

std::string MovesSection(const google::protobuf::RepeatedPtrField<v1::ShardReport>& shards) {
  std::vector<std::string> lines;
  for (const v1::ShardReport& shard : shards) {
    if (shard.moving_to() != 0) lines.push_back(SlotMoveText(shard) + ": " + shard.moving_reason());
    if (AreReplicasMoving(shard)) {
      lines.push_back(ReplicaMoveText(shard) + ": " + shard.wanted_reason());
    }
  }
  return Section("moving", lines);
}

// What each node has of the shards with slots.
std::string SharesSection(const v1::StatusReport& report) {
  const auto has_slots = [](const v1::ShardReport& shard) { return shard.slot_count() > 0; };
  std::vector<std::vector<std::string>> rows = {
      {"NODE", "REPLICAS", "SIZE", "LEADS", "COMMANDS/S", "CPU"}};
  for (const v1::MemberReport& member : report.nodes()) {
    std::uint64_t replicas = 0;
    std::uint64_t bytes = 0;
    std::uint64_t leads = 0;
    std::uint64_t load = 0;
    for (const v1::ShardReport& shard : report.shards()) {
      const bool is_there = shard.shard_id() == kFirstDataGroup.value() ||
                            std::ranges::count(shard.replicas(), member.node_id()) > 0;
      if (!has_slots(shard) || !is_there) continue;
      ++replicas;
      bytes += shard.bytes();
      if (shard.leader() != member.node_id()) continue;
      ++leads;
      load += shard.commands_per_second();
    }
    rows.push_back({std::to_string(member.node_id()), std::to_string(replicas), SizeText(bytes),
                    std::to_string(leads), std::to_string(load),
                    fmt::format("{}%", member.cpu_percent())});
  }
  return fmt::format("\nshards with slots: {} (`seshat shard list` shows each)\n{}",
                     std::ranges::count_if(report.shards(), has_slots), AlignedRows(rows));
}

std::string LimitSection(const v1::LimitReport& limit) {
  if (limit.kind().empty()) return "";
  std::vector<std::string> lines = {limit.summary()};
  if (!limit.busy_keys().empty()) {
    lines.push_back(
        fmt::format("Its busiest keys: \"{}\"", fmt::join(limit.busy_keys(), "\", \"")));
  }
  if (!limit.advice().empty()) lines.push_back(limit.advice());
  // A smaller share neither prevents a split nor limits the cluster.
  const bool spans = limit.spanning_percent() >= 10 || limit.kind() == "coordinator";
  if (spans && limit.spanning_percent() > 0) {
    lines.push_back(fmt::format(
        "{}% of the commands need the coordinator when their keys are in several shards.",
        limit.spanning_percent()));
  }
  if (spans && !limit.spanning_prefixes().empty()) {
    lines.push_back(fmt::format("Prefixes that need a hash tag: \"{}\"",
                                fmt::join(limit.spanning_prefixes(), "\", \"")));
  }
  const auto would = [](bool helps) { return helps ? "would" : "would not"; };
  lines.push_back(fmt::format("More nodes {} help. The mode `cluster` {} help.",
                              would(limit.more_nodes_help()), would(limit.cluster_mode_helps())));
  return Section("what limits the cluster", lines);
}

std::string ArchiveSection(const v1::ArchiveHealth& archive) {
  if (archive.location().empty()) return "";
  const auto utc = [](std::int64_t ms) {
    return fmt::format("{:%F %T} UTC", fmt::gmtime(ms / 1000));
  };
  // Rounded up, so that the printed time can be restored.
  const std::int64_t first_second_ms = std::min(archive.oldest_ms() + 999, archive.newest_ms());
  std::vector<std::string> lines = {
      archive.newest_ms() == 0
          ? "no restorable moment is known yet"
          : fmt::format("restorable from {} to {} ({} s ago)", utc(first_second_ms),
                        utc(archive.newest_ms()), archive.age_ms() / 1000)};
  if (archive.gaps() > 0) {
    lines.push_back(fmt::format("gaps: {} (`seshat archive list` shows each)", archive.gaps()));
  }
  return Section("archive " + archive.location(), lines);
}

}  // namespace

std::string AlignedRows(const std::vector<std::vector<std::string>>& rows) {
  std::vector<std::size_t> widths(rows.front().size(), 0);
  for (const auto& row : rows) {
    for (std::size_t i = 0; i < row.size(); ++i) widths[i] = std::max(widths[i], row[i].size());
  }
  std::string out;
  for (const auto& row : rows) {
    std::string line;
    for (std::size_t i = 0; i < row.size(); ++i) {
      line += i + 1 < row.size() ? fmt::format("{:<{}}  ", row[i], widths[i]) : row[i];
    }
    out += line + "\n";
  }
  return out;
}

std::string SizeText(std::uint64_t bytes) {
  const auto value = static_cast<double>(bytes);
  if (bytes < 1 << 10) return fmt::format("{} bytes", bytes);
  if (bytes < 1 << 20) return fmt::format("{:.1f} KiB", value / (1 << 10));
  if (bytes < 1 << 30) return fmt::format("{:.1f} MiB", value / (1 << 20));
  return fmt::format("{:.1f} GiB", value / (1 << 30));
}

std::string OrDash(const std::string& text) {
  return text.empty() ? "-" : text;
}

bool AreReplicasMoving(const v1::ShardReport& shard) {
  return !std::ranges::equal(shard.replicas(), shard.wanted());
}

std::string ReplicaMoveText(const v1::ShardReport& shard) {
  return fmt::format("shard {} moves from nodes {} to {}", shard.shard_id(),
                     fmt::join(shard.replicas(), ","), fmt::join(shard.wanted(), ","));
}

std::string SlotMoveText(const v1::ShardReport& shard) {
  return fmt::format("shard {} gives slots {} to shard {} ({})", shard.shard_id(),
                     shard.moving_slots(), shard.moving_to(),
                     shard.is_handed_over() ? "handed over, removing their keys"
                     : shard.is_canceling() ? "canceling"
                                            : fmt::format("{} keys copied", shard.keys_moved()));
}

std::string ToShardTable(const google::protobuf::RepeatedPtrField<v1::ShardReport>& shards) {
  std::vector<std::vector<std::string>> rows = {
      {"SHARD", "LEADER", "NODES", "KEYS", "SIZE", "COMMANDS/S", "SLOTS"}};
  for (const v1::ShardReport& shard : shards) {
    rows.push_back({std::to_string(shard.shard_id()), NumberOrDash(shard.leader()),
                    shard.shard_id() == kFirstDataGroup.value()
                        ? "all"
                        : fmt::format("{}", fmt::join(shard.replicas(), ",")),
                    std::to_string(shard.keys()), SizeText(shard.bytes()),
                    std::to_string(shard.commands_per_second()), shard.slots()});
  }
  return AlignedRows(rows) + MovesSection(shards);
}

std::string ToMemberTable(const google::protobuf::RepeatedPtrField<v1::MemberReport>& members) {
  std::vector<std::vector<std::string>> rows = {
      {"NODE", "STATE", "RESP", "INTERNAL", "ADMIN", "LINK"}};
  for (const v1::MemberReport& member : members) {
    rows.push_back({std::to_string(member.node_id()), member.state(),
                    OrDash(member.client_address()), OrDash(member.internal_address()),
                    OrDash(member.admin_address()),
                    member.is_self()        ? "this node"
                    : member.is_connected() ? "connected"
                                            : "not connected"});
  }
  if (std::ranges::any_of(members, [](const auto& member) { return !member.zone().empty(); })) {
    auto row = rows.begin();
    row->emplace_back("ZONE");
    for (const v1::MemberReport& member : members) (++row)->push_back(OrDash(member.zone()));
  }
  if (std::ranges::any_of(members, [](const auto& member) { return !member.version().empty(); })) {
    auto row = rows.begin();
    row->insert(row->end(), {"VERSION", "COMMIT"});
    for (const v1::MemberReport& member : members) {
      (++row)->push_back(OrDash(member.version()));
      row->push_back(OrDash(member.commit()));
    }
  }
  return AlignedRows(rows);
}

std::string ToTable(const v1::StatusReport& report) {
  std::string out =
      fmt::format("cluster {}, seen from node {} (seshat {}{}, up {} s)\n\n",
                  OrDash(report.cluster_id()), report.node_id(), report.version(),
                  report.commit().empty() ? "" : ", commit " + report.commit(), report.uptime_s());
  out += ToMemberTable(report.nodes()) + "\n";
  std::vector<std::vector<std::string>> rows;
  rows = {{"GROUP", "ROLE", "LEADER", "TERM", "COMMIT", "APPLIED", "LAG", "QUORUM", "SNAPSHOT"}};
  for (const v1::GroupReport& group : report.groups()) {
    if (group.group_id() > kFirstDataGroup.value()) continue;
    rows.push_back({group.name(), group.role(), NumberOrDash(group.leader()),
                    std::to_string(group.term()), std::to_string(group.commit()),
                    std::to_string(group.applied()), std::to_string(group.lag_entries()),
                    group.has_quorum() ? "yes" : "no", SnapshotText(group)});
  }
  out += AlignedRows(rows);
  if (report.shards_size() > 1) out += SharesSection(report);
  out += MovesSection(report.shards());
  out += Section("the balancer's latest steps",
                 {report.balancer_steps().begin(), report.balancer_steps().end()});
  out += LimitSection(report.limit());
  out += ArchiveSection(report.archive());
  const std::string& tolerance = report.fault_tolerance().summary();
  if (!tolerance.empty()) out += "\n" + tolerance + "\n";
  if (report.expiry_held()) {
    out +=
        "\nAn import holds expiry: until the cutover, no key expires and other clients cannot "
        "write.\nIf the import was abandoned, send SESHAT.EXPIRY RELEASE with a Redis client.\n";
  }
  std::vector<std::string> problems(report.problems().begin(), report.problems().end());
  for (const v1::MemberReport& member : report.nodes()) {
    if (member.problem().empty()) continue;
    problems.push_back(fmt::format("node {}: {}", member.node_id(), member.problem()));
  }
  for (const v1::GroupReport& group : report.groups()) {
    if (group.problem().empty()) continue;
    problems.push_back(fmt::format("group {}: {}", group.name(), group.problem()));
  }
  return out + (problems.empty() ? "\nhealthy\n" : Section("problems", problems));
}

}  // namespace seshat
