#include "json_regex.h"

#include <algorithm>
#include <optional>

#include "json_scanner.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

constexpr std::int64_t kRegexSizeMax = 10'000;  // bytes of a pattern, and its instructions
constexpr int kRegexDepthMax = 32;
constexpr char32_t kNoCharacter = 0x110000;  // before and after the text

// The first and last character of each range, ascending.
constexpr std::string_view kDigitBounds = "09";
constexpr std::string_view kSpaceBounds = "\t\r  ";
constexpr std::string_view kWordBounds = "09AZ__az";
constexpr std::pair<std::string_view, std::string_view> kPosixClasses[] = {
    {"[:alnum:]", "09AZaz"},     {"[:alpha:]", "AZaz"},     {"[:blank:]", "\t\t  "},
    {"[:digit:]", kDigitBounds}, {"[:graph:]", "!~"},       {"[:lower:]", "az"},
    {"[:print:]", " ~"},         {"[:punct:]", "!/:@[`{~"}, {"[:space:]", kSpaceBounds},
    {"[:upper:]", "AZ"},         {"[:word:]", kWordBounds}, {"[:xdigit:]", "09AFaf"}};

bool IsAsciiLetter(char32_t code) {
  return (code | 0x20) >= 'a' && (code | 0x20) <= 'z';
}

bool IsWordCharacter(char32_t code) {
  return IsAsciiLetter(code) || (code >= '0' && code <= '9') || code == '_';
}

}  // namespace

// Jumps are relative, so that a repetition can copy its code.
// Threads: owned by its user.
class JsonRegex::Compiler {
 public:
  using Code = std::vector<Instruction>;

  Compiler(std::string_view pattern, std::vector<CharacterSet>& sets, JsonWork& work)
      : in_(pattern), sets_(sets), work_(work) {}

  Code Compile() {
    Code code = ReadAlternatives({}, 0);
    if (!in_.AtEnd()) in_.Fail("unopened group in regular expression");
    return code;
  }

 private:
  struct Flags {
    bool ignores_case = false;
    bool is_multiline = false;
    bool dot_takes_newline = false;
  };

  void Append(const Code& more, Code& code) {
    work_.Spend(4 + more.size() / 2);
    if (std::ssize(code) + std::ssize(more) > kRegexSizeMax)
      in_.Fail("regular expression too large");
    code.insert(code.end(), more.begin(), more.end());
  }

  Code ReadAlternatives(Flags flags, int depth) {
    if (depth > kRegexDepthMax) in_.Fail("regular expression nested too deeply");
    Code code;
    std::vector<std::int64_t> exits;
    for (bool has_more = true; has_more;) {
      Code branch;
      while (!in_.AtEnd() && in_.Peek() != '|' && in_.Peek() != ')') {
        Append(ReadRepetitions(ReadAtom(flags, depth)), branch);
      }
      has_more = in_.Take("|");
      if (has_more) code.push_back({Op::kFork, std::ssize(branch) + 2});
      Append(branch, code);
      if (!has_more) continue;
      exits.push_back(std::ssize(code));
      code.push_back({Op::kJump});
    }
    for (const std::int64_t exit : exits) code[exit].operand = std::ssize(code) - exit;
    return code;
  }

  Code ReadRepetitions(Code code) {
    while (true) {
      std::int64_t least = 0;
      std::optional<std::int64_t> most;
      if (in_.Take("+")) {
        least = 1;
      } else if (in_.Take("?")) {
        most = 1;
      } else if (in_.Take("{")) {
        most = least = ReadCount();
        if (in_.Take(",")) most = in_.AtDigit() ? std::optional(ReadCount()) : std::nullopt;
        if (!in_.Take("}") || most.value_or(least) < least) in_.Fail("invalid repetition");
      } else if (!in_.Take("*")) {
        return code;
      }
      in_.Take("?");  // laziness does not change whether there is a match
      code = Repeat(code, least, most);
    }
  }

