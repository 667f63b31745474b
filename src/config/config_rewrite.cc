#include "seshat/config/config_rewrite.h"

#include <fmt/format.h>

#include <toml++/toml.h>
#include <algorithm>
#include <array>
#include <cstddef>
#include <filesystem>
#include <functional>
#include <sstream>
#include <system_error>
#include <utility>
#include <vector>

#include "seshat/base/ascii_case.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"
#include "seshat/config/redis_parameters.h"
#include "seshat/storage/replace_file.h"

namespace seshat {
namespace {

// Where a parameter stands in the file.
struct Line {
  std::string_view table;
  std::string_view key;
  std::string_view value;
};

// log.level, and what Redis calls it.
constexpr std::string_view kLogLevel = "loglevel";
constexpr std::array<std::pair<std::string_view, std::string_view>, 4> kLevelsByRedisName = {
    {{"debug", "debug"}, {"verbose", "debug"}, {"notice", "info"}, {"warning", "warn"}}};

std::vector<Line> LinesOf(const RedisParameters& changed, const toml::table& old) {
  std::vector<Line> lines;
  for (const auto& [name, value] : changed) {
    Line& line = lines.emplace_back("redis", name, value);
    // One in [redis] is the last to be read, and so the one that counts.
    if (name != kLogLevel || old["redis"][kLogLevel]) continue;
    const auto* const level = std::ranges::find_if(kLevelsByRedisName, [&](const auto& known) {
      return EqualsIgnoringCase(known.first, value);
    });
    if (level != kLevelsByRedisName.end()) line = {"log", "level", level->second};
  }
  return lines;
}

std::string Quoted(std::string_view value) {
  std::ostringstream quoted;
  quoted << toml::value<std::string>(std::string(value));
  return quoted.str();
}

// Where a line begins. Lines and columns count from 1; behind the last one is the end.
std::size_t OffsetOfLine(std::string_view text, std::size_t line) {
  std::size_t at = 0;
  while (--line > 0 && at < text.size()) at = std::min(text.find('\n', at), text.size() - 1) + 1;
  return at;
}

// A column is a character, which may have several bytes.
std::size_t OffsetOf(std::string_view text, const toml::source_position& position) {
  std::size_t at = OffsetOfLine(text, position.line);
  const auto is_inside = [&] { return at < text.size() && (text[at] & 0xc0) == 0x80; };
  for (std::size_t column = 1; column < position.column; ++column) {
    do {
      ++at;
    } while (is_inside());
  }
  return std::min(at, text.size());
}

std::string Edit(std::string text, const toml::table& old, const std::vector<Line>& lines) {
  const bool has_new =
      std::ranges::any_of(lines, [&](const Line& line) { return !old[line.table][line.key]; });
  if (has_new && !text.empty() && !text.ends_with('\n')) text += '\n';
  // What takes the place of what, by where that begins: the last one first, so that the places of
  // the others stay right.
  std::map<std::size_t, std::pair<std::size_t, std::string>, std::greater<>> edits;
  std::map<std::string_view, std::string> new_tables;
  for (const Line& line : lines) {
    const toml::node* const node = old[line.table][line.key].node();
    const toml::table* const table = old[line.table].as_table();
    const std::string value = Quoted(line.value);
    if (node != nullptr) {
      const toml::source_region& place = node->source();
      edits[OffsetOf(text, place.begin)] = {OffsetOf(text, place.end), value};
    } else if (table != nullptr) {
      const std::size_t begin = OffsetOfLine(text, table->source().begin.line + 1);
      edits.try_emplace(begin, begin, "").first->second.second +=
          fmt::format("{} = {}\n", line.key, value);
    } else {
      new_tables[line.table] += fmt::format("{} = {}\n", line.key, value);
    }
  }
  for (const auto& [begin, edit] : edits) text.replace(begin, edit.first - begin, edit.second);
  for (const auto& [name, added] : new_tables) text += fmt::format("\n[{}]\n{}", name, added);
  return text;
}

// What is left of a file without `line`.
void Remove(const Line& line, toml::table& whole) {
  toml::table* const table = whole[line.table].as_table();
  if (table == nullptr) return;
  table->erase(line.key);
  if (table->empty()) whole.erase(line.table);
}

}  // namespace

Result<std::string> WithRedisParameters(const std::string& text, const RedisParameters& changed) {
  try {
    toml::table old = toml::parse(text);
    const std::vector<Line> lines = LinesOf(changed, old);
    std::string edited = Edit(text, old, lines);
    // There is more than one way to write a table: look whether this one was understood.
    toml::table result = toml::parse(edited);
    bool has_all = true;
    for (const Line& line : lines) {
      has_all = has_all && result[line.table][line.key].value<std::string_view>() == line.value;
      Remove(line, old);
      Remove(line, result);
    }
    if (has_all && old == result) return edited;
  } catch (const toml::parse_error& error) {
    return MakeError(ErrorCode::kInvalidArgument, std::string(error.description()));
  }
  return MakeError(
      ErrorCode::kInvalidArgument,
      "it has no table [redis], or [log] for loglevel, with a line for each parameter");
}

Status RewriteConfigFile(const std::string& file, const RedisParameters& changed) {
  for (const auto& [name, value] : changed) {
    const Result<std::string> read = ToConfigSetValue(name, value);
    if (read) continue;
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("the node could not start with {} = \"{}\": allowed: {}", name,
                                 value, read.error().message()));
  }
  SESHAT_TRY_ASSIGN(const std::string text, ReadTextFile(file));
  SESHAT_TRY_ASSIGN(const std::string edited, WithRedisParameters(text, changed));
  std::error_code ignored;
  const std::filesystem::path path = std::filesystem::canonical(file, ignored);  // behind links
  const std::filesystem::perms access = std::filesystem::status(path, ignored).permissions();
  SESHAT_TRY(ReplaceFile(path, edited));
  std::filesystem::permissions(path, access, ignored);
  return {};
}

}  // namespace seshat
