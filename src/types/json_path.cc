#include "seshat/types/json_path.h"

#include <fmt/format.h>

#include <utility>

#include "json_filter.h"
#include "json_scanner.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

constexpr int kFilterDepthMax = 32;  // filters and parentheses inside each other

bool IsBareNameByte(char byte) {
  return (ToLower(byte) >= 'a' && ToLower(byte) <= 'z') || (byte >= '0' && byte <= '9') ||
         (byte & 0x80) != 0 || std::string_view("_-:/$#%+^`~").contains(byte);
}

// Threads: owned by its user.
class JsonPathParser {
 public:
  using Selectors = std::vector<JsonSelector>;

  JsonPathParser(std::string_view text, JsonWork& work) : in_(text), work_(work) {}

  void Parse(JsonPath& path) {
    if (!path.is_legacy) {
      in_.Take("$");
    } else if (in_.Peek() != '.') {
      ReadAfterDot(false, path.selectors);
    }
    ReadSegments(path.selectors);
    if (!in_.AtEnd()) in_.Fail("expected `.` or `[`");
  }

 private:
  void CountNode(std::uint64_t bytes) {
    work_.Hold(bytes);
    work_.SpendOnText(bytes);
  }

  JsonSelector& Add(bool is_recursive, Selectors& selectors) {
    CountNode(256);
    if (selectors.empty()) selectors.reserve(2);
    selectors.emplace_back().is_recursive = is_recursive;
    return selectors.back();
  }

  void ReadSegments(Selectors& selectors) {
    while (true) {
      if (in_.TakeAfterBlanks(".")) {
        ReadAfterDot(in_.Take("."), selectors);
      } else if (in_.Take("[")) {
        ReadBrackets(false, selectors);
      } else {
        return;
      }
    }
  }

  void ReadAfterDot(bool is_recursive, Selectors& selectors) {
    if (in_.TakeAfterBlanks("[")) return ReadBrackets(is_recursive, selectors);
    JsonSelector& selector = Add(is_recursive, selectors);
    if (in_.Take("*")) {
      selector.kind = JsonSelector::Kind::kWildcard;
      return;
    }
    const std::size_t begin = in_.offset();
    while (!in_.AtEnd() && IsBareNameByte(in_.Peek())) in_.ReadCharacter();
    selector.name = in_.Since(begin);
    if (selector.name.empty()) in_.Fail("expected a name, `*` or `[`");
  }

  void ReadBrackets(bool is_recursive, Selectors& selectors) {
    do {
      ReadSelector(Add(is_recursive, selectors));
      selectors.back().joins_next = in_.TakeAfterBlanks(",");
    } while (selectors.back().joins_next);
    if (!in_.Take("]")) in_.Fail("expected `,` or `]`");
  }

  bool AtQuote() const { return in_.Peek() == '"' || in_.Peek() == '\''; }

  void ReadSelector(JsonSelector& selector) {
    using Kind = JsonSelector::Kind;
    if (in_.TakeAfterBlanks("*")) {
      selector.kind = Kind::kWildcard;
    } else if (in_.Take("?")) {
      selector.kind = Kind::kFilter;
      auto filter = std::make_shared<JsonFilter>();
      ReadFilter(*filter);
      selector.filter = std::move(filter);
    } else if (AtQuote()) {
      selector.name = in_.ReadString(JsonScanner::Escapes::kPath, buffer_);
    } else {
      selector.index = TakeInteger();
      selector.kind = in_.TakeAfterBlanks(":") ? Kind::kSlice : Kind::kIndex;
      if (selector.kind == Kind::kSlice) {
        selector.end = TakeInteger();
        if (in_.TakeAfterBlanks(":")) selector.step = TakeInteger().value_or(1);
      } else if (!selector.index) {
        in_.Fail("expected a quoted name, an index, a slice, `*` or `?`");
      }
    }
  }

  std::optional<std::int64_t> TakeInteger() {
    in_.SkipBlanks();
    if (!in_.AtNumber()) return std::nullopt;
    const bool is_negative = in_.Take("-");
    const std::optional<std::int64_t> number = ParseInteger(in_.ReadDigits());
    if (!number) in_.Fail("invalid index");
    return is_negative ? -*number : *number;
  }

  JsonFilter& AddPart(JsonFilter& filter) {
    CountNode(512);
    return filter.parts.emplace_back();
  }

  void ReadFilter(JsonFilter& any) {
    if (++depth_ > kFilterDepthMax) in_.Fail("filter nested too deeply");
    any.kind = JsonFilter::Kind::kOr;
    do {
      JsonFilter& all = AddPart(any);
      all.kind = JsonFilter::Kind::kAnd;
      do {
        ReadCondition(AddPart(all));
      } while (in_.TakeAfterBlanks("&&"));
    } while (in_.Take("||"));
    --depth_;
  }

  void ReadCondition(JsonFilter& filter) {
    using Kind = JsonFilter::Kind;
    static constexpr std::pair<std::string_view, Kind> kOperators[] = {
        {"==", Kind::kEqual},          {"!=", Kind::kNotEqual}, {"<=", Kind::kLessOrEqual},
        {">=", Kind::kGreaterOrEqual}, {"<", Kind::kLess},      {">", Kind::kGreater},
        {"=~", Kind::kMatches}};
    filter.is_negated = in_.TakeAfterBlanks("!");
    if (in_.TakeAfterBlanks("(")) {
      ReadFilter(filter);
      if (!in_.Take(")")) in_.Fail("expected `)`");
      return;
    }
    ReadOperand(filter.left);
    if (filter.is_negated) return;  // a negated comparison needs parentheses
    for (const auto& [token, kind] : kOperators) {
      if (!in_.TakeAfterBlanks(token)) continue;
      filter.kind = kind;
      in_.SkipBlanks();
      const bool has_pattern = kind == Kind::kMatches && AtQuote();
      const std::size_t begin = in_.offset();
      ReadOperand(filter.right);
      if (has_pattern) CompilePattern(begin, filter);
      return;
    }
  }

  void CompilePattern(std::size_t offset, JsonFilter& filter) {
    try {
      CountNode(filter.regex.emplace(JsonValue(filter.right.literal).text(), work_).bytes());
    } catch (const JsonSyntaxError& error) {
      throw JsonSyntaxError{error.problem, offset};
    }
  }

  void ReadOperand(JsonOperand& operand) {
    operand.is_absolute = in_.Take("$");
    if (operand.is_absolute || in_.Take("@")) return ReadSegments(operand.selectors);
    if (!AtQuote()) return in_.ReadUnquoted(operand.literal);
    EncodeJsonString(in_.ReadString(JsonScanner::Escapes::kPath, buffer_), operand.literal);
  }

  JsonScanner in_;
  JsonWork& work_;
  std::string buffer_;
  int depth_ = 0;
};

}  // namespace

std::string JsonPath::ToModernText() const {
  if (is_root()) return "$";
  return std::string(!is_legacy ? "" : text.starts_with('.') ? "$" : "$.").append(text);
}

JsonPath ParseJsonPath(std::string_view text, JsonWork& work) {
  // `$a` is the legacy path of a member with that name.
  const bool is_modern = text.starts_with('$') && (text.size() == 1 || !IsBareNameByte(text[1]));
  JsonPath path{.text = text, .is_legacy = !is_modern};
  if (text == ".") return path;
  work.Spend(text.size());
  try {
    JsonPathParser(text, work).Parse(path);
  } catch (const JsonSyntaxError& error) {
    ThrowError(fmt::format("ERR invalid path: {} at position {}", error.problem, error.offset));
  }
  return path;
}

}  // namespace seshat
