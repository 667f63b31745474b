// `seshat config`: manages cluster settings, checks a configuration, and converts a redis.conf.
#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstring>
#include <filesystem>
#include <map>
#include <memory>
#include <nlohmann/json.hpp>
#include <sstream>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

#include "commands.h"
#include "operator_commands.h"
#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/config/redis_import.h"
#include "seshat/config/redis_table_check.h"
#include "seshat/net/tls_context.h"
#include "status_output.h"

namespace seshat {
namespace {

// What `serve` finds out only while the node starts. Opens no port and no data directory, so that
// it can run beside a node.
Status CheckBeyondLoading(const NodeConfig& config) {
  SESHAT_TRY(CheckRedisTable(config));
  if (config.tls.IsOn()) {
    SESHAT_TRY_ASSIGN(const auto tls,
                      TlsContext::ForNode(config.tls, config.AdvertisedInternal().host));
    for (const std::string& warning : tls->credentials()->warnings) {
      fmt::print(stderr, "warning: {}\n", warning);
    }
  }
  std::error_code ignored;
  if (std::filesystem::exists(config.data_dir, ignored) &&
      !std::filesystem::is_directory(config.data_dir, ignored)) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("data_dir = \"{}\" is not a directory", config.data_dir));
  }
  return {};
}

CommandResult RunConfigCheck(const std::string& file) {
  ConfigSources sources = EnvironmentSources();
  sources.file = file;
  const Result<LoadedConfig> loaded = LoadNodeConfig(sources);
  if (!loaded) return Fail(kExitUsage, loaded.error().message());
  for (const std::string& warning : loaded->warnings) fmt::print(stderr, "warning: {}\n", warning);
  const NodeConfig& config = loaded->config;
  if (const Status checked = CheckBeyondLoading(config); !checked) {
    return Fail(kExitUsage, checked.error().message());
  }
  if (config.file.empty()) {
    fmt::print("No file was given; the settings in the environment are valid.\n");
  } else {
    fmt::print("{} is valid.\n", config.file);
  }
  return 0;
}

struct ImportFlags {
  std::string file;
  std::string output;
  std::string password_file;
};

// Errors: kFailedPrecondition if the file exists; kIo, and no file is left.
Status CreateNewFile(const std::string& file, std::string_view content, mode_t mode) {
  const int descriptor = ::open(file.c_str(), O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, mode);
  if (descriptor < 0 && errno == EEXIST) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("{} already exists: remove it, or choose another name", file));
  }
  bool is_written = descriptor >= 0 && ::fchmod(descriptor, mode) == 0;
  while (is_written && !content.empty()) {
    const ssize_t count = ::write(descriptor, content.data(), content.size());
    is_written = count > 0;
    if (is_written) content.remove_prefix(static_cast<std::size_t>(count));
  }
  is_written = is_written && ::fsync(descriptor) == 0;
  const int error = errno;
  if (descriptor >= 0) ::close(descriptor);
  Status done = is_written ? SyncPath(std::filesystem::path(file).parent_path())
                           : MakeError(ErrorCode::kIo, fmt::format("cannot write {}: {}", file,
                                                                   std::strerror(error)));
  if (!done && descriptor >= 0) ::unlink(file.c_str());
  return done;
}

Status WriteImportedToml(const std::string& output, const std::string& toml) {
  // It has no secret, and root may write it for the node's user.
  if (!output.empty()) return CreateNewFile(output, toml, 0644);
  if (std::fputs(toml.c_str(), stdout) >= 0 && std::fflush(stdout) == 0) return {};
  return MakeError(ErrorCode::kIo,
                   fmt::format("cannot write to standard output: {}", std::strerror(errno)));
}

void PrintWrapped(const std::string& text, std::string_view first_indent) {
  constexpr std::size_t kColumns = 100;
  std::istringstream words(text);
  std::string line(first_indent);
  for (std::string word; words >> word;) {
    if (line.size() > first_indent.size() && line.size() + 1 + word.size() > kColumns) {
      fmt::print(stderr, "{}\n", line);
      line = std::string(first_indent.size(), ' ');
    }
    line += " " + word;
  }
  fmt::print(stderr, "{}\n", line);
}