  std::int64_t ReadCount() {
    const std::optional<std::int64_t> count = ParseInteger(in_.ReadDigits());
    if (!count || *count > kRegexSizeMax) in_.Fail("invalid repetition");
    return *count;
  }

  Code Repeat(const Code& once, std::int64_t least, std::optional<std::int64_t> most) {
    Code code;
    for (std::int64_t i = 0; i < most.value_or(std::max<std::int64_t>(least, 1)); ++i) {
      if (i >= least) code.push_back({Op::kFork, std::ssize(once) + 1});
      Append(once, code);
    }
    if (!most) code.push_back({Op::kFork, -std::ssize(once)});
    return code;
  }

  Code ReadAtom(Flags& flags, int depth) {
    if (in_.Take("(")) return ReadGroup(flags, depth);
    if (in_.Take("^")) return {{flags.is_multiline ? Op::kLineBegin : Op::kTextBegin}};
    if (in_.Take("$")) return {{flags.is_multiline ? Op::kLineEnd : Op::kTextEnd}};
    if (in_.Take("\\A")) return {{Op::kTextBegin}};
    if (in_.Take("\\z")) return {{Op::kTextEnd}};
    if (in_.Take("\\b")) return {{Op::kWordEdge}};
    if (in_.Take("\\B")) return {{Op::kNoWordEdge}};
    if (std::string_view("*+?{").contains(in_.Peek())) in_.Fail("invalid repetition");
    CharacterSet set{.ignores_case = flags.ignores_case};
    if (in_.Take(".")) {
      set.is_negated = true;
      if (!flags.dot_takes_newline) set.ranges.emplace_back('\n', '\n');
    } else if (in_.Take("[")) {
      set.is_negated = in_.Take("^");
      do {
        ReadClassItem(set.ranges);
      } while (!in_.Take("]"));
    } else if (!TakeEscapedClass(set.ranges)) {
      const char32_t code = ReadLiteral();
      set.ranges.emplace_back(code, code);
    }
    sets_.push_back(std::move(set));
    return {{Op::kSet, std::ssize(sets_) - 1}};
  }

  Code ReadGroup(Flags& outer, int depth) {
    Flags flags = outer;
    const bool has_flags = in_.Take("?");
    for (bool is_on = true; has_flags && !in_.Take(":");) {
      if (in_.Take(")")) {
        outer = flags;
        return {};
      }
      if (in_.Take("-")) is_on = false;
      if (in_.Take("i")) {
        flags.ignores_case = is_on;
      } else if (in_.Take("m")) {
        flags.is_multiline = is_on;
      } else if (in_.Take("s")) {
        flags.dot_takes_newline = is_on;
      } else {
        in_.Fail("unsupported group in regular expression");
      }
    }
    Code code = ReadAlternatives(flags, depth + 1);
    if (!in_.Take(")")) in_.Fail("unclosed group in regular expression");
    return code;
  }

  static void AddBounds(std::string_view bounds, bool is_negated, Ranges& ranges) {
    char32_t gap = 0;
    for (std::size_t i = 0; i < bounds.size(); i += 2) {
      const char32_t first = static_cast<unsigned char>(bounds[i]);
      const char32_t last = static_cast<unsigned char>(bounds[i + 1]);
      ranges.emplace_back(is_negated ? gap : first, is_negated ? first - 1 : last);
      gap = last + 1;
    }
    if (is_negated) ranges.emplace_back(gap, kNoCharacter);
  }

  bool TakeEscapedClass(Ranges& ranges) {
    constexpr std::string_view kBounds[] = {kDigitBounds, kSpaceBounds, kWordBounds};
    JsonScanner ahead = in_;
    if (!ahead.Take("\\")) return false;
    const std::size_t which = std::string_view("dsw").find(ToLower(ahead.Peek()));
    if (which == std::string_view::npos) return false;
    AddBounds(kBounds[which], ahead.ReadCharacter() < 'a', ranges);
    in_ = ahead;
    return true;
  }

