// `seshat restore`: an archive or a backup goes into a node of a new cluster, or its keys into a
// running one. `seshat snapshot restore` is the case of a local backup and a new cluster.
#include <fmt/format.h>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <filesystem>
#include <functional>
#include <memory>
#include <nlohmann/json.hpp>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "archive_flags.h"
#include "commands.h"
#include "import_command.h"
#include "inspection_output.h"
#include "output_paths.h"
#include "seshat/admin/operator_output.h"
#include "seshat/archive/clock_readings.h"
#include "seshat/base/try.h"
#include "seshat/offline/archive_restore.h"
#include "seshat/offline/backup_objects.h"
#include "seshat/offline/key_extraction.h"
#include "seshat/offline/snapshot_restore.h"
#include "seshat/runtime/real_ports.h"

namespace seshat {
namespace {

constexpr std::size_t kRestoredMembersMax = 1000;

struct RestoreFlags {
  ArchiveFlags source;
  std::string at;
  std::filesystem::path work_dir;
  // Into a new cluster.
  RestoreOptions options;
  std::uint64_t node_id = 1;
  std::string initial_members;  // empty: this node alone
  bool follows = false;
  bool as_json = false;
  // Into a running cluster.
  std::vector<std::string> targets;
  LoginFlags login{"target", "SESHAT_TARGET_PASSWORD"};
  ImportOptions importing;
  bool is_dry_run = false;
};

void PrintRestored(const RestoreOptions& options, const RestoredDirectory& restored) {
  fmt::print("restored {} to {} for node {}\n", restored.snapshot, options.data_dir.string(),
             options.node.value());
  fmt::print("  cluster    {}, new; it was {}\n", restored.cluster_id, restored.former_cluster_id);
  fmt::print("  members    {}\n", InitialMembersText(options.members));
  for (const InspectedSnapshotGroup& group : restored.groups) {
    std::string nodes;
    if (restored.replicas.contains(group.group)) {
      for (const NodeId node : restored.replicas.at(group.group)) {
        nodes += fmt::format("{}{}", nodes.empty() ? "; on nodes " : ",", node.value());
      }
    }
    fmt::print("  {:<10} {} keys, digest {:016x}, as of index {}, term {}{}\n",
               GroupName(group.group), group.key_count, group.digest, group.index.value(),
               group.term.value(), nodes);
  }
  if (options.members.size() == 1) return;
  fmt::print("Restore this snapshot with the same members on every other node, then start all.\n");
}

void PrintRestored(const RestoreOptions& options, const ArchiveSource& source,
                   const RestoredMember& restored) {
  std::vector<std::uint64_t> shards;
  for (const GroupId shard : restored.shards) shards.push_back(shard.value());
  const std::string moment = MomentText(source.catalog, restored.moment);
  fmt::print("restored {} to {} for node {}\n", moment, options.data_dir.string(),
             options.node.value());
  fmt::print("  cluster    {}, new; it was {}\n", restored.cluster_id, source.cluster);
  fmt::print("  members    {}\n", InitialMembersText(options.members));
  fmt::print("  shards     {}\n", fmt::join(shards, ", "));
}

// One run of the command. Threads: owned by its user.
class RestoreRun {
 public:
  explicit RestoreRun(RestoreFlags flags) : flags_(std::move(flags)) {}

  CommandResult Run() {
    if (!HasTarget() && flags_.options.data_dir.empty()) {
      return Fail(kExitUsage, "give --data-dir for a new cluster, or --to for a running one");
    }
    if (!flags_.at.empty()) {
      SESHAT_TRY_ASSIGN(at_, ParseTimeFlag("--at", flags_.at));
    }
    SESHAT_TRY(HasTarget() ? ParseTarget() : ParseMembers());
    if (!HasTarget()) SESHAT_TRY(ReserveForRestore(flags_.options));
    std::filesystem::path folder = flags_.source.store.url;
    std::error_code unknown;
    if (is_regular_file(folder, unknown)) {
      return Fail(kExitUsage,
                  "--from is not a directory; for RDB and AOF files, use `seshat import`");
    }
    std::shared_ptr<ObjectStore> store;
    if (!exists(folder / "METADATA", unknown) && !exists(folder / "CURRENT", unknown)) {
      SESHAT_TRY_ASSIGN(store, flags_.source.OpenStore());
      SESHAT_TRY_ASSIGN(const bool is_backup, HoldsBackup(*store));
      if (!is_backup) return FromArchive(store);
    }
    if (at_.kind != RestoreTime::Kind::kLatest || flags_.follows || flags_.as_json ||
        !flags_.source.cluster.empty()) {
      return Fail(
          kExitUsage,
          "--at, --follow, --json and --source-cluster need an archive, and --from is a backup");
    }
    if (store != nullptr) {
      SESHAT_TRY_ASSIGN(folder, Download(*store));
    }
    if (HasTarget()) return ImportKeys(std::bind_front(ExtractBackupKeys, folder));
    flags_.options.snapshot = folder;
    // A lone member need not agree with others, and an id that repeats would clash in an archive.
    if (flags_.options.members.size() == 1) {
      flags_.options.cluster_name += std::to_string(SystemRng().Next());
    }
    return RunForSnapshot();
  }

