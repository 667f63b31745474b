// Random calls of data commands, made from their documented syntax, so that a new command is in
// them at once. Few keys, fields and members, so that they meet. For tests only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/random.h"
#include "seshat/commands/command_spec.h"

namespace seshat {

// How commands give times. Expiries that are due soon need a test that owns the clock.
enum class RandomExpiries { kSoon, kFarOrPast };

// Threads: owned by its test. The same seed gives the same commands.
class RandomCommands {
 public:
  RandomCommands(std::uint64_t seed, RandomExpiries expiries);

  // Any write of the table, well-formed or not; FLUSHALL and FLUSHDB now and then.
  std::vector<std::string> NextWrite() { return Next(writes_); }
  std::vector<std::string> NextRead() { return Next(reads_); }

  Random& random() { return random_; }

 private:
  using Words = std::vector<std::string>;

  Words Next(const std::vector<const CommandSpec*>& commands);
  void AddArguments(const Reply& arguments, Words& call);
  void AddArgument(const Reply& argument, Words& call);
  void AddValue(const Reply& argument, std::string_view type, Words& call);
  void Spoil(Words& call);
  std::size_t Repetitions(std::string_view name);
  std::string Key();
  std::string ValueFor(std::string_view name, std::string_view type);
  std::string StreamValue(std::string_view name);
  std::string Member();
  std::string Data();
  std::string Number();
  std::string Duration(std::int64_t unit_ms);
  std::string Instant(std::int64_t unit_ms);

  Random random_;
  const RandomExpiries expiries_;
  std::vector<const CommandSpec*> writes_;
  std::vector<const CommandSpec*> reads_;
  std::uint64_t newest_entry_ = 0;  // of any stream: its milliseconds, which ascend
  // Of the call that is being made:
  std::string_view call_name_;
  std::string_view group_;     // "hash": prefers keys that hold hashes
  std::size_t key_count_ = 0;  // as "numkeys" or "numfields" said, or XREAD needs; 0: any
  bool has_many_members_ = false;
};

}  // namespace seshat
