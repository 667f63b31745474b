// JsonRegex: the regular expressions of `=~` in a path.
//
// They run in log entries, so neither the result nor the counted work may depend on a library.
// A search follows all alternatives at once: its time is at most the text times the pattern.
// Source: Thompson, "Regular expression search algorithm", CACM 1968.
#pragma once

#include <cstdint>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/types/json_work.h"

namespace seshat {

// It has . [] [^] [[:name:]] | () (?:) * + ? {m,n} ^ $ \A \z \b \B \d \s \w \D \S \W, and the flags
// (?ims). It matches code points, but named classes and letter case are those of ASCII.
// Threads: immutable.
class JsonRegex {
 public:
  // Errors: throws JsonSyntaxError.
  JsonRegex(std::string_view pattern, JsonWork& work);

  // Whether a part of `text` matches. Pre: it is UTF-8.
  bool Search(std::string_view text, JsonWork& work) const;
  // Its memory, as a budget counts it.
  std::uint64_t bytes() const { return bytes_; }

 private:
  class Compiler;

  enum class Op {
    kSet,   // consumes a character of sets_[operand]
    kJump,  // by `operand` instructions
    kFork,  // jumps, and also continues
    kTextBegin,
    kTextEnd,
    kLineBegin,
    kLineEnd,
    kWordEdge,
    kNoWordEdge,
  };
  struct Instruction {
    Op op = Op::kJump;
    std::int64_t operand = 0;
  };
  using Ranges = std::vector<std::pair<char32_t, char32_t>>;  // inclusive
  struct CharacterSet {
    Ranges ranges = {};
    bool is_negated = false;
    bool ignores_case = false;

    bool Contains(char32_t code) const;
  };

  // Whether the next instruction follows, between these two characters.
  static bool Continues(Op op, char32_t before, char32_t after);

  std::vector<Instruction> program_;  // to reach its end is a match
  std::vector<CharacterSet> sets_;
  std::uint64_t bytes_ = 0;
};

}  // namespace seshat
