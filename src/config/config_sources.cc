#include "config_sources.h"

#include <fmt/format.h>
#include <toml++/toml.h>

#include <algorithm>
#include <cstddef>
#include <sstream>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"
#include "seshat/config/config_values.h"
#include "seshat/config/redis_parameters.h"

namespace seshat {
namespace {

const ConfigField* FindField(std::string_view name, std::string_view ConfigField::* member) {
  for (const ConfigField& field : ConfigFields()) {
    if (!name.empty() && field.*member == name) return &field;
  }
  return nullptr;
}

std::string LettersOfName(std::string_view name) {
  std::string letters;
  for (const char c : name) {
    if (c != '_' && c != '-' && c != '.') letters += ToUpper(c);
  }
  return letters;
}

// A TOML value as a flag would have it. Lists are joined by commas.
Result<std::string> TextOf(const toml::node& node) {
  if (const auto* text = node.as_string()) return text->get();
  if (const auto* number = node.as_integer()) return std::to_string(number->get());
  if (const auto* truth = node.as_boolean()) return std::string(truth->get() ? "yes" : "no");
  if (const auto* list = node.as_array()) {
    std::string joined;
    for (const toml::node& item : *list) {
      if (!item.is_string()) break;
      joined += (joined.empty() ? "" : ",") + item.as_string()->get();
    }
    if (!joined.empty()) return joined;
  }
  return InvalidValue("a text, a whole number, true, false or a list of texts");
}

std::string AdviceForKey(std::string_view key) {
  const auto last_part = [](std::string_view name) { return name.substr(name.rfind('.') + 1); };
  for (const ConfigField& field : ConfigFields()) {
    const std::string letters = LettersOfName(last_part(key));
    if (LettersOfName(field.key) == LettersOfName(key) ||
        LettersOfName(last_part(field.key)) == letters || LettersOfName(field.flag) == letters) {
      const std::size_t dot = field.key.find('.');
      return dot == std::string_view::npos
                 ? fmt::format("use {}, above the first [table]", field.key)
                 : fmt::format("use {} in [{}]", last_part(field.key), field.key.substr(0, dot));
    }
  }
  if (last_part(key) == "requirepass" || last_part(key) == "password") {
    return "put the password in a file and set password_file";
  }
  if (IsEffectiveRedisParameter(last_part(key))) return "move it to the table [redis]";
  return "docs/settings.md lists the fields";
}

Status CollectTable(const toml::table& table, const std::string& prefix, GivenValues& values) {
  for (const auto& [name, node] : table) {
    const std::string key = prefix + std::string(name.str());
    if (const auto* inner = node.as_table()) {
      SESHAT_TRY(CollectTable(*inner, key + ".", values));
      continue;
    }
    const std::string where = fmt::format("{}:{}", values.file, node.source().begin.line);
    const ConfigField* const field = FindField(key, &ConfigField::key);
    const bool is_of_redis = prefix == "redis.";  // the service knows them
    if (field == nullptr && !is_of_redis) {
      return InvalidValue(
          fmt::format("{}: unknown field \"{}\"; {}", where, key, AdviceForKey(key)));
    }
    Result<std::string> text = TextOf(node);
    if (!text) {
      return InvalidValue(fmt::format("{}: {}: allowed: {}", where, key, text.error().message()));
    }
    // The digits of a mode are read as octal, and 0o770 must not become 504.
    if (const auto* number = node.as_integer();
        number != nullptr && key == "unix_socket_mode" &&
        number->flags() == toml::value_flags::format_as_octal) {
      text = fmt::format("{:o}", number->get());
    }
    if (is_of_redis) {
      values.redis_parameters[std::string(name.str())] = {*text, where};
    } else {
      values.fields[field->key] = {*text, where};
    }
  }
  return {};
}

// Whether the first line that is not a comment is "directive argument".
bool LooksLikeRedisConf(const std::string& text) {
  std::istringstream lines(text);
  for (std::string whole; std::getline(lines, whole);) {
    const std::string_view line = TrimBlanks(whole);
    if (line.empty() || line.starts_with('#')) continue;
    const std::size_t end = line.find_first_of(" \t");
    return end != std::string_view::npos && line.find_first_of("=[_.\"'") > end &&
           !TrimBlanks(line.substr(end)).starts_with('=');
  }
  return false;
}

std::string ExplainSyntaxError(const toml::parse_error& error, const std::string& text,
                               const std::string& file) {
  const std::size_t number = error.source().begin.line;
  if (LooksLikeRedisConf(text)) {
    return fmt::format(
        "{0} looks like a redis.conf, but Seshat reads TOML: convert it with `seshat config import "
        "{0} --output seshat.toml`",
        file);
  }
  std::istringstream lines(text);
  std::string line;
  for (std::size_t i = 0; i < number; ++i) std::getline(lines, line);
  line.resize(std::min(line.find('#'), line.size()));
  std::string_view advice = ExplainLookAlike(line);
  if (advice.empty() && line.contains('=') && line.find_first_of("\"'") == std::string::npos &&
      !error.description().contains("redefine")) {
    advice = "TOML needs quotes around all but numbers, true and false, as in \"1gb\"";
  }
  if (advice.empty() && line.contains('\\') && line.contains('"')) {
    advice = "in double quotes, a backslash begins an escape: use single quotes";
  }
  return fmt::format("{}:{}: {}{}{}", file, number, error.description(), advice.empty() ? "" : "; ",
                     advice);
}

Status CollectFile(GivenValues& values) {
  Result<std::string> text = ReadTextFile(values.file);
  if (!text) return std::unexpected(std::move(text).error().WithContext("configuration file"));
  try {
    return CollectTable(toml::parse(*text, values.file), "", values);
  } catch (const toml::parse_error& error) {
    return InvalidValue(ExplainSyntaxError(error, *text, values.file));
  }
}

// The file's name itself follows the same precedence.
std::string ConfigFileOf(const ConfigSources& sources) {
  if (!sources.file.empty()) return sources.file;
  for (const auto& [name, value] : sources.variables) {
    if (name == "SESHAT_CONFIG") return value;
  }
  return "";
}

// Redis's names are applied after the settings that they change, so one from a weaker source must
// be dropped.
Status ResolveRedisNames(GivenValues& values) {
  constexpr std::pair<std::string_view, std::string_view> kChanges[] = {
      {"port", "client_addr"}, {"bind", "client_addr"}, {"dir", "data_dir"}};
  for (const auto& [redis_name, own_name] : kChanges) {
    const auto redis = values.fields.find(redis_name);
    const auto own = values.fields.find(own_name);
    if (redis == values.fields.end() || own == values.fields.end()) continue;
    if (own->second.source > redis->second.source) {
      values.fields.erase(redis);
    } else if (redis_name == "dir" && own->second.source == redis->second.source &&
               own->second.text != redis->second.text) {
      return InvalidValue(fmt::format(
          "dir = \"{}\" (from {}) contradicts data_dir = \"{}\" (from {}): allowed: one of them",
          redis->second.text, redis->second.origin, own->second.text, own->second.origin));
    }
  }
  if (const auto level = values.fields.find("log.level");
      level != values.fields.end() && level->second.source != SourceKind::kFile) {
    values.redis_parameters.erase("loglevel");
  }
  return {};
}

// For a service "seshat-auth": SESHAT_AUTH_SERVICE_HOST, SESHAT_AUTH_PORT_6379_TCP, and so on.
bool IsServiceLink(std::string_view name, std::string_view value) {
  return name.ends_with("_SERVICE_HOST") || name.contains("_SERVICE_PORT") ||
         name.contains("_PORT_") || name.contains("_ENV_") ||
         (name.ends_with("_PORT") && value.contains("://"));
}

// An archive that is silently off, or unencrypted, is noticed too late. So for its settings, the
// name of the flag counts too, and so does a name without "_FILE".
bool IsMeantFor(const ConfigField& field, std::string_view variable) {
  const std::string letters = LettersOfName(variable);
  if (LettersOfName(field.variable) == letters) return true;
  return field.key.starts_with("archive.") &&
         (LettersOfName(field.variable) == letters + "FILE" ||
          (!field.flag.empty() && "SESHAT" + LettersOfName(field.flag) == letters));
}

// What to do instead. Empty: the variable can be ignored.
std::string AdviceForVariable(std::string name, std::string_view value,
                              const ConfigSources& sources, const NodeConfig& config) {
  for (const ConfigField& field : ConfigFields()) {
    if (!IsMeantFor(field, name)) continue;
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
  if (has("_TLS_", "_SSL_") && !config.tls.IsOn()) {
    return "set SESHAT_TLS_CERT_FILE, SESHAT_TLS_KEY_FILE and SESHAT_TLS_CA_CERT_FILE";
  }
  if (has("_CONFIG_FILE_", "_CONFIG_PATH_", "_CONFIGFILE_", "_CONF_") && config.file.empty()) {
    return "use SESHAT_CONFIG";
  }
  return "";
}

}  // namespace

Result<GivenValues> CollectSettings(const ConfigSources& sources,
                                    std::vector<std::string>& warnings) {
  GivenValues values{.file = ConfigFileOf(sources)};
  if (!values.file.empty()) SESHAT_TRY(CollectFile(values));
  for (const auto& [name, value] : sources.variables) {
    if (name == "SESHAT_CONFIG") continue;
    // For a service called "seshat", Kubernetes sets SESHAT_PORT=tcp://10.0.0.1:6379.
    if (name == "SESHAT_PORT" && (value.empty() || IsServiceLink(name, value))) continue;
    const ConfigField* const field = FindField(name, &ConfigField::variable);
    if (field == nullptr) {
      // Not an error: container platforms add more variables named after that service.
      warnings.push_back(fmt::format("ignored the unknown environment variable {}", name));
      continue;
    }
    values.fields[field->key] = {value, name, SourceKind::kEnvironment};
  }
  for (const auto& [name, value] : sources.flags) {
    const ConfigField* const field = FindField(name, &ConfigField::flag);
    if (field == nullptr) return InvalidValue(fmt::format("unknown flag {}", name));
    values.fields[field->key] = {value, name, SourceKind::kFlag};
  }
  SESHAT_TRY(ResolveRedisNames(values));
  return values;
}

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
