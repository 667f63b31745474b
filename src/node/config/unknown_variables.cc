#include "config/unknown_variables.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <string_view>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

// For a service "seshat-auth": SESHAT_AUTH_SERVICE_HOST, SESHAT_AUTH_PORT_6379_TCP, and so on.
bool IsServiceLink(std::string_view name, std::string_view value) {
  return name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") ||
         name.contains("_PORT_") || name.contains("_ENV_") ||
         (name.ends_with("_PORT") && value.contains("://"));
}

std::string LettersOfVariable(std::string_view name) {
  std::string letters;
  for (const char c : name) {
    if (c != '_' && c != '-' && c != '.') letters += ToUpper(c);
  }
  return letters;
}

// What to do instead. Empty: the variable can be ignored.
std::string AdviceForVariable(std::string name, std::string_view value,
                              const ConfigSources& sources, const NodeConfig& config) {
  for (const ConfigField& field : ConfigFields()) {
    if (LettersOfVariable(field.variable) != LettersOfVariable(name)) continue;
    const auto is_field = [&](const auto& given) {
      return given.first == field.variable || given.first == field.flag;
    };
    const bool is_set = std::ranges::any_of(sources.variables, is_field) ||
                        std::ranges::any_of(sources.flags, is_field);
    return is_set ? "" : fmt::format("use {}", field.variable);
  }
  if (value.empty() || IsServiceLink(name, value)) return "";
  std::ranges::transform(name, name.begin(), ToUpper);
  name += '_';
  const auto has = [&](auto... words) { return (name.contains(words) || ...); };
  if (has("PASSW", "PASWORD", "_PASS_", "REQUIREPASS", "_PWD_", "AUTH_") &&
      config.password.empty()) {
    return "put the password in a file and set SESHAT_PASSWORD_FILE";
  }
  if (has("_SECRET_") && config.cluster_secret.empty()) {
    return "put the secret in a file and set SESHAT_CLUSTER_SECRET_FILE";
  }
  if (has("_ACL_", "_ACLFILE_")) return "create users with ACL SETUSER";
  if (has("_TLS_", "_SSL_")) return "use a proxy for TLS, which Seshat does not support";
  if (has("_CONFIG_FILE_", "_CONFIG_PATH_", "_CONFIGFILE_", "_CONF_") && config.file.empty()) {
    return "use SESHAT_CONFIG";
  }
  return "";
}

}  // namespace

Status CheckUnknownVariables(const ConfigSources& sources, const NodeConfig& config) {
  for (const auto& [name, value] : sources.variables) {
    const std::string advice = AdviceForVariable(name, value, sources, config);
    if (advice.empty()) continue;
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("the environment variable {} is not a setting: unset it, and {}",
                                 name, advice));
  }
  return {};
}

}  // namespace seshat