void PrintImportReport(const RedisImport& imported) {
  if (!imported.left_out.empty()) fmt::print(stderr, "\nNot imported:\n");
  for (const auto& [reason, names] : imported.left_out) {
    PrintWrapped(fmt::format("{}: {}", reason, fmt::join(names, ", ")), "  -");
  }
  if (!imported.advice.empty()) fmt::print(stderr, "\nReview before you start the node:\n");
  for (const std::string& advice : imported.advice) PrintWrapped(advice, "  -");
}

CommandResult RunConfigImport(const ImportFlags& flags) {
  std::filesystem::path password_file = flags.password_file;
  if (password_file.empty() && !flags.output.empty()) {
    password_file = std::filesystem::path(flags.output).replace_extension(".password");
  }
  std::error_code ignored;
  if (!password_file.empty()) password_file = std::filesystem::absolute(password_file, ignored);
  const Result<RedisImport> imported = ImportRedisConf(flags.file, password_file);
  if (!imported) return Fail(kExitUsage, imported.error().message());

  const bool has_password = !imported->password.empty();
  if (has_password && password_file.empty()) {
    return Fail(kExitUsage,
                fmt::format("{} has requirepass, and Seshat keeps the password in a file of its "
                            "own: name a new file with --password-file, or use --output",
                            flags.file));
  }
  if (has_password) SESHAT_TRY(CreateNewFile(password_file, imported->password + "\n", 0600));
  if (const Status written = WriteImportedToml(flags.output, imported->toml); !written) {
    if (has_password) std::filesystem::remove(password_file, ignored);
    return std::unexpected(written.error());
  }
  if (!flags.output.empty()) fmt::print(stderr, "Wrote {}.\n", flags.output);
  if (has_password) {
    fmt::print(stderr, "Wrote requirepass to {}. The node's user must be able to read it.\n",
               password_file.string());
  }
  PrintImportReport(*imported);
  return 0;
}

Result<v1::InquiryResponse> InquireSettings(const OperatorClient& asked,
                                            const std::string& pattern) {
  v1::InquiryRequest request;
  request.mutable_settings()->set_pattern(pattern);
  return asked.Inquire(request);
}

// Nodes that agree share a row.
std::string SettingsTable(const v1::InquiryResponse& response) {
  std::map<std::vector<std::string>, std::vector<std::uint64_t>> nodes_by_row;
  std::string missing;
  for (const v1::InquiryAnswer& node : response.nodes()) {
    if (!node.missing().empty()) {
      missing += fmt::format("node {} is missing: {}\n", node.node_id(), node.missing());
    }
    for (const v1::SettingReport& setting : node.settings()) {
      const std::string value = setting.value().empty() ? "\"\"" : setting.value();
      nodes_by_row[{setting.name(), value, setting.source()}].push_back(node.node_id());
    }
  }
  std::vector<std::vector<std::string>> rows = {{"NAME", "VALUE", "SOURCE", "NODES"}};
  for (const auto& [row, nodes] : nodes_by_row) {
    rows.emplace_back(row).push_back(fmt::format("{}", fmt::join(nodes, ",")));
  }
  return AlignedRows(rows) + missing;
}

std::string SettingsJson(const v1::InquiryResponse& response) {
  using nlohmann::ordered_json;
  ordered_json nodes = ordered_json::array();
  for (const v1::InquiryAnswer& node : response.nodes()) {
    ordered_json settings = ordered_json::object();
    for (const v1::SettingReport& setting : node.settings()) {
      settings[setting.name()] = {{"value", setting.value()}, {"source", setting.source()}};
    }
    nodes.push_back(
        {{"node_id", node.node_id()}, {"missing", node.missing()}, {"settings", settings}});
  }
  return ordered_json{{"nodes", nodes}}.dump(2) + "\n";
}

CommandResult RunConfigGet(const OperatorClient& asked, const std::string& pattern, bool as_json) {
  const Result<v1::InquiryResponse> response = InquireSettings(asked, pattern);
  if (!response) return NoAnswer(response.error());
  const auto has_answered = [](const v1::InquiryAnswer& node) { return node.missing().empty(); };
  const auto has_match = [](const v1::InquiryAnswer& node) { return !node.settings().empty(); };
  if (std::ranges::none_of(response->nodes(), has_answered)) {
    return Fail(kExitFailure, "no node has reported its settings; try again");
  }
  if (std::ranges::none_of(response->nodes(), has_match)) {
    return Fail(
        kExitFailure,
        fmt::format("no run-time setting matches {}; `seshat config get` lists all", pattern));
  }
  fmt::print("{}", as_json ? SettingsJson(*response) : SettingsTable(*response));
  return 0;
}

