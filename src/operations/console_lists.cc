#include "console_lists.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <string>
#include <utility>
#include <vector>

#include "seshat/base/integer_text.h"
#include "seshat/clients/console_address.h"
#include "seshat/operations/console_json.h"

namespace seshat {
namespace {

constexpr std::size_t kListedClientsMax = 200;

// `line`: "id=1 addr=...". No value contains a space.
std::string_view ClientField(std::string_view line, std::string_view name) {
  for (std::string_view rest = line; !rest.empty();) {
    const std::string_view field = rest.substr(0, rest.find(' '));
    if (field.substr(0, field.find('=')) == name) {
      return field.substr(std::min(field.size(), name.size() + 1));
    }
    rest.remove_prefix(std::min(rest.size(), field.size() + 1));
  }
  return {};
}

std::int64_t ClientNumber(std::string_view line, std::string_view name) {
  return ParseInteger(ClientField(line, name)).value_or(0);
}

}  // namespace

nlohmann::json SlowLogJson(const Reply& reply) {
  nlohmann::json entries = nlohmann::json::array();
  for (const Reply& entry : reply.items) {
    std::vector<std::string> arguments;
    for (const Reply& argument : entry.items[3].items) {
      arguments.push_back(EscapeUserText(argument.text));
    }
    entries.push_back({{"id", entry.items[0].integer},
                       {"time_s", entry.items[1].integer},
                       {"duration_us", entry.items[2].integer},
                       {"arguments", arguments},
                       {"address", EscapeUserText(entry.items[4].text)},
                       {"name", EscapeUserText(entry.items[5].text)}});
  }
  return {{"entries", std::move(entries)}};
}

nlohmann::json ClientListJson(const Reply& reply) {
  std::vector<std::pair<std::int64_t, std::string_view>> lines;  // with their idle time
  for (std::string_view rest = reply.text; !rest.empty();) {
    const std::string_view line = rest.substr(0, rest.find('\n'));
    rest.remove_prefix(std::min(rest.size(), line.size() + 1));
    if (ClientField(line, "laddr") == kConsoleAddress) continue;
    lines.emplace_back(ClientNumber(line, "idle"), line);
  }
  const std::size_t count = lines.size();
  std::ranges::sort(lines);
  lines.resize(std::min(count, kListedClientsMax));
  nlohmann::json clients = nlohmann::json::array();
  for (const auto& [idle, line] : lines) {
    clients.push_back({{"id", ClientNumber(line, "id")},
                       {"address", EscapeUserText(ClientField(line, "addr"))},
                       {"name", EscapeUserText(ClientField(line, "name"))},
                       {"user", EscapeUserText(ClientField(line, "user"))},
                       {"library", EscapeUserText(ClientField(line, "lib-name"))},
                       {"command", EscapeUserText(ClientField(line, "cmd"))},
                       {"age_s", ClientNumber(line, "age")},
                       {"idle_s", idle},
                       {"memory_bytes", ClientNumber(line, "tot-mem")}});
  }
  return {{"count", count}, {"clients", std::move(clients)}};
}

}  // namespace seshat
