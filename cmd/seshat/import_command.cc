// `seshat import`: copies Redis's files or a running Redis or Valkey into a cluster.
#include <fmt/format.h>
#include <unistd.h>

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "commands.h"
#include "seshat/base/tls_settings.h"
#include "seshat/base/try.h"
#include "seshat/import/import.h"
#include "seshat/net/tls_context.h"

namespace seshat {
namespace {

// How to log in to one side.
struct LoginFlags {
  std::string side;      // "source" or "target"
  std::string variable;  // with the password
  std::string password_file = {};
  TlsSettings tls = {};
};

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
    std::ifstream file(login.password_file);
    if (!std::getline(file, endpoint->password)) {
      return invalid("cannot read a password from " + login.password_file);
    }
    if (endpoint->password.ends_with('\r')) endpoint->password.pop_back();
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

// On a terminal, each line of progress overwrites the one before.
ImportOutput OutputToTerminal() {
  const bool is_terminal = ::isatty(STDERR_FILENO) == 1;
  const auto print = [is_terminal](std::FILE* file, const std::string& text) {
    if (is_terminal) std::fputs("\r\x1b[K", stderr);
    std::fputs(text.c_str(), file);
    std::fflush(file);
  };
  return {
      .progress = [=](const std::string& text) { print(stderr, is_terminal ? text : text + "\n"); },
      .notice = [=](const std::string& text) { print(stderr, text + "\n"); },
      .finding = [=](const std::string& text) { print(stdout, text + "\n"); }};
}

CommandResult RunImportCommand(const DataImportFlags& flags) {
  ImportOptions options = flags.options;
  options.output = OutputToTerminal();
  if (IsUrl(flags.source)) {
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
  for (const std::string& url : flags.targets) {
    SESHAT_TRY_ASSIGN(options.target.emplace_back(), EndpointOf(url, flags.target_login));
  }
  const auto run = flags.is_dry_run  ? DryRunImport
                   : flags.verifies  ? VerifyImport
                   : flags.follows   ? FollowSource
                   : flags.cuts_over ? CutOver
                                     : Import;
  const Result<std::string> summary = run(options);
  if (::isatty(STDERR_FILENO) == 1) options.output.progress("");
  if (!summary) return std::unexpected(summary.error());
  fmt::print("{}\n", *summary);
  return 0;
}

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

void AddImportCommand(CLI::App& app) {
  CLI::App& command =
      *app.add_subcommand("import", "Copy the data of Redis or Valkey into a running cluster");
  const auto flags = std::make_shared<DataImportFlags>();
  command
      .add_option(
          "SOURCE", flags->source,
          "an RDB file, an AOF file or directory, or redis[s]://[[USER]:PASSWORD@]HOST[:PORT]")
      ->required();
  AddOption(command, "--to", flags->targets, "URL", "a node of the target; can be repeated")
      ->required()
      ->allow_extra_args(false);
  AddModeFlags(command, *flags);
  AddOption(command, "--key-bytes-max", flags->options.key_bytes_max, "BYTES",
            "the target's limits.key_bytes_max; default: 65536");
  AddLoginFlags(command, flags->source_login);
  AddLoginFlags(command, flags->target_login);
  SetAction(command, [flags] { return RunImportCommand(*flags); });
}

}  // namespace seshat
