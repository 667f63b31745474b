// The `seshat` command: reads the command line and hands over to one of its subcommands.
#include <fmt/format.h>
#include <sys/stat.h>

#include <CLI/CLI.hpp>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "admin_address.h"
#include "backup_command.h"
#include "build_commit.h"
#include "cluster_command.h"
#include "inspect_command.h"
#include "leader_command.h"
#include "migrate_command.h"
#include "node_command.h"
#include "recover_command.h"
#include "restore_command.h"
#include "serve_command.h"
#include "seshat/admin/group_names.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/applied_state.h"
#include "seshat/node/node_config.h"
#include "seshat/rpc/operator_client.h"
#include "shard_command.h"
#include "snapshot_command.h"
#include "snapshot_create_command.h"
#include "snapshot_fetch_command.h"
#include "status_command.h"
#include "usage.h"

extern char** environ;

namespace seshat {
namespace {

// Every flag of the table of configuration fields, and the texts given for them.
struct ServeFlags {
  std::string file;
  std::vector<std::pair<const ConfigField*, std::string>> values;  // not resized once filled
};

CLI::App* AddServe(CLI::App& app, ServeFlags& flags) {
  CLI::App* const serve = app.add_subcommand("serve", "Run one node in the foreground");
  serve->add_option("--config", flags.file, "a TOML file; docs/settings.md lists its fields")
      ->option_text("FILE");
  for (const ConfigField& field : ConfigFields()) {
    if (!field.flag.empty()) flags.values.emplace_back(&field, "");
  }
  for (auto& [field, value] : flags.values) {
    const std::string name(field->flag);
    const std::string meaning(field->meaning);
    if (field->is_switch) {
      serve->add_flag_callback(name, [&text = value] { text = "yes"; }, meaning);
    } else {
      serve->add_option(name, value, meaning)
          ->option_text(std::string(field->hint))
          ->multi_option_policy(CLI::MultiOptionPolicy::TakeLast);
    }
  }
  return serve;
}

ConfigSources EnvironmentSources() {
  ConfigSources sources;
  for (char** entry = environ; *entry != nullptr; ++entry) {
    const std::string_view text = *entry;
    const std::size_t equals = text.find('=');
    if (!text.starts_with("SESHAT_") || equals == std::string_view::npos) continue;
    sources.variables.emplace_back(text.substr(0, equals), text.substr(equals + 1));
  }
  return sources;
}

ConfigSources SourcesOf(const CLI::App& serve, const ServeFlags& flags) {
  ConfigSources sources = EnvironmentSources();
  sources.file = flags.file;
  for (const auto& [field, value] : flags.values) {
    const std::string name(field->flag);
    if (serve.count(name) > 0) sources.flags.emplace_back(name, value);
  }
  return sources;
}

// For the commands that ask a running node: which one, by what secret, and how they print.
struct OperatorFlags {
  std::string address;
  std::string admin_address;  // instead of `address`
  std::string secret_file;
  bool as_json = false;
};

void AddOperatorFlags(CLI::App& command, OperatorFlags& flags) {
  const CLI::Validator is_endpoint(
      [](const std::string& text) {
        return ParseEndpoint(text) ? std::string() : text + ": allowed: HOST:PORT";
      },
      "");
  CLI::Option* const address =
      command
          .add_option(
              "--addr", flags.address,
              "a node's internal address; default: SESHAT_INTERNAL_ADDR, else 127.0.0.1:7379")
          ->option_text("H:P")
          ->check(is_endpoint);
  command.add_option("--admin", flags.admin_address, "a node's admin address, instead of --addr")
      ->option_text("H:P")
      ->check(is_endpoint)
      ->excludes(address);
  command
      .add_option("--cluster-secret-file", flags.secret_file,
                  "the file that the nodes have; default: SESHAT_CLUSTER_SECRET_FILE")
      ->option_text("F");
  command.add_flag("--json", flags.as_json, "as JSON");
}

// The node that they are about: by the flags, else as `serve` would find its own address and
// secret.
Result<OperatorClient> NodeToAsk(const OperatorFlags& flags) {
  ConfigSources sources = EnvironmentSources();
  if (!flags.address.empty()) sources.flags.emplace_back("--internal-addr", flags.address);
  if (!flags.secret_file.empty()) {
    sources.flags.emplace_back("--cluster-secret-file", flags.secret_file);
  }
  const Result<NodeConfig> config = LoadOperatorConfig(sources);
  if (!config) return std::unexpected(config.error());
  std::string address = config->internal_addr.ToString();
  if (!flags.admin_address.empty()) {
    SESHAT_TRY_ASSIGN(address, InternalAddressAtAdmin(flags.admin_address));
  }
  return OperatorClient(address, config->cluster_secret);
}

CLI::App* AddCluster(CLI::App& app, ClusterOptions& options) {
  CLI::App* const cluster =
      app.add_subcommand("cluster", "Run several nodes on this machine in the foreground");
  cluster->add_option("--nodes", options.nodes, "how many, 1 to 7")->capture_default_str();
  cluster->add_option("--shards", options.shards, "split until there are so many");
  cluster->add_option("--data-dir", options.data_dir, "holds node-1, node-2, ...")
      ->capture_default_str();
  cluster->add_option("--client-port", options.client_port, "RESP port of node 1; the next for 2")
      ->capture_default_str();
  cluster->add_option("--internal-port", options.internal_port, "gRPC port of node 1")
      ->capture_default_str();
  cluster->add_option("--admin-port", options.admin_port, "admin port of node 1")
      ->capture_default_str();
  return cluster;
}

// The library's own names the whole range of its numbers in its refusal.
CLI::Validator IdOf(const std::string& what) {
  return {[what](const std::string& text) {
            const bool is_number = !text.empty() && text.size() < 20 && text.front() != '0' &&
                                   text.find_first_not_of("0123456789") == std::string::npos;
            return is_number ? std::string()
                             : text + ": allowed: a " + what + "'s number, 1 and above";
          },
          ""};
}

CLI::Validator NodeNumber() {
  return IdOf("node");
}

CLI::App* AddLeaderTransfer(CLI::App& app, LeaderTransferOptions& options, OperatorFlags& flags) {
  CLI::App* const leader = app.add_subcommand("leader", "Transfer leadership");
  leader->require_subcommand(1);
  CLI::App* const transfer =
      leader->add_subcommand("transfer", "Hand the leadership of a group to a node");
  transfer->add_option("--group", options.group, "data, system, or a group's number")
      ->option_text("G")
      ->required()
      ->check(CLI::Validator(
          [](const std::string& text) {
            return ParseGroupName(text) ? std::string()
                                        : text + ": allowed: data, system, or a group's number";
          },
          ""));
  transfer->add_option("--to", options.to, "the node that shall lead; default: the best placed")
      ->option_text("N")
      ->check(NodeNumber());
  AddOperatorFlags(*transfer, flags);
  return transfer;
}

struct NodeCommands {
  CLI::App* list = nullptr;
  CLI::App* add = nullptr;
  CLI::App* remove = nullptr;
  CLI::App* drain = nullptr;
  CLI::App* replace = nullptr;
};

NodeCommands AddNode(CLI::App& app, NodeCommandOptions& options, OperatorFlags& flags) {
  CLI::App* const node = app.add_subcommand("node", "The members of a cluster");
  node->require_subcommand(1);
  const NodeCommands commands{
      .list = node->add_subcommand("list", "Show the members"),
      .add =
          node->add_subcommand("add", "Let a node join, and make it a voter once it has the data"),
      .remove = node->add_subcommand("remove", "Have a member leave, and wait until it is gone"),
      .drain = node->add_subcommand(
          "drain", "Move all replicas off a member, then remove it; the same as remove"),
      .replace = node->add_subcommand(
          "replace", "Have a new node join, then the old one leave, and wait for both")};
  commands.add->add_option("node", options.node, "the new node's id")->option_text("N");
  commands.add
      ->add_option("--internal-addr", options.internal_address,
                   "its internal address; default: it tells when it joins")
      ->option_text("H:P");
  commands.add->add_flag("--wait", options.waits, "wait until it has joined");
  commands.remove->add_option("node", options.node, "the member's id")->option_text("N");
  commands.drain->add_option("node", options.node, "the member's id")->option_text("N");
  commands.replace->add_option("old", options.node, "the member that goes")->option_text("OLD");
  commands.replace->add_option("new", options.by, "the node that comes")->option_text("NEW");
  for (CLI::App* const command :
       {commands.list, commands.add, commands.remove, commands.drain, commands.replace}) {
    for (CLI::Option* const id : command->get_options()) {
      if (id->get_positional()) id->required()->check(NodeNumber());
    }
    AddOperatorFlags(*command, flags);
  }
  return commands;
}

int RunNode(const NodeCommands& commands, const OperatorClient& asked,
            const NodeCommandOptions& options, bool as_json) {
  if (commands.list->parsed()) return RunNodeList(asked, as_json);
  if (commands.add->parsed()) return RunNodeAdd(asked, options, as_json);
  if (commands.remove->parsed()) return RunNodeRemove("node remove", asked, options, as_json);
  if (commands.drain->parsed()) return RunNodeRemove("node drain", asked, options, as_json);
  return RunNodeReplace(asked, options, as_json);
}

CLI::App* AddShard(CLI::App& app, ShardCommandOptions& options, OperatorFlags& flags) {
  CLI::App* const shard = app.add_subcommand("shard", "The shards of a cluster");
  shard->require_subcommand(1);
  CLI::App* const list = shard->add_subcommand("list", "Show the shards and their moves");
  CLI::App* const split = shard->add_subcommand("split", "Give slots of a shard to a new one");
  CLI::App* const move =
      shard->add_subcommand("move", "Move a replica to another node, or slots to another shard");
  CLI::App* const merge = shard->add_subcommand("merge", "Give all slots of a shard to another");
  const auto add_id = [](CLI::App* command, const char* name, std::uint64_t& id, const char* of,
                         const char* meaning) {
    return command->add_option(name, id, meaning)->option_text("N")->check(IdOf(of));
  };
  for (CLI::App* const command : {split, move, merge}) {
    add_id(command, "shard", options.shard, "shard", "the shard's id")->required();
  }
  split->add_option("--slots", options.slots, "as 0-99,120; default: the upper half")
      ->option_text("SLOTS");
  add_id(merge, "into", options.to_shard, "shard", "the shard that gets its slots")->required();
  CLI::Option* const from =
      add_id(move, "--from", options.from, "node", "the node that has the replica");
  add_id(move, "--to", options.to, "node", "the node that gets it")->needs(from);
  CLI::Option* const slots = move->add_option("--slots", options.slots, "as 0-99,120")
                                 ->option_text("SLOTS")
                                 ->excludes(from);
  add_id(move, "--to-shard", options.to_shard, "shard", "the shard that gets them")->needs(slots);
  for (CLI::App* const command : {list, split, move, merge}) AddOperatorFlags(*command, flags);
  return shard;
}

int RunShard(const CLI::App& shard, const OperatorClient& asked, const ShardCommandOptions& options,
             bool as_json) {
  if (shard.got_subcommand("list")) return RunShardList(asked, as_json);
  if (shard.got_subcommand("split")) return RunShardSplit(asked, options, as_json);
  if (shard.got_subcommand("move")) return RunShardMove(asked, options, as_json);
  return RunShardMerge(asked, options, as_json);
}

CLI::App* AddInspect(CLI::App& app, InspectCommandOptions& options) {
  CLI::App* const inspect = app.add_subcommand(
      "inspect", "Show and check a stopped node's data directory; changes nothing");
  inspect->add_option("--data-dir", options.data_dir, "the node's data directory")
      ->option_text("DIR")
      ->required();
  inspect
      ->add_option("--group", options.group,
                   "the group to show: data, system, or a number; default: all")
      ->option_text("G");
  inspect->add_option("--entries", options.entries, "log entries to show, both inclusive")
      ->option_text("FROM:TO");
  inspect->add_flag("--values", options.with_values, "with the arguments of their commands");
  inspect->add_flag("--json", options.as_json, "as JSON");
  return inspect;
}

struct SnapshotCommands {
  CLI::App* create = nullptr;
  CLI::App* fetch = nullptr;
  CLI::App* list = nullptr;
  CLI::App* verify = nullptr;
  CLI::App* restore = nullptr;
};

CLI::App* AddSnapshotRestore(CLI::App& snapshot, RestoreCommandOptions& options) {
  CLI::App* const restore = snapshot.add_subcommand(
      "restore", "Make the data directory of a member of a new cluster from one");
  restore
      ->add_option("--from", options.snapshot,
                   "its folder, in a node's snapshots or a copy; or a backup's")
      ->option_text("SNAPSHOT-DIR")
      ->required();
  restore->add_option("--data-dir", options.data_dir, "the member's data directory, empty or new")
      ->option_text("DIR")
      ->required();
  restore->add_option("--node-id", options.node_id, "the member's number")
      ->option_text("N")
      ->check(NodeNumber())
      ->capture_default_str();
  restore
      ->add_option("--initial-members", options.initial_members,
                   "the new cluster's, the same for each; default: this one alone")
      ->option_text("ID=H:P,...");
  restore
      ->add_option("--cluster-name", options.cluster_name,
                   "the same for each; another one for each time a snapshot is restored to the "
                   "same members")
      ->option_text("NAME");
  restore
      ->add_option("--replicas", options.replicas, "of each shard, the same for each; default: 3")
      ->option_text("N")
      ->check(CLI::Range(1, 7));
  return restore;
}

SnapshotCommands AddSnapshot(CLI::App& app, OperatorFlags& online, BackupOptions& fetch,
                             SnapshotCommandOptions& offline, RestoreCommandOptions& restore) {
  CLI::App* const snapshot = app.add_subcommand("snapshot", "Snapshots of a node");
  snapshot->require_subcommand(1);
  const SnapshotCommands commands{
      .create = snapshot->add_subcommand("create",
                                         "Have a running node take a snapshot, and wait for it"),
      .fetch = snapshot->add_subcommand("fetch",
                                        "Copy a snapshot from a running node, or go on with that"),
      .list = snapshot->add_subcommand(
          "list", "Show what each in a stopped node's directory holds, by its metadata"),
      .verify = snapshot->add_subcommand(
          "verify", "Read all of each in a stopped node's directory, and compare"),
      .restore = AddSnapshotRestore(*snapshot, restore)};
  AddOperatorFlags(*commands.create, online);
  AddOperatorFlags(*commands.fetch, online);
  commands.fetch->add_option("name", fetch.name, "this one; default: the newest")
      ->option_text("NAME");
  commands.fetch->add_option("--to", fetch.to, "where the snapshot's folder is made")
      ->option_text("DIR")
      ->required();
  commands.verify->add_option("name", offline.name, "this one alone")->option_text("NAME");
  for (CLI::App* const command : {commands.list, commands.verify}) {
    command
        ->add_option("--data-dir", offline.data_dir,
                     command == commands.list ? "the node's data directory"
                                              : "the node's data directory, or a backup's folder")
        ->option_text("DIR")
        ->required();
    command->add_flag("--json", offline.as_json, "as JSON");
  }
  return commands;
}

CLI::App* AddBackup(CLI::App& app, BackupOptions& options, OperatorFlags& flags) {
  CLI::App* const backup =
      app.add_subcommand("backup", "Copy all shards of a running cluster as of one moment");
  backup->add_option("--to", options.to, "where the backup's folder is made")
      ->option_text("DIR")
      ->required();
  AddOperatorFlags(*backup, flags);
  return backup;
}

CLI::App* AddRecover(CLI::App& app, RecoverCommandOptions& options) {
  CLI::App* const recover = app.add_subcommand(
      "recover", "Have a surviving node go on alone when the majority is lost for good");
  recover->add_option("--data-dir", options.data_dir, "the stopped node's data directory")
      ->option_text("DIR")
      ->required();
  recover->add_flag("--accept-data-loss", options.accepts_data_loss,
                    "do it; without this flag it only says what it would do");
  recover->add_flag("--accept-partial-transactions", options.accepts_partial_transactions,
                    "needed too where there are several shards");
  return recover;
}

CLI::App* AddMigrate(CLI::App& app, MigrateCommandOptions& options) {
  CLI::App* const migrate = app.add_subcommand(
      "migrate", "Convert stopped nodes or a snapshot from data format 1 (release 9e89103)");
  CLI::Option* const data_dir =
      migrate
          ->add_option("--data-dir", options.data_dirs,
                       "converted in place; once for each node, at least a majority")
          ->option_text("DIR");
  CLI::Option* const snapshot =
      migrate->add_option("--snapshot", options.snapshot, "a snapshot's folder; it is not changed")
          ->option_text("SNAPSHOT-DIR")
          ->excludes(data_dir);
  CLI::Option* const to =
      migrate->add_option("--to", options.to, "the new folder for the converted snapshot")
          ->option_text("DIR")
          ->needs(snapshot);
  snapshot->needs(to);
  return migrate;
}

std::string VersionText() {
  return fmt::format(
      "seshat {}\ncommit: {}\ndata formats: {} to {} (1 with seshat migrate)\n"
      "feature levels: {} to {}",
      SESHAT_VERSION, BuildCommit(), kDataFormatMin, kDataFormatMax, kFeatureLevelMin.value(),
      kFeatureLevelMax.value());
}

int Main(int argc, char** argv) {
  CLI::App app{"Seshat: a distributed key-value store that speaks the Redis protocol", "seshat"};
  app.set_version_flag("--version", VersionText());
  app.require_subcommand(1);
  ServeFlags serve_flags;
  ClusterOptions cluster_options;
  LeaderTransferOptions transfer_options;
  NodeCommandOptions node_options;
  ShardCommandOptions shard_options;
  InspectCommandOptions inspect_options;
  BackupOptions fetch_options;
  SnapshotCommandOptions snapshot_options;
  RestoreCommandOptions restore_options;
  RecoverCommandOptions recover_options;
  MigrateCommandOptions migrate_options;
  OperatorFlags operator_flags;
  const CLI::App* const serve = AddServe(app, serve_flags);
  const CLI::App* const cluster = AddCluster(app, cluster_options);
  const CLI::App* const transfer = AddLeaderTransfer(app, transfer_options, operator_flags);
  const NodeCommands node = AddNode(app, node_options, operator_flags);
  const CLI::App* const shard = AddShard(app, shard_options, operator_flags);
  const CLI::App* const inspect = AddInspect(app, inspect_options);
  const SnapshotCommands snapshot =
      AddSnapshot(app, operator_flags, fetch_options, snapshot_options, restore_options);
  const CLI::App* const backup = AddBackup(app, fetch_options, operator_flags);
  const CLI::App* const recover = AddRecover(app, recover_options);
  const CLI::App* const migrate = AddMigrate(app, migrate_options);
  CLI::App* const status = app.add_subcommand("status", "Show how a node and its cluster are");
  AddOperatorFlags(*status, operator_flags);
  if (const auto exit_status = ParseCommandLine(app, {argv + 1, argv + argc})) return *exit_status;
  if (serve->parsed()) return RunServe(SourcesOf(*serve, serve_flags));
  if (cluster->parsed()) return RunCluster(cluster_options);
  if (inspect->parsed()) return RunInspect(inspect_options);
  if (snapshot.list->parsed()) return RunSnapshotList(snapshot_options);
  if (snapshot.verify->parsed()) return RunSnapshotVerify(snapshot_options);
  if (snapshot.restore->parsed()) return RunRestore(restore_options);
  if (recover->parsed()) return RunRecover(recover_options);
  if (migrate->parsed()) return RunMigrate(migrate_options);
  if (node.list->parsed() && !operator_flags.admin_address.empty()) {
    return RunNodeListAtAdmin(operator_flags.admin_address, operator_flags.as_json);
  }
  const Result<OperatorClient> asked = NodeToAsk(operator_flags);
  if (!asked) {
    fmt::print(stderr, "seshat: {}\n", asked.error().message());
    return kExitUsage;
  }
  const bool as_json = operator_flags.as_json;
  if (transfer->parsed()) return RunLeaderTransfer(*asked, transfer_options, as_json);
  if (snapshot.create->parsed()) return RunSnapshotCreate(*asked, as_json);
  if (backup->parsed()) return RunBackup(*asked, fetch_options.to, as_json);
  if (snapshot.fetch->parsed()) return RunSnapshotFetch(*asked, fetch_options);
  if (status->parsed()) return RunStatus(*asked, as_json);
  if (shard->parsed()) return RunShard(*shard, *asked, shard_options, as_json);
  return RunNode(node, *asked, node_options, as_json);
}

}  // namespace
}  // namespace seshat

int main(int argc, char** argv) {
  // Data, snapshots, backups and logs are private, including the files that RocksDB creates.
  ::umask(S_IRWXG | S_IRWXO);
  return seshat::Main(argc, argv);
}