  CommandResult RunForSnapshot() {
    SESHAT_TRY(ParseMembers());
    SESHAT_TRY_ASSIGN(const RestoredDirectory restored, RestoreSnapshot(flags_.options));
    PrintRestored(flags_.options, restored);
    return 0;
  }

 private:
  bool HasTarget() const { return !flags_.targets.empty(); }

  Status ParseTarget() {
    flags_.importing.output = OutputToTerminal();
    return SetImportTarget(flags_.targets, flags_.login, flags_.importing);
  }

  Status ParseMembers() {
    RestoreOptions& options = flags_.options;
    options.node = NodeId(flags_.node_id);
    options.members = {{options.node, NodeConfig().internal_addr}};
    if (flags_.initial_members.empty()) return {};
    const auto members = ParseFoundingMembers(flags_.initial_members, kRestoredMembersMax);
    if (!members) {
      return MakeError(ErrorCode::kInvalidArgument,
                       fmt::format("--initial-members {}: allowed: {}", flags_.initial_members,
                                   members.error().message()));
    }
    options.members = *members;
    return {};
  }

  // A `resumable` one outlives this run if the user has given a work directory.
  Result<std::filesystem::path> WorkPath(std::string_view name, bool resumable) {
    if (scratch_ == nullptr) {
      SESHAT_TRY_ASSIGN(scratch_, MakeRestoreScratch(flags_.work_dir));
    }
    return (resumable && !flags_.work_dir.empty() ? flags_.work_dir : scratch_->data_dir()) / name;
  }

  Result<std::filesystem::path> Download(ObjectStore& store) {
    SESHAT_TRY_ASSIGN(const auto path, WorkPath("download", /*resumable=*/true));
    auto folder = DownloadBackup(store, path, [&](std::uint64_t done, std::uint64_t total) {
      if (total >> 20 == 0) return;
      output_.progress(fmt::format("downloading: {} of {} MiB", done >> 20, total >> 20));
    });
    EraseProgressLine();
    return folder;
  }

  CommandResult FromArchive(std::shared_ptr<ObjectStore> store) {
    std::string id = flags_.source.cluster;
    if (id.empty() && !HasTarget()) {
      SESHAT_TRY_ASSIGN(id, SourceOfDirectory(*store, flags_.options.data_dir));
    }
    SESHAT_TRY_ASSIGN(ArchiveSource source, OpenArchive(std::move(store), id));
    if (flags_.follows) return Report(source, FollowArchive(source, flags_.options, output_));
    if (flags_.at.empty()) {
      return Fail(kExitUsage,
                  fmt::format("--at is required: latest, before-flush, or a time from {} to {}",
                              MomentText(source.catalog, source.catalog.Oldest()),
                              MomentText(source.catalog, source.catalog.Newest())));
    }
    if (!HasTarget()) {
      SESHAT_TRY_ASSIGN(const RestorePoint point, ChooseAndPrint(source));
      return Report(source, RestoreFromArchive(source, point, flags_.options, output_));
    }
    return ImportKeys([&](const KeyExtraction& extraction) -> Status {
      SESHAT_TRY_ASSIGN(const RestorePoint point, ChooseAndPrint(source));
      SESHAT_TRY_ASSIGN(const auto replay_dir, WorkPath("replay", /*resumable=*/true));
      return ExtractArchivedKeys(source, point.cut, replay_dir, extraction);
    });
  }

  Result<RestorePoint> ChooseAndPrint(ArchiveSource& source) const {
    SESHAT_TRY_ASSIGN(RestorePoint point, ChooseRestorePoint(source, at_, output_));
    if (!flags_.as_json) fmt::print("Restoring to {}\n", MomentText(source.catalog, point.moment));
    std::fflush(stdout);
    if (flags_.options.members.size() > 1) {
      output_.notice(fmt::format("Restore every member with --at \"{}\", then start all.",
                                 MomentText(source.catalog, point.moment)));
    }
    return point;
  }

  CommandResult Report(const ArchiveSource& source, const Result<RestoredMember>& restored) const {
    SESHAT_TRY(restored);
    EraseProgressLine();
    if (flags_.as_json) {
      const nlohmann::json json{
          {"moment_ms", ReadingAt(source.catalog.head(), restored->moment).time.value},
          {"cluster_id", restored->cluster_id},
          {"source_cluster_id", source.cluster}};
      fmt::print("{}\n", json.dump(2));
    } else {
      PrintRestored(flags_.options, source, *restored);
    }
    return 0;
  }

