// `seshat archive list|verify|promote`. None of them needs a running node.
#include <fmt/format.h>

#include <cstdint>
#include <filesystem>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <vector>

#include "archive_flags.h"
#include "commands.h"
#include "import_command.h"
#include "seshat/archive/clock_readings.h"
#include "seshat/base/try.h"
#include "seshat/offline/archive_restore.h"
#include "seshat/offline/archive_verification.h"

namespace seshat {
namespace {

struct ArchiveCommandFlags {
  ArchiveFlags source;
  bool as_json = false;
  std::string since;
  std::filesystem::path work_dir;
  std::string cluster_name;
  std::string at = "latest";
};

using ArchiveIntervals = google::protobuf::RepeatedPtrField<v1::ArchiveInterval>;

std::int64_t WallMsAt(const ArchiveCatalog& catalog, UnixMillis moment) {
  return ReadingAt(catalog.head(), moment).time.value;
}

nlohmann::json IntervalsAsJson(const ArchiveCatalog& catalog, const ArchiveIntervals& intervals) {
  nlohmann::json list = nlohmann::json::array();
  for (const v1::ArchiveInterval& each : intervals) {
    list.push_back({{"after_ms", WallMsAt(catalog, {each.after_ms()})},
                    {"before_ms", WallMsAt(catalog, {each.before_ms()})}});
  }
  return list;
}

void PrintCatalog(const std::string& cluster, const ArchiveCatalog& catalog) {
  const auto print = [&](const char* what, std::int64_t from_ms, std::int64_t to_ms) {
    fmt::print("  {:<11} {}  to  {}\n", what, MomentText(catalog, {from_ms}),
               MomentText(catalog, {to_ms}));
  };
  fmt::print("cluster {}\n", cluster);
  std::int64_t from_ms = catalog.Oldest().value;
  for (const v1::ArchiveInterval& gap : catalog.head().gaps()) {
    if (gap.after_ms() < from_ms) continue;
    print("restorable", from_ms, gap.after_ms());
    print("gap", gap.after_ms(), gap.before_ms());
    from_ms = gap.before_ms();
  }
  print("restorable", from_ms, catalog.Newest().value);
  for (const v1::ArchiveInterval& flush : catalog.head().flushes()) {
    print("flush", flush.after_ms(), flush.before_ms());
  }
  for (const v1::ArchiveClock& clock : catalog.head().clocks()) {
    if (clock.previous_until_ms() < catalog.Oldest().value) continue;
    print("clock jump", clock.previous_until_ms(), clock.from_ms());
  }
}

CommandResult RunArchiveList(const ArchiveCommandFlags& flags) {
  SESHAT_TRY_ASSIGN(const auto store, flags.source.OpenStore());
  SESHAT_TRY_ASSIGN(const std::vector<std::string> ids, ListArchivedClusters(*store));
  nlohmann::json clusters = nlohmann::json::array();
  for (const std::string& id : ids) {
    if (!id.starts_with(flags.source.cluster)) continue;
    ArchiveCatalog catalog(*store, id);
    SESHAT_TRY(catalog.Refresh());
    if (catalog.IsEmpty()) continue;
    if (!flags.as_json) PrintCatalog(id, catalog);
    clusters.push_back({{"cluster_id", id},
                        {"oldest_ms", WallMsAt(catalog, catalog.Oldest())},
                        {"newest_ms", WallMsAt(catalog, catalog.Newest())},
                        {"gaps", IntervalsAsJson(catalog, catalog.head().gaps())},
                        {"flushes", IntervalsAsJson(catalog, catalog.head().flushes())}});
  }
  if (clusters.empty()) return Fail(kExitUsage, store->Location() + " holds no restorable moment");
  if (flags.as_json) fmt::print("{}\n", nlohmann::json{{"clusters", clusters}}.dump(2));
  return 0;
}

CommandResult RunArchiveVerify(const ArchiveCommandFlags& flags) {
  const RestoreOutput output = RestoreOutputToTerminal();
  SESHAT_TRY_ASSIGN(ArchiveSource source, flags.source.Open());
  UnixMillis since;
  if (!flags.since.empty()) {
    SESHAT_TRY_ASSIGN(const RestoreTime time, ParseTimeFlag("--since", flags.since));
    SESHAT_TRY_ASSIGN(since, ResolveRestoreTime(source.catalog, time, output));
  }
  SESHAT_TRY_ASSIGN(const auto scratch, MakeRestoreScratch(flags.work_dir));
  const auto verified = VerifyArchive(source, since, scratch->data_dir() / "replay", output);
  EraseProgressLine();
  if (!verified) return Fail(kExitFailure, verified.error().message());
  fmt::print("Verified {} to {}; bases read: {}.\n", MomentText(source.catalog, verified->oldest),
             MomentText(source.catalog, verified->newest), verified->bases);
  for (const v1::ArchiveInterval& gap : source.catalog.head().gaps()) {
    if (gap.before_ms() <= since.value) continue;
    fmt::print("The gap from {} to {} cannot be restored.\n",
               MomentText(source.catalog, {gap.after_ms()}),
               MomentText(source.catalog, {gap.before_ms()}));
  }
  return 0;
}

CommandResult RunArchivePromote(const ArchiveCommandFlags& flags) {
  SESHAT_TRY_ASSIGN(const RestoreTime at, ParseTimeFlag("--at", flags.at));
  SESHAT_TRY_ASSIGN(const auto store, flags.source.OpenStore());
  std::string id = flags.source.cluster;
  if (id.empty()) {
    SESHAT_TRY_ASSIGN(id, SourceOfStandby(*store, flags.cluster_name));
  }
  SESHAT_TRY_ASSIGN(ArchiveSource source, OpenArchive(store, id));
  SESHAT_TRY_ASSIGN(const UnixMillis moment,
                    PromoteStandby(source, flags.cluster_name, at, RestoreOutputToTerminal()));
  fmt::print("Promoting the standby at {}\n", MomentText(source.catalog, moment));
  fmt::print("Each `seshat restore --follow` exits when its node can be started.\n");
  return 0;
}

}  // namespace

void AddArchiveCommands(CLI::App& app) {
  CLI::App& archive =
      *app.add_subcommand("archive", "Check a continuous backup, or promote its standby")
           ->require_subcommand(1);
  const auto flags = std::make_shared<ArchiveCommandFlags>();
  const auto add = [&](const char* name, const char* help, auto run) -> CLI::App& {
    CLI::App& command = *archive.add_subcommand(name, help);
    flags->source.AddTo(command, "the archive: a directory or s3://BUCKET/PREFIX");
    SetAction(command, [flags, run] { return run(*flags); });
    return command;
  };
  add("list", "Show the restorable times, gaps and flushes", RunArchiveList)
      .add_flag("--json", flags->as_json, "print JSON");

  CLI::App& verify = add("verify", "Replay the archive, and check all digests", RunArchiveVerify);
  AddOption(verify, "--since", flags->since, "TIME", "skip the moments before this one");
  AddOption(verify, "--work-dir", flags->work_dir, "DIR",
            "where to put a temporary copy of all shards; default: the current directory");

  CLI::App& promote = add("promote", "Make all nodes of a standby finish", RunArchivePromote);
  AddOption(promote, "--cluster-name", flags->cluster_name, "NAME",
            "as given to `seshat restore --follow`");
  AddOption(promote, "--at", flags->at, "TIME", "the moment to finish at; default: latest");
}

}  // namespace seshat
