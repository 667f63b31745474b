// StringPattern: searches a string for a pattern of Lua 5.1.
//
// The pattern is first compiled into a flat list of steps. Lua's patterns have no alternatives and
// repeat only single bytes, so a match visits every step exactly once, in order. Each step can
// therefore keep the part of the subject that it currently covers, and that is all the state there
// is: backtracking resizes the last step that can still change, and a capture is the distance
// between two steps. Nothing recurses, and a search can be stopped.
//
// Lua reports a malformed pattern only if a match gets as far as the mistake. A mistake is thus
// compiled into a final step that raises the error.
// Source: Lua 5.1 reference manual, 5.4.1.
#pragma once

#include <absl/container/inlined_vector.h>

#include <bitset>
#include <cstddef>
#include <string_view>

#include "lua_state.h"

namespace seshat {

// All functions may raise a Lua error. Lifetime: must not outlive the two strings.
class StringPattern {
 public:
  // The pattern ends at its first zero byte. Unless `may_anchor`, a leading ^ stands for itself.
  StringPattern(lua_State* lua, std::string_view subject, std::string_view pattern, bool may_anchor,
                std::size_t from = 0);

  // Finds the next match. False: there is none.
  bool Next();
  // Where the next search begins: behind the last match, or one byte further if that was empty.
  std::size_t from() const { return from_; }

  // These describe the last match. Offsets count from 0.
  std::size_t begin() const { return begin_; }
  std::size_t end() const { return steps_.empty() ? begin_ : steps_.back().end; }
  std::string_view matched() const { return subject_.substr(begin_, end() - begin_); }
  int capture_count() const { return static_cast<int>(captures_.size()); }
  // `index` counts from 0. If the pattern has no captures, the whole match stands in for the first.
  void PushCapture(int index) const;

 private:
  static constexpr std::size_t kNone = std::string_view::npos;

  enum class Kind {
    kLiteral,
    kGreedy,  // as many bytes of the set as possible, between count_min and count_max
    kLazy,    // as few as possible
    kBalanced,
    kFrontier,
    kBackReference,
    kCaptureEdge,
    kSubjectEnd,
    kMistake,
  };
  struct Step {
    Kind kind = Kind::kLiteral;
    std::string_view text = {};  // the literal, the two delimiters, or the error message
    std::bitset<256> set = {};
    std::size_t count_min = 1;
    std::size_t count_max = 1;
    std::size_t capture = 0;
    // What it covers in the current attempt.
    std::size_t begin = 0;
    std::size_t end = 0;
  };
  // The indexes of the steps at its parentheses. A position capture has only one such step.
  struct Capture {
    std::size_t open = 0;
    std::size_t close = kNone;
  };

  // These add the step that `rest` begins with, and return the number of bytes that it takes.
  std::size_t CompileStep(std::string_view rest);
  std::size_t CompileParenthesis(std::string_view rest);
  std::size_t CompileEscape(std::string_view rest);
  std::size_t CompileRepetition(std::string_view rest);
  std::size_t Add(const Step& step, std::size_t size);
  std::size_t AddMistake(std::string_view message);

  bool MatchesAt(std::size_t at);
  // The end of the step's preferred match at step.begin, or kNone.
  std::size_t FirstEnd(const Step& step) const;
  // Moves step.end to the next best match. False: there is none.
  bool Resize(Step& step) const;
  bool IsInSet(const Step& step, std::size_t at) const;
  std::string_view TextOf(const Capture& capture) const;

  lua_State* const lua_;
  LuaState& state_;
  const std::string_view subject_;
  absl::InlinedVector<Step, 16, LuaAllocator<Step>> steps_;
  absl::InlinedVector<Capture, 8> captures_;
  bool is_anchored_ = false;
  std::size_t from_;
  std::size_t begin_ = 0;
};

}  // namespace seshat
