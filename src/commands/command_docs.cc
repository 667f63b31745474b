#include "command_docs.h"

#include <fmt/format.h>

#include <algorithm>
#include <functional>
#include <map>
#include <nlohmann/json.hpp>
#include <ranges>
#include <utility>
#include <vector>

#include "seshat/base/check.h"

namespace seshat {
namespace {

using Json = nlohmann::ordered_json;
using AllDocs = std::map<std::string, CommandDocs, std::less<>>;

// command_docs.json, line by line: no string literal may be as long as the file.
constexpr std::string_view kLines[] = {
#include "command_docs.inc"
};

// As the field `name` of a map that a client gets.
Reply ToReply(const Json& json, std::string_view name) {
  if (json.is_string()) return Reply::Bulk(json.get<std::string>());
  if (json.is_number()) return Reply::Integer(json.get<std::int64_t>());
  std::vector<Reply> items;
  if (json.is_object()) {
    for (const auto& [field, value] : json.items()) {
      items.push_back(Reply::Bulk(field));
      items.push_back(ToReply(value, field));
    }
    return Reply::Map(std::move(items));
  }
  const bool are_flags = name.ends_with("flags");
  for (const Json& item : json) {
    items.push_back(are_flags ? Reply::Simple(item.get<std::string>()) : ToReply(item, ""));
  }
  const bool is_ordered = name.empty() || name == "arguments";
  return is_ordered ? Reply::Array(std::move(items)) : Reply::Set(std::move(items));
}

std::string SyntaxOf(const Json& arguments, std::string_view separator) {
  std::string syntax;
  for (const Json& argument : arguments) {
    const auto type = argument.at("type").get<std::string>();
    const std::string token = argument.value("token", "");
    const Json flags = argument.value("flags", Json::array());
    const auto has = [&](const char* flag) {
      return std::ranges::find(flags, flag) != flags.end();
    };

    std::string text = argument.at("name").get<std::string>();
    if (type == "pure-token") text = token;
    if (type == "block") text = SyntaxOf(argument.at("arguments"), " ");
    if (type == "oneof") text = SyntaxOf(argument.at("arguments"), "|");
    if (type == "oneof" && (!token.empty() || !has("optional"))) text = fmt::format("<{}>", text);
    const std::string once =
        token.empty() || type == "pure-token" ? text : fmt::format("{} {}", token, text);
    if (has("multiple"))
      text = fmt::format("{} [{} ...]", once, has("multiple_token") ? once : text);
    if (!has("multiple")) text = once;
    if (!syntax.empty()) syntax += separator;
    syntax += has("optional") ? "[" + text + "]" : text;
  }
  return syntax;
}

// Removes the field `name` and returns it. Fields that are not there are empty sets.
Reply Take(Json& entry, const char* name) {
  const Json value = entry.value(name, Json::array());
  entry.erase(name);
  return ToReply(value, name);
}

std::vector<KeyUse> KeyUsesOf(const Json& specifications) {
  std::vector<KeyUse> uses;
  for (const Json& specification : specifications) {
    const Json& flags = specification.at("flags");
    const auto has = [&](const char* flag) {
      return std::ranges::find(flags, flag) != flags.end();
    };
    if (has("not_key")) continue;
    uses.push_back(
        {.reads = has("access"), .changes = has("insert") || has("delete") || has("update")});
  }
  return uses;
}

AllDocs ParseDocs() {
  std::string text;
  for (std::string_view line : kLines) text.append(line);
  Json file = Json::parse(text, nullptr, /*allow_exceptions=*/false);
  SESHAT_CHECK(file.is_object());
  AllDocs all;
  for (const auto& [name, entry] : file.items()) {
    CommandDocs& docs = all[name];
    docs.flags = Take(entry, "flags");
    docs.tips = Take(entry, "tips");
    docs.key_uses = KeyUsesOf(entry.value("key_specs", Json::array()));
    docs.key_specifications = Take(entry, "key_specs");
    docs.syntax = SyntaxOf(entry.value("arguments", Json::array()), " ");
    docs.description = ToReply(entry, "");
  }
  return all;
}

const AllDocs& Docs() {
  static const AllDocs all = ParseDocs();
  return all;
}

}  // namespace

const CommandDocs& DocsOf(std::string_view full_name) {
  static const CommandDocs none{.description = Reply::Map({}),
                                .flags = Reply::Set({}),
                                .tips = Reply::Set({}),
                                .key_specifications = Reply::Set({})};
  const auto found = Docs().find(full_name);
  return found == Docs().end() ? none : found->second;
}

std::vector<std::string_view> RedisCommands() {
  return {std::from_range, Docs() | std::views::keys};
}

}  // namespace seshat
