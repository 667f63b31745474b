#include "store_flags.h"

#include <fmt/format.h>

#include <algorithm>

#include "commands.h"
#include "seshat/config/node_config.h"
#include "seshat/objects/open_store.h"

namespace seshat {
namespace {

constexpr std::pair<const char*, std::string ObjectStoreSettings::*> kStoreFlags[] = {
    {"--archive-key-file", &ObjectStoreSettings::key_file},
    {"--s3-endpoint", &ObjectStoreSettings::s3_endpoint},
    {"--s3-region", &ObjectStoreSettings::s3_region},
    {"--s3-ca-cert-file", &ObjectStoreSettings::s3_ca_cert_file},
    {"--s3-credentials-file", &ObjectStoreSettings::s3_credentials_file}};

}  // namespace

void AddStoreFlags(CLI::App& command, ObjectStoreSettings& settings) {
  for (const auto& [flag, member] : kStoreFlags) {
    const ConfigField field = *std::ranges::find(ConfigFields(), flag, &ConfigField::flag);
    // An unset shell variable must not turn encryption off, or send the data to another server.
    AddOption(command, flag, settings.*member, std::string(field.hint), std::string(field.meaning))
        ->check(Allow("a value that is not empty", [](const auto& text) { return !text.empty(); }));
  }
}

CLI::Validator StoreUrl() {
  const auto check = [](const std::string& text) {
    const Status valid = CheckStoreUrl(text);
    if (valid) return std::string();
    // A password may come before an '@'.
    return fmt::format("{}: allowed: {}", text.substr(text.rfind('@') + 1),
                       valid.error().message());
  };
  return {check, ""};
}

Result<ObjectStoreSettings> WithStoreDefaults(const ObjectStoreSettings& given,
                                              const std::string& config_file) {
  ConfigSources sources = EnvironmentSources();
  sources.file = config_file;
  sources.flags = AsServeFlags(given);
  return LoadStoreSettings(sources);
}

std::vector<std::pair<std::string, std::string>> AsServeFlags(const ObjectStoreSettings& settings) {
  std::vector<std::pair<std::string, std::string>> flags;
  if (!settings.url.empty()) flags.emplace_back("--archive", settings.url);
  for (const auto& [flag, member] : kStoreFlags) {
    if (!(settings.*member).empty()) flags.emplace_back(flag, settings.*member);
  }
  return flags;
}

}  // namespace seshat
