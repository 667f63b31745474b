// `seshat import`: copies Redis's files or a running Redis or Valkey into a cluster.
#include "import_command.h"

#include <fmt/format.h>
#include <unistd.h>

#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "commands.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/tls_settings.h"
#include "seshat/base/try.h"
#include "seshat/config/password_file.h"
#include "seshat/import/import.h"
#include "seshat/net/tls_context.h"

namespace seshat {
namespace {

struct DataImportFlags {
  std::string source;
  std::vector<std::string> targets;
  LoginFlags source_login{"source", "SESHAT_SOURCE_PASSWORD"};
  LoginFlags target_login{"target", "SESHAT_TARGET_PASSWORD"};
  bool is_dry_run = false;
  bool verifies = false;
  bool follows = false;
  bool cuts_over = false;
  ImportOptions options;
};

Result<RedisEndpoint> EndpointOf(const std::string& url, const LoginFlags& login) {
  const auto invalid = [&](const std::string& why) {
    return MakeError(ErrorCode::kInvalidArgument, fmt::format("the {}: {}", login.side, why));
  };
  Result<RedisEndpoint> endpoint = ParseRedisUrl(url);
  if (!endpoint) return invalid(endpoint.error().message());
  if (!login.password_file.empty()) {
    const Result<std::string> password = ReadPasswordLine(login.password_file);
    if (!password) return invalid("cannot read a password: " + password.error().message());
    endpoint->password = *password;
  } else if (const char* const value = std::getenv(login.variable.c_str());
             value != nullptr && endpoint->password.empty()) {
    endpoint->password = value;
  }
  if (!endpoint->uses_tls) {
    if (login.tls != TlsSettings()) return invalid("TLS files need a rediss:// URL");
    return endpoint;
  }
  TlsSettings tls = login.tls;
  if (tls.ca_cert_file.empty()) tls.ca_cert_file = "/etc/ssl/certs/ca-certificates.crt";
  const auto context = TlsContext::ForClient(std::move(tls));
  if (!context) return invalid(context.error().message());
  endpoint->tls = *context;
  return endpoint;
}

bool IsAddressWithoutScheme(const std::string& source) {
  std::error_code unreadable;
  return source.contains(':') && ParseRedisUrl("redis://" + source) &&
         !std::filesystem::exists(source, unreadable);
}

// Many URLs end with /0 by habit, so that does not leave the other databases out.
Status SelectDatabaseOfUrls(ImportOptions& options) {
  std::optional<std::uint64_t>& database = options.selection.database;
  if (options.server && options.server->database) {
    const std::uint64_t in_url = *options.server->database;
    if (database && database != in_url) {
      return MakeError(ErrorCode::kInvalidArgument, "--database differs from the source's URL");
    }
    if (in_url != 0) database = in_url;
    if (!database)
      options.output.notice("/0 means all databases; --database 0 selects only that one");
  }
  for (const RedisEndpoint& node : options.target) {
    if (!node.database || node.database == database.value_or(0)) continue;
    return MakeError(
        ErrorCode::kInvalidArgument,
        fmt::format(
            "keys keep their database, so remove /{} from --to; SWAPDB can move them afterwards",
            *node.database));
  }
  return {};
}

CommandResult RunImportCommand(const DataImportFlags& flags) {
  ImportOptions options = flags.options;
  options.output = OutputToTerminal();
  if (flags.source.contains("://")) {
    SESHAT_TRY_ASSIGN(options.server, EndpointOf(flags.source, flags.source_login));
  } else if (IsAddressWithoutScheme(flags.source)) {
    return Fail(kExitUsage, "the source is no file; name a server as redis://HOST:PORT");
  } else if (flags.follows || flags.cuts_over || options.scans) {
    return Fail(kExitUsage, "--follow, --cutover and --scan need a redis:// or rediss:// source");
  } else {
    options.path = flags.source;
  }
  if (options.resyncs && options.server && !flags.follows) {
    return Fail(kExitUsage, "--resync needs --follow or an AOF");
  }
  SESHAT_TRY(SetImportTarget(flags.targets, flags.target_login, options));
  const auto run = flags.is_dry_run  ? DryRunImport
                   : flags.verifies  ? VerifyImport
                   : flags.follows   ? FollowSource
                   : flags.cuts_over ? CutOver
                                     : Import;
  const Result<std::string> summary = run(options);
  EraseProgressLine();
  if (!summary) return std::unexpected(summary.error());
  fmt::print("{}\n", *summary);
  return 0;
}

void AddModeFlags(CLI::App& command, DataImportFlags& flags) {
  ImportOptions& options = flags.options;
  CLI::Option* const dry_run = command.add_flag("--dry-run", flags.is_dry_run,
                                                "list what the target cannot take; write nothing");
  CLI::Option* const verify = command.add_flag("--verify", flags.verifies,
                                               "compare the source and the target; write nothing");
  CLI::Option* const follow = command.add_flag(
      "--follow", flags.follows, "copy, then apply the source's writes until the cutover");
  CLI::Option* const cutover = command.add_flag(
      "--cutover", flags.cuts_over, "catch up, end --follow, and let the target expire keys");
  dry_run->excludes(verify, follow, cutover);
  verify->excludes(follow, cutover);
  follow->excludes(cutover);
  command.add_flag("--replace", options.replaces, "overwrite keys and libraries that exist")
      ->excludes(verify, follow, cutover);
  command.add_flag("--scan", options.scans, "read a server with SCAN, without trying PSYNC")
      ->excludes(follow, cutover);
  command
      .add_flag("--resync", options.resyncs,
                "erase all keys of a target with an unfinished import, and copy again")
      ->excludes(dry_run, verify, cutover);
  command
      .add_flag("--force", options.abandons_source,
                "cut over without catching up, because the source is lost")
      ->needs(cutover);
  CLI::Option* const pause =
      command
          .add_flag("--pause-source", options.pauses_source,
                    "stop the source's writes for the cutover, with CLIENT PAUSE")
          ->needs(cutover)
          ->excludes("--force");
  AddOption(command, "--pause-seconds", options.pause_seconds, "N",
            "how long that pause lasts; default: 300")
      ->check(CLI::Range(1, 86'400))
      ->needs(pause);
}

}  // namespace

void AddLoginFlags(CLI::App& command, LoginFlags& login) {
  const std::string& side = login.side;
  AddOption(command, "--" + side + "-password-file", login.password_file, "F",
            fmt::format("the file with the {}'s password; default: the URL, or {}", side,
                        login.variable));
  AddOption(command, "--" + side + "-tls-ca-cert-file", login.tls.ca_cert_file, "F",
            fmt::format("the CAs to trust for a rediss:// {}; default: the system's", side));
  CLI::Option* const certificate =
      AddOption(command, "--" + side + "-tls-cert-file", login.tls.cert_file, "F",
                "the certificate to present to the " + side);
  CLI::Option* const key = AddOption(command, "--" + side + "-tls-key-file", login.tls.key_file,
                                     "F", "the key of that certificate");
  certificate->needs(key);
  key->needs(certificate);
}

void AddSelectionFlags(CLI::App& command, KeySelection& selection) {
  const CLI::Validator pattern =
      Allow("a pattern", [](const std::string& text) { return !text.empty(); });
  AddOption(command, "--match", selection.matches, "PATTERN",
            "copy only the keys that match, as in KEYS; can be repeated")
      ->allow_extra_args(false)
      ->check(pattern);
  AddOption(command, "--exclude", selection.excludes, "PATTERN",
            "leave out the keys that match; can be repeated")
      ->allow_extra_args(false)
      ->check(pattern);
  AddOption(command, "--database", selection.database, "N", "copy only this database")
      ->check(Allow("a number from 0",
                    [](const std::string& text) { return ParseInteger(text) >= 0; }));
  command.add_flag("--skip-unsupported", selection.skips_unsupported,
                   "leave out the keys that the target cannot take");
}

Status SetImportTarget(const std::vector<std::string>& urls, const LoginFlags& login,
                       ImportOptions& options) {
  for (const std::string& url : urls) {
    SESHAT_TRY_ASSIGN(options.target.emplace_back(), EndpointOf(url, login));
  }
  return SelectDatabaseOfUrls(options);
}

ImportOutput OutputToTerminal() {
  const bool is_terminal = ::isatty(STDERR_FILENO) == 1;
  const auto print = [](std::FILE* file, const std::string& text) {
    EraseProgressLine();
    std::fputs(text.c_str(), file);
    std::fflush(file);
  };
  return {
      .progress = [=](const std::string& text) { print(stderr, is_terminal ? text : text + "\n"); },
      .notice = [=](const std::string& text) { print(stderr, text + "\n"); },
      .finding = [=](const std::string& text) { print(stdout, text + "\n"); }};
}

void EraseProgressLine() {
  if (::isatty(STDERR_FILENO) == 1) std::fputs("\r\x1b[K", stderr);
}

void AddImportCommand(CLI::App& app) {
  CLI::App& command =
      *app.add_subcommand("import", "Copy the data of Redis or Valkey into a running cluster");
  const auto flags = std::make_shared<DataImportFlags>();
  command
      .add_option("SOURCE", flags->source,
                  "an RDB or AOF file, its directory, - for standard input, or "
                  "redis[s]://[[USER]:PASSWORD@]HOST[:PORT][/DATABASE]")
      ->required();
  AddOption(command, "--to", flags->targets, "URL", "a node of the target; can be repeated")
      ->required()
      ->allow_extra_args(false);
  AddModeFlags(command, *flags);
  AddSelectionFlags(command, flags->options.selection);
  AddOption(command, "--key-bytes-max", flags->options.key_bytes_max, "BYTES",
            "the target's limits.key_bytes_max; default: 65536");
  AddLoginFlags(command, flags->source_login);
  AddLoginFlags(command, flags->target_login);
  SetAction(command, [flags] { return RunImportCommand(*flags); });
}

}  // namespace seshat
