#include "command_split.h"

#include <algorithm>
#include <cstddef>
#include <iterator>
#include <string>
#include <string_view>

#include "seshat/base/ascii_case.h"

namespace seshat {
namespace {

constexpr std::size_t kPartWords = 4096;
constexpr std::size_t kPartBytes = std::size_t{1} << 20;

struct VariadicCommand {
  std::string_view name = {};
  std::size_t head_words = 0;  // repeated in each part
  std::size_t element_words = 0;
};

constexpr VariadicCommand kVariadicCommands[] = {
    {"del", 1, 1},    {"geoadd", 2, 3}, {"hdel", 2, 1}, {"hmset", 2, 2},  {"hset", 2, 2},
    {"lpush", 2, 1},  {"lpushx", 2, 1}, {"mset", 1, 2}, {"pfadd", 2, 1},  {"rpush", 2, 1},
    {"rpushx", 2, 1}, {"sadd", 2, 1},   {"srem", 2, 1}, {"unlink", 1, 1}, {"xack", 3, 1},
    {"xdel", 2, 1},   {"zadd", 2, 2},   {"zrem", 2, 1}};

bool IsOptionOfZadd(std::string_view word) {
  constexpr std::string_view kOptions[] = {"nx", "xx", "gt", "lt", "ch", "incr"};
  return std::ranges::any_of(kOptions, [&](auto each) { return EqualsIgnoringCase(word, each); });
}

}  // namespace

void SplitCommand(const CommandWords& words, const std::function<void(const CommandWords&)>& take) {
  std::size_t bytes = 0;
  for (const std::string& word : words) bytes += word.size();
  if (words.size() <= kPartWords && bytes <= kPartBytes) return take(words);
  const auto* const form = std::ranges::find_if(
      kVariadicCommands, [&](const auto& each) { return EqualsIgnoringCase(words[0], each.name); });
  if (form == std::end(kVariadicCommands)) return take(words);
  std::size_t head = form->head_words;
  const bool has_options = form->name == "zadd" || form->name == "geoadd";
  while (has_options && head < words.size() && IsOptionOfZadd(words[head])) ++head;

  CommandWords part;
  bytes = 0;
  for (const std::string& word : words) {
    const bool is_between = part.size() > head && (part.size() - head) % form->element_words == 0;
    if (is_between && (part.size() >= kPartWords || bytes >= kPartBytes)) {
      take(part);
      part.resize(head);
      bytes = 0;
    }
    bytes += part.emplace_back(word).size();
  }
  take(part);
}

}  // namespace seshat
