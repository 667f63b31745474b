#include "seshat/rdb/aof_reader.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <optional>
#include <utility>

#include "rdb_decoder.h"
#include "seshat/base/integer_text.h"
#include "seshat/resp/request_parser.h"

namespace seshat {
namespace {

// Without its line end.
std::string ReadAofLine(ByteInput& input) {
  constexpr std::size_t kLineBytesMax = 1024;
  std::string line;
  while (!line.ends_with('\n')) {
    const std::string_view next = input.Peek().substr(0, kLineBytesMax);
    if (next.empty()) ThrowRdbFault("truncated");
    line += input.Take(std::min(next.find('\n'), next.size() - 1) + 1);
    if (line.size() > kLineBytesMax) ThrowRdbFault("invalid command");
  }
  line.resize(line.size() - (line.ends_with("\r\n") ? 2 : 1));
  return line;
}

std::uint64_t CountAfter(char marker, std::string_view line, std::int64_t least) {
  const std::optional<std::int64_t> count =
      line.starts_with(marker) ? ParseInteger(line.substr(1)) : std::nullopt;
  if (!count || *count < least) ThrowRdbFault("invalid command");
  return static_cast<std::uint64_t>(*count);
}

// Memory grows with the bytes that arrive, not with the size that they claim.
void ReadAofWord(ByteInput& input, std::string& word) {
  const std::uint64_t size = CountAfter('$', ReadAofLine(input), 0) + 2;
  while (word.size() < size) {
    const std::string_view piece = input.Take(size - word.size());
    if (piece.empty()) ThrowRdbFault("truncated");
    word += piece;
  }
  if (!word.ends_with("\r\n")) ThrowRdbFault("invalid command");
  word.resize(size - 2);
}

struct ManifestLine {
  std::string name = {};
  std::string type = {};  // b: the base; i: an increment; h: history, which is about to be deleted
};

// Pairs of a property and its value.
std::optional<ManifestLine> ParseManifestLine(std::string_view line) {
  std::vector<std::string_view> words;
  std::deque<std::string> unquoted;
  if (!SplitInlineArguments(line, words, unquoted) || words.size() % 2 != 0) return std::nullopt;
  ManifestLine parsed;
  for (std::size_t i = 0; i < words.size(); i += 2) {
    if (words[i] == "file") parsed.name = words[i + 1];
    if (words[i] == "type") parsed.type = words[i + 1];
  }
  if (parsed.name.empty() || parsed.name.contains('/') || parsed.name.contains('\0') ||
      (parsed.type != "b" && parsed.type != "i" && parsed.type != "h")) {
    return std::nullopt;
  }
  return parsed;
}

}  // namespace

Result<bool> ReadAofCommand(ByteInput& input, std::vector<std::string>& words) {
  try {
    std::string line;
    while (line.empty() || line.starts_with('#')) {
      if (input.Peek().empty()) return false;
      line = ReadAofLine(input);
    }
    words.clear();
    for (std::uint64_t left = CountAfter('*', line, 1); left > 0; --left) {
      ReadAofWord(input, words.emplace_back());
    }
    return true;
  } catch (const RdbFault& fault) {
    return MakeError(ErrorCode::kCorruption,
                     fault.reason + " at byte " + std::to_string(input.position()));
  }
}

Result<std::vector<std::string>> ParseAofManifest(std::string_view text) {
  std::vector<std::string> names;
  bool has_base = false;
  for (int number = 1; !text.empty(); ++number) {
    const std::size_t end = text.find('\n');
    if (end == std::string_view::npos) {
      return MakeError(ErrorCode::kCorruption, "truncated in line " + std::to_string(number));
    }
    const std::string_view line = text.substr(0, end);
    text.remove_prefix(end + 1);
    if (line.empty() || line.starts_with('#')) continue;
    std::optional<ManifestLine> file = ParseManifestLine(line);
    if (!file || (file->type == "b" && std::exchange(has_base, true))) {
      return MakeError(ErrorCode::kCorruption, "invalid line " + std::to_string(number));
    }
    if (file->type == "b") names.insert(names.begin(), file->name);
    if (file->type == "i") names.push_back(file->name);
  }
  if (names.empty()) return MakeError(ErrorCode::kCorruption, "lists no file");
  return names;
}

}  // namespace seshat
