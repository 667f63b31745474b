#include "string_pattern.h"

#include <absl/strings/ascii.h>

#include <algorithm>
#include <array>
#include <utility>

namespace seshat {
namespace {

using ByteSet = std::bitset<256>;

constexpr std::size_t kCapturesMax = 32;
constexpr std::string_view kUnclosedSet = "malformed pattern (missing ']')";

// The bytes that %x stands for: a class, its complement for a capital letter, or else x itself.
const ByteSet& SetOfEscape(unsigned char x) {
  static const std::array<ByteSet, 256> kSets = [] {
    const std::pair<unsigned char, bool (*)(unsigned char)> classes[] = {
        {'a', absl::ascii_isalpha},  {'c', absl::ascii_iscntrl},
        {'d', absl::ascii_isdigit},  {'l', absl::ascii_islower},
        {'p', absl::ascii_ispunct},  {'s', absl::ascii_isspace},
        {'u', absl::ascii_isupper},  {'w', absl::ascii_isalnum},
        {'x', absl::ascii_isxdigit}, {'z', [](unsigned char byte) { return byte == 0; }}};
    std::array<ByteSet, 256> sets;
    for (std::size_t byte = 0; byte < sets.size(); ++byte) {
      sets[byte][byte] = true;
    }
    for (const auto& [letter, contains] : classes) {
      for (std::size_t byte = 0; byte < sets.size(); ++byte) {
        sets[letter][byte] = contains(static_cast<unsigned char>(byte));
      }
      sets[static_cast<unsigned char>(absl::ascii_toupper(letter))] = ~sets[letter];
    }
    return sets;
  }();
  return kSets[x];
}

// Reads the [set] that `text` begins with, and returns its size; 0 if it is not closed.
std::size_t ReadBracketedSet(std::string_view text, ByteSet& set) {
  const auto byte_at = [&](std::size_t at) { return static_cast<unsigned char>(text[at]); };
  const bool is_negated = text.starts_with("[^");
  const std::size_t first = is_negated ? 2 : 1;
  std::size_t close = first;
  while (close < text.size() && (close == first || text[close] != ']')) {
    close += text[close] == '%' ? 2U : 1U;
  }
  if (close >= text.size()) return 0;

  for (std::size_t at = first; at < close;) {
    if (text[at] == '%') {
      set |= SetOfEscape(byte_at(at + 1));
      at += 2;
      continue;
    }
    const std::size_t last = at + 2 < close && text[at + 1] == '-' ? at + 2 : at;
    for (std::size_t byte = byte_at(at); byte <= byte_at(last); ++byte) set[byte] = true;
    at = last + 1;
  }
  if (is_negated) set.flip();
  return close + 1;
}

// The size of the balanced text that `text` begins with; 0 if there is none.
std::size_t BalancedSize(std::string_view text, char open, char close) {
  if (!text.starts_with(open)) return 0;
  std::size_t size = 1;
  for (std::size_t unclosed = 1; unclosed > 0; ++size) {
    if (size == text.size()) return 0;
    unclosed = text[size] == close ? unclosed - 1 : unclosed + (text[size] == open ? 1 : 0);
  }
  return size;
}

}  // namespace

StringPattern::StringPattern(lua_State* lua, std::string_view subject, std::string_view pattern,
                             bool may_anchor, std::size_t from)
    : lua_(lua),
      state_(LuaState::Of(lua)),
      subject_(subject),
      steps_(LuaAllocator<Step>(lua)),
      from_(from) {
  pattern = pattern.substr(0, pattern.find('\0'));
  is_anchored_ = may_anchor && pattern.starts_with('^');
  for (std::size_t at = is_anchored_ ? 1 : 0; at < pattern.size();) {
    state_.CheckStop(lua_);
    at += std::min(CompileStep(pattern.substr(at)), pattern.size());
  }
}

std::size_t StringPattern::Add(const Step& step, std::size_t size) {
  steps_.push_back(step);
  return size;
}

std::size_t StringPattern::AddMistake(std::string_view message) {
  return Add({.kind = Kind::kMistake, .text = message}, kNone);
}

std::size_t StringPattern::CompileStep(std::string_view rest) {
  if (rest == "$") return Add({.kind = Kind::kSubjectEnd}, 1);
  if (rest[0] == '(' || rest[0] == ')') return CompileParenthesis(rest);
  return rest[0] == '%' ? CompileEscape(rest) : CompileRepetition(rest);
}

std::size_t StringPattern::CompileParenthesis(std::string_view rest) {
  const std::size_t here = steps_.size();
  if (rest[0] == ')') {
    const auto innermost = std::find_if(captures_.rbegin(), captures_.rend(),
                                        [](const Capture& each) { return each.close == kNone; });
    if (innermost == captures_.rend()) return AddMistake("invalid pattern capture");
    innermost->close = here;
    return Add({.kind = Kind::kCaptureEdge}, 1);
  }
  if (captures_.size() == kCapturesMax) return AddMistake("too many captures");
  const bool is_position = rest.starts_with("()");
  captures_.push_back({here, is_position ? here : kNone});
  return Add({.kind = Kind::kCaptureEdge}, is_position ? 2 : 1);
}

std::size_t StringPattern::CompileEscape(std::string_view rest) {
  if (rest.size() == 1) return AddMistake("malformed pattern (ends with '%')");
  if (rest[1] == 'b') {
    if (rest.size() < 4) return AddMistake("unbalanced pattern");
    return Add({.kind = Kind::kBalanced, .text = rest.substr(2, 2)}, 4);
  }
  if (rest[1] == 'f') {
    if (!rest.starts_with("%f[")) return AddMistake("missing '[' after '%f' in pattern");
    Step step{.kind = Kind::kFrontier};
    const std::size_t size = ReadBracketedSet(rest.substr(2), step.set);
    return size == 0 ? AddMistake(kUnclosedSet) : Add(step, 2 + size);
  }
  if (rest[1] < '0' || rest[1] > '9') return CompileRepetition(rest);
  const auto capture = static_cast<std::size_t>(rest[1] - '1');
  if (capture >= captures_.size() || captures_[capture].close == kNone) {
    return AddMistake("invalid capture index");
  }
  return Add({.kind = Kind::kBackReference, .capture = capture}, 2);
}

std::size_t StringPattern::CompileRepetition(std::string_view rest) {
  Step step{.kind = Kind::kGreedy};
  std::size_t size = 1;
  if (rest[0] == '[') {
    size = ReadBracketedSet(rest, step.set);
    if (size == 0) return AddMistake(kUnclosedSet);
  } else if (rest[0] == '%') {
    size = 2;
    step.set = SetOfEscape(static_cast<unsigned char>(rest[1]));
  } else if (rest[0] == '.') {
    step.set.set();
  } else {
    step.set[static_cast<unsigned char>(rest[0])] = true;
  }

  const char suffix = size < rest.size() ? rest[size] : '\0';
  if (std::string_view("*+-?").contains(suffix)) {
    step.kind = suffix == '-' ? Kind::kLazy : Kind::kGreedy;
    step.count_min = suffix == '+' ? 1 : 0;
    step.count_max = suffix == '?' ? 1 : kNone;
    return Add(step, size + 1);
  }
  if (size > 1 || rest[0] == '.') return Add(step, size);
  if (steps_.empty() || steps_.back().kind != Kind::kLiteral) {
    return Add({.kind = Kind::kLiteral, .text = rest.substr(0, 1)}, 1);
  }
  std::string_view& literal = steps_.back().text;
  literal = {literal.data(), literal.size() + 1};
  return 1;
}

bool StringPattern::Next() {
  const bool skips = !is_anchored_ && !steps_.empty() && steps_[0].kind == Kind::kLiteral;
  for (begin_ = from_; begin_ <= subject_.size(); ++begin_) {
    if (skips) begin_ = subject_.find(steps_[0].text[0], begin_);
    if (begin_ == kNone) break;
    if (MatchesAt(begin_)) {
      from_ = is_anchored_ ? kNone : std::max(end(), begin_ + 1);
      return true;
    }
    if (is_anchored_) break;
  }
  return false;
}

bool StringPattern::MatchesAt(std::size_t at) {
  Step* const first = steps_.data();
  Step* const last = first + steps_.size();
  for (Step* step = first; step != last; ++step) {
    state_.CheckStop(lua_);
    step->begin = at;
    step->end = FirstEnd(*step);
    if (step->end == kNone) {
      do {
        if (step == first) return false;
      } while (!Resize(*--step));
    }
    at = step->end;
  }
  return true;
}

std::size_t StringPattern::FirstEnd(const Step& step) const {
  const std::size_t at = step.begin;
  const std::string_view rest = subject_.substr(at);
  const auto end_if = [at](bool matches, std::size_t size) { return matches ? at + size : kNone; };
  switch (step.kind) {
    case Kind::kLiteral:
      return end_if(rest.starts_with(step.text), step.text.size());
    case Kind::kGreedy: {
      const std::size_t count_max = std::min(step.count_max, rest.size());
      std::size_t count = 0;
      while (count < count_max && step.set[static_cast<unsigned char>(rest[count])]) ++count;
      return end_if(count >= step.count_min, count);
    }
    case Kind::kBalanced: {
      const std::size_t size = BalancedSize(rest, step.text[0], step.text[1]);
      return end_if(size > 0, size);
    }
    case Kind::kFrontier:
      return end_if(!IsInSet(step, at - 1) && IsInSet(step, at), 0);
    case Kind::kBackReference: {
      const Capture& capture = captures_[step.capture];
      const std::string_view text = TextOf(capture);
      return end_if(capture.open != capture.close && rest.starts_with(text), text.size());
    }
    case Kind::kSubjectEnd:
      return end_if(rest.empty(), 0);
    case Kind::kMistake:
      luaL_error(lua_, "%s", step.text.data());
      break;
    case Kind::kLazy:
    case Kind::kCaptureEdge:
      break;
  }
  return at;
}

bool StringPattern::Resize(Step& step) const {
  if (step.kind == Kind::kGreedy && step.end - step.begin > step.count_min) {
    --step.end;
    return true;
  }
  if (step.kind == Kind::kLazy && step.end < subject_.size() && IsInSet(step, step.end)) {
    ++step.end;
    return true;
  }
  return false;
}

// The subject counts as surrounded by zero bytes.
bool StringPattern::IsInSet(const Step& step, std::size_t at) const {
  return step.set[at < subject_.size() ? static_cast<unsigned char>(subject_[at]) : 0];
}

std::string_view StringPattern::TextOf(const Capture& capture) const {
  const std::size_t begin = steps_[capture.open].begin;
  return subject_.substr(begin, steps_[capture.close].begin - begin);
}

void StringPattern::PushCapture(int index) const {
  if (index == 0 && captures_.empty()) return PushText(lua_, matched());
  if (index >= capture_count()) luaL_error(lua_, "invalid capture index");
  const Capture& capture = captures_[static_cast<std::size_t>(index)];
  if (capture.close == kNone) luaL_error(lua_, "unfinished capture");
  if (capture.close != capture.open) return PushText(lua_, TextOf(capture));
  lua_pushnumber(lua_, static_cast<lua_Number>(steps_[capture.open].begin + 1));
}

}  // namespace seshat
