#include "seshat/types/json_parser.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <utility>
#include <vector>

#include "json_scanner.h"

namespace seshat {
namespace {

// Threads: owned by its user.
class JsonTextParser {
 public:
  JsonTextParser(std::string_view text, JsonWork& work) : in_(text), work_(work) {}

  EncodedJson Parse() && {
    if (JsonScanner(in_).Take("\xff\xfe") || JsonScanner(in_).Take("\xfe\xff")) {
      in_.Fail("expected UTF-8, found UTF-16");
    }
    in_.Take("\xef\xbb\xbf");  // a byte order mark
    ReadValue(0);
    in_.SkipBlanks();
    if (!in_.AtEnd()) in_.Fail("trailing characters");
    return {.bytes = std::move(out_), .depth = depth_};
  }

 private:
  void ReadValue(int depth) {
    in_.SkipBlanks();
    work_.Spend(in_.AtNumber() ? 6 : 2);
    if (in_.Peek() == '[' || in_.Peek() == '{') {
      ReadContainer(depth + 1);
    } else if (in_.Peek() == '"') {
      ReadString();
    } else {
      in_.ReadUnquoted(out_);
    }
    CheckJsonSize(out_.size(), work_);
  }

  void ReadString() {
    const std::string_view text = in_.ReadString(JsonScanner::Escapes::kJson, buffer_);
    CheckJsonSize(out_.size() + text.size(), work_);
    EncodeJsonString(text, out_);
  }

  void ReadName() {
    in_.SkipBlanks();
    if (in_.Peek() != '"') {
      in_.Fail(in_.AtEnd() ? "EOF while parsing an object" : "key must be a string");
    }
    ReadString();
    if (!in_.TakeAfterBlanks(":")) in_.Fail("expected `:`");
  }

  void ReadContainer(int depth) {
    if (depth > kJsonDepthMax) in_.Fail("recursion limit exceeded");
    depth_ = std::max(depth_, depth);
    const bool is_object = in_.ReadCharacter() == '{';
    const std::size_t begin =
        BeginJsonContainer(is_object ? JsonTag::kObject : JsonTag::kArray, out_);
    std::int64_t count = 0;
    for (; !in_.TakeAfterBlanks({is_object ? "}" : "]", 1}); ++count) {
      if (count > 0 && !in_.Take(",")) {
        in_.Fail(is_object ? "expected `,` or `}`" : "expected `,` or `]`");
      }
      if (is_object) ReadName();
      ReadValue(depth);
    }
    EndJsonContainer(begin, count, out_);
    if (is_object && count > 1) RemoveRepeatedNames(begin);
  }

  // It sorts, because a client could make the names of a hash table collide.
  void RemoveRepeatedNames(std::size_t begin) {
    constexpr std::size_t kNameBytes = 16;
    const JsonValue object(std::string_view(out_).substr(begin));
    const auto count = static_cast<std::size_t>(object.count());
    const std::uint64_t sort_units = count * std::bit_width(count);
    work_.Spend(sort_units);
    work_.Require(out_.size() + count * kNameBytes);
    names_.clear();
    names_.reserve(count);
    for (const auto& member : object.children()) names_.push_back(member.name);
    std::ranges::sort(names_, [](std::string_view one, std::string_view other) {
      const int order = one.compare(other);
      return order != 0 ? order < 0 : one.data() < other.data();
    });
    if (std::ranges::adjacent_find(names_) == names_.end()) return;

    work_.Spend(2 * sort_units);
    work_.SpendOnCopy(2 * object.bytes().size());
    work_.Require(out_.size() + count * kNameBytes + object.bytes().size());
    std::string body;
    std::int64_t kept = 0;
    for (const auto& member : object.children()) {
      const auto [first, end] = std::equal_range(names_.begin(), names_.end(), member.name);
      if (first->data() != member.name.data()) continue;
      EncodeJsonString(member.name, body);
      body.append(JsonValue({std::prev(end)->end(), object.bytes().end()}).bytes());
      ++kept;
    }
    out_.replace(begin + JsonValue::kContainerHeadBytes, std::string::npos, body);
    EndJsonContainer(begin, kept, out_);
  }

  JsonScanner in_;
  JsonWork& work_;
  std::string out_;
  int depth_ = 0;
  std::string buffer_;
  std::vector<std::string_view> names_;
};

}  // namespace

EncodedJson EncodeJsonText(std::string_view text, JsonWork& work) {
  work.SpendOnText(text.size());
  try {
    return JsonTextParser(text, work).Parse();
  } catch (const JsonSyntaxError& error) {
    const std::string_view before = text.substr(0, error.offset);
    const std::size_t line_begin = before.rfind('\n') + 1;
    ThrowError(fmt::format("ERR {} at line {} column {}", error.problem,
                           std::ranges::count(before, '\n') + 1, error.offset - line_begin + 1));
  }
}

}  // namespace seshat