  CommandResult ImportKeys(const std::function<Status(const KeyExtraction&)>& extract) {
    ImportOptions& options = flags_.importing;
    SESHAT_TRY_ASSIGN(options.path, WorkPath("keys.rdb", /*resumable=*/false));
    const auto selects = [&](int database, std::string_view key) {
      return options.selection.WhyLeftOut(static_cast<std::uint64_t>(database), key).empty();
    };
    const auto write_file = [&] {
      return extract({.selects = selects, .file = options.path, .output = output_});
    };
    SESHAT_TRY_ASSIGN(const std::string summary,
                      RestoreKeys(options, flags_.is_dry_run, write_file));
    EraseProgressLine();
    fmt::print("{}\n", summary);
    return 0;
  }

  RestoreFlags flags_;
  RestoreTime at_;
  const RestoreOutput output_ = RestoreOutputToTerminal();
  std::unique_ptr<ScratchDirectory> scratch_;
};

void AddMemberFlags(CLI::App& restore, RestoreFlags& flags) {
  RestoreOptions& options = flags.options;
  AddOption(restore, "--data-dir", options.data_dir, "DIR",
            "the node's data directory, empty or new")
      ->check(OutsideStoredData());
  AddOption(restore, "--node-id", flags.node_id, "N", "the id of the node; default: 1")
      ->check(IdOf("node"));
  AddOption(restore, "--initial-members", flags.initial_members, "ID=H:P,...",
            "the nodes of the new cluster, equal on all; default: only this node");
  AddOption(restore, "--cluster-name", options.cluster_name, "NAME",
            "equal on all nodes; use a new name to restore to the same nodes again");
  AddOption(restore, "--replicas", options.replicas, "N",
            "replicas of each shard, equal on all nodes; default: as shards.replicas")
      ->check(CLI::Range(1, 7));
}

void AddTargetFlags(CLI::App& restore, RestoreFlags& flags) {
  AddOption(restore, "--to", flags.targets, "URL",
            "a node, as redis[s]://HOST:PORT; can be repeated")
      ->allow_extra_args(false);
  AddSelectionFlags(restore, flags.importing.selection);
  restore.add_flag("--dry-run", flags.is_dry_run,
                   "count the keys and list those that exist; write nothing");
  restore.add_flag("--replace", flags.importing.replaces,
                   "overwrite keys that exist; default: keep them");
  AddOption(restore, "--key-bytes-max", flags.importing.key_bytes_max, "BYTES",
            "the target's limits.key_bytes_max; default: 65536");
  AddLoginFlags(restore, flags.login);
}

// The other flags in the help group of `name` mean nothing without it.
CLI::Option* RequireForItsGroup(CLI::App& command, const std::string& name) {
  CLI::Option* const needed = command.get_option(name);
  for (CLI::Option* const other : command.get_options()) {
    if (other != needed && other->get_group() == needed->get_group()) other->needs(needed);
  }
  return needed;
}

}  // namespace

void AddRestoreCommand(CLI::App& app) {
  CLI::App& restore = *app.add_subcommand(
      "restore", "Restore an archive or a backup, to a new cluster or a running one");
  const auto flags = std::make_shared<RestoreFlags>();
  flags->source.AddTo(restore, "an archive or a backup: a directory or s3://BUCKET/PREFIX");
  AddOption(restore, "--at", flags->at, "TIME",
            "latest, before-flush, \"10 minutes ago\", or a date and time");
  AddOption(restore, "--work-dir", flags->work_dir, "DIR",
            "keep temporary data here, so that a later run resumes");

  restore.option_defaults()->group("To a node of a new cluster");
  AddMemberFlags(restore, *flags);
  restore.add_flag("--follow", flags->follows, "keep replaying until `seshat archive promote`")
      ->excludes("--at");
  restore.add_flag("--json", flags->as_json, "print JSON");

  restore.option_defaults()->group("To a running cluster");
  AddTargetFlags(restore, *flags);

  RequireForItsGroup(restore, "--to")->excludes(RequireForItsGroup(restore, "--data-dir"));
  SetAction(restore, [flags] {
    CommandResult result = RestoreRun(*flags).Run();
    EraseProgressLine();
    return result;
  });
}

void AddSnapshotRestoreCommand(CLI::App& snapshot) {
  CLI::App& restore = *snapshot.add_subcommand(
      "restore", "Restore a snapshot or backup for one node of a new cluster");
  const auto flags = std::make_shared<RestoreFlags>();
  AddOption(restore, "--from", flags->options.snapshot, "SNAPSHOT-DIR",
            "the directory of the snapshot or backup")
      ->required();
  AddMemberFlags(restore, *flags);
  restore.get_option("--data-dir")->required();
  SetAction(restore, [flags] { return RestoreRun(*flags).RunForSnapshot(); });
}

}  // namespace seshat