template <typename Request>
CommandResult RunSettingChange(const OperatorClient& asked, const Request& request,
                               std::string success, bool as_json) {
  auto answer = SendWithRetries(Idempotent::kYes, [&] { return asked.Change(request); });
  if (!answer && answer.error().code() == ErrorCode::kDeadlineExceeded) {
    answer = OperatorAnswer{ControlOutcome::kUnknown, answer.error().message()};
  }
  if (answer && answer->outcome == ControlOutcome::kRefused) {
    answer->problem = request.name() + ": " + answer->problem;
  }
  if (IsDone(answer) && !as_json) {
    if (const auto response = InquireSettings(asked, request.name())) {
      success += "\n\n" + SettingsTable(*response);
      success.pop_back();
    }
  }
  const AnswerAsJson to_json = [](const OperatorAnswer& given) {
    return ToJson(given.outcome, nullptr, given.problem);
  };
  return PrintAnswer(answer, success, as_json ? to_json : nullptr);
}

// Does not repeat the text, which may be a secret or hold control characters.
std::string CheckSettingText(const std::string& text) {
  const auto is_printable = [](char each) { return each >= ' ' && each <= '~'; };
  if (text.size() <= 256 && std::ranges::all_of(text, is_printable)) return "";
  return "allowed: up to 256 printable ASCII characters";
}

void AddSettingCommands(CLI::App& config) {
  const auto name = std::make_shared<std::string>();
  const auto value = std::make_shared<std::string>();

  CLI::App& get =
      *config.add_subcommand("get", "Show the run-time settings of all nodes, and their sources");
  AddOption(get, "name", *name, "NAME", "a setting or a glob pattern; default: all")
      ->check(CheckSettingText);
  SetOperatorAction(get, [name](const OperatorClient& asked, bool as_json) {
    return RunConfigGet(asked, *name, as_json);
  });

  CLI::App& set = *config.add_subcommand("set", "Change a run-time setting on all nodes, durably");
  AddOption(set, "name", *name, "NAME", "a setting that `seshat config get` lists")
      ->required()
      ->check(CheckSettingText);
  AddOption(set, "value", *value, "VALUE", "as in the configuration file, such as 4gb or 10ms")
      ->required()
      ->check(CheckSettingText);
  SetOperatorAction(set, [name, value](const OperatorClient& asked, bool as_json) {
    v1::SetSettingRequest request;
    request.set_name(*name);
    request.set_value(*value);
    return RunSettingChange(asked, request, "stored the cluster setting " + *name, as_json);
  });

  CLI::App& unset = *config.add_subcommand(
      "unset", "Remove a cluster setting, so that each node uses its own configuration");
  AddOption(unset, "name", *name, "NAME", "the setting")->required()->check(CheckSettingText);
  SetOperatorAction(unset, [name](const OperatorClient& asked, bool as_json) {
    v1::UnsetSettingRequest request;
    request.set_name(*name);
    return RunSettingChange(asked, request, "the cluster no longer sets " + *name, as_json);
  });
}

}  // namespace

void AddConfigCommands(CLI::App& app) {
  CLI::App& config = *app.add_subcommand(
      "config", "Show or change settings, check a file, or import a redis.conf");
  config.require_subcommand(1);
  AddSettingCommands(config);

  CLI::App& check =
      *config.add_subcommand("check", "Validate a file and the environment, as serve would");
  const auto file = std::make_shared<std::string>();
  AddOption(check, "file,--config", *file, "FILE", "a TOML file; default: SESHAT_CONFIG");
  SetAction(check, [file] { return RunConfigCheck(*file); });

  CLI::App& convert =
      *config.add_subcommand("import", "Convert a redis.conf to TOML, and list what is left out");
  const auto flags = std::make_shared<ImportFlags>();
  AddOption(convert, "file", flags->file, "FILE", "the redis.conf or valkey.conf")->required();
  AddOption(convert, "-o,--output", flags->output, "FILE",
            "a new file for the TOML; default: standard output");
  AddOption(convert, "--password-file", flags->password_file, "F",
            "a new file for requirepass; default: --output with the extension .password");
  SetAction(convert, [flags] { return RunConfigImport(*flags); });
}

}  // namespace seshat