  void ReadClassItem(Ranges& ranges) {
    if (TakeEscapedClass(ranges)) return;
    for (const auto& [name, bounds] : kPosixClasses) {
      if (in_.Take(name)) return AddBounds(bounds, false, ranges);
    }
    // In Redis these nest and intersect classes.
    if (in_.Take("[") || in_.Take("&&")) in_.Fail("unsupported class in regular expression");
    const char32_t first = ReadLiteral();
    const char32_t last = !JsonScanner(in_).Take("-]") && in_.Take("-") ? ReadLiteral() : first;
    if (last < first) in_.Fail("invalid range in regular expression");
    ranges.emplace_back(first, last);
  }

  char32_t ReadLiteral() {
    if (!in_.Take("\\")) return in_.ReadCharacter();
    if (in_.Take("x")) return in_.ReadHex(2);
    if (in_.Take("u")) return in_.ReadHex(4);
    const std::size_t control = std::string_view("tnvfr").find(in_.Peek());
    const char32_t code = in_.ReadCharacter();
    if (control != std::string_view::npos) return U'\t' + static_cast<char32_t>(control);
    if (IsWordCharacter(code) && code != '_') in_.Fail("unsupported escape in regular expression");
    return code;
  }

  JsonScanner in_;
  std::vector<CharacterSet>& sets_;
  JsonWork& work_;
};

JsonRegex::JsonRegex(std::string_view pattern, JsonWork& work) {
  if (std::ssize(pattern) > kRegexSizeMax) throw JsonSyntaxError{"regular expression too large"};
  work.Spend(16 * (1 + pattern.size()));
  program_ = Compiler(pattern, sets_, work).Compile();
  bytes_ = 32 * program_.size() + 64 * pattern.size();
}

bool JsonRegex::CharacterSet::Contains(char32_t code) const {
  const char32_t twin = ignores_case && IsAsciiLetter(code) ? code ^ 0x20 : code;
  return is_negated != std::ranges::any_of(ranges, [&](const auto& range) {
           return (code >= range.first && code <= range.second) ||
                  (twin >= range.first && twin <= range.second);
         });
}

bool JsonRegex::Continues(Op op, char32_t before, char32_t after) {
  switch (op) {
    case Op::kTextBegin:
      return before == kNoCharacter;
    case Op::kTextEnd:
      return after == kNoCharacter;
    case Op::kLineBegin:
      return before == kNoCharacter || before == '\n';
    case Op::kLineEnd:
      return after == kNoCharacter || after == '\n';
    case Op::kWordEdge:
      return IsWordCharacter(before) != IsWordCharacter(after);
    case Op::kNoWordEdge:
      return IsWordCharacter(before) == IsWordCharacter(after);
    default:
      return op == Op::kFork;
  }
}

bool JsonRegex::Search(std::string_view text, JsonWork& work) const {
  work.Spend(16 + program_.size() / 8);
  std::vector<std::size_t> visited_in(program_.size());
  std::vector<std::int64_t> states;
  std::vector<std::int64_t> next_states;
  JsonScanner in(text);
  char32_t before = kNoCharacter;
  for (std::size_t round = 1;; ++round) {
    const char32_t code = in.AtEnd() ? kNoCharacter : in.ReadCharacter();
    states.push_back(0);  // a match may begin anywhere
    while (!states.empty()) {
      const std::int64_t at = states.back();
      states.pop_back();
      work.Spend(2);
      if (at == std::ssize(program_)) return true;
      if (std::exchange(visited_in[at], round) == round) continue;
      const auto [op, operand] = program_[at];
      if (op == Op::kSet) {
        work.Spend(sets_[operand].ranges.size() / 4);
        if (sets_[operand].Contains(code)) next_states.push_back(at + 1);
        continue;
      }
      if (op == Op::kJump || op == Op::kFork) states.push_back(at + operand);
      if (Continues(op, before, code)) states.push_back(at + 1);
    }
    if (code == kNoCharacter) return false;
    states.swap(next_states);
    before = code;
  }
}

}  // namespace seshat
