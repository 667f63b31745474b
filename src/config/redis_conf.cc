#include "redis_conf.h"

#include <fmt/format.h>
#include <glob.h>

#include <algorithm>
#include <cstddef>
#include <deque>
#include <sstream>
#include <string_view>
#include <system_error>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"
#include "seshat/config/config_values.h"
#include "seshat/resp/request_parser.h"

namespace seshat {
namespace {

// Of all files together, so that it also ends a file that includes itself.
constexpr std::size_t kIncludedFilesMax = 100;

Result<RedisDirective> ParseDirective(std::string_view line, const std::string& origin) {
  const std::string_view look_alike = ExplainLookAlike(line);
  const auto refuse = [&](std::string_view why) {
    return InvalidValue(fmt::format("{}: {}", origin, look_alike.empty() ? why : look_alike));
  };
  std::vector<std::string_view> words;
  std::deque<std::string> unquoted;
  if (!SplitInlineArguments(line, words, unquoted)) return refuse("unbalanced quotes");
  if (words.size() < 2 || words[1] == "=") {
    return refuse("expected a directive of redis.conf and its value, separated by a space");
  }
  RedisDirective directive{.name = std::string(words[0]),
                           .arguments = {words.begin() + 1, words.end()},
                           .origin = origin,
                           .look_alike = std::string(look_alike)};
  std::ranges::transform(directive.name, directive.name.begin(), ToLower);
  if (directive.name.empty() ||
      directive.name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-_.") !=
          std::string::npos) {
    return refuse("the line does not begin with the name of a directive");
  }
  return directive;
}

std::vector<std::string> MatchingFiles(const std::filesystem::path& pattern) {
  glob_t found{};
  std::vector<std::string> files;
  if (::glob(pattern.c_str(), 0, nullptr, &found) == 0) {
    files.assign(found.gl_pathv, found.gl_pathv + found.gl_pathc);
  }
  ::globfree(&found);
  return files;
}

// Redis resolves a relative path in its working directory. That is not known here unless `dir` has
// set it, so the directory of the including file is tried too.
std::vector<std::string> IncludedFiles(const std::string& name, const std::string& including,
                                       const RedisConf& conf) {
  const bool is_pattern = name.find_first_of("*?[") != std::string::npos;
  for (const std::filesystem::path& base :
       {conf.directory, std::filesystem::path(including).parent_path()}) {
    std::error_code ignored;
    if (!is_pattern && std::filesystem::exists(base / name, ignored))
      return {(base / name).string()};
    if (!is_pattern) continue;
    if (std::vector<std::string> files = MatchingFiles(base / name); !files.empty()) return files;
  }
  if (is_pattern) return {};
  return {(conf.directory / name).string()};
}

Status AppendDirectives(const std::string& file, RedisConf& conf, std::size_t& included_count) {
  SESHAT_TRY_ASSIGN(const std::string text, ReadTextFile(file));
  std::istringstream lines(text);
  std::size_t number = 0;
  for (std::string whole; std::getline(lines, whole);) {
    ++number;
    const std::string_view line = TrimBlanks(whole);
    if (line.empty() || line.starts_with('#')) continue;
    SESHAT_TRY_ASSIGN(RedisDirective directive,
                      ParseDirective(line, fmt::format("{}:{}", file, number)));
    if (directive.name == "dir") conf.directory /= directive.arguments[0];
    if (directive.name != "include") {
      conf.directives.push_back(std::move(directive));
      continue;
    }
    const std::vector<std::string> files = IncludedFiles(directive.arguments[0], file, conf);
    directive.included_count = files.size();
    conf.directives.push_back(directive);
    for (const std::string& included : files) {
      if (++included_count > kIncludedFilesMax) {
        return InvalidValue(fmt::format("{}: more than {} includes; does a file include itself?",
                                        directive.origin, kIncludedFilesMax));
      }
      SESHAT_TRY(AppendDirectives(included, conf, included_count));
    }
  }
  return {};
}

}  // namespace

Result<RedisConf> ReadRedisConf(const std::string& file) {
  RedisConf conf;
  std::size_t included_count = 0;
  SESHAT_TRY(AppendDirectives(file, conf, included_count));
  if (conf.directives.empty()) return InvalidValue(fmt::format("{} has no directives", file));
  return conf;
}

}  // namespace seshat
