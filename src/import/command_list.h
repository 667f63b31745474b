// CommandList: commands in RESP, to be sent together.
#pragma once

#include <cstddef>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {

using CommandWords = std::vector<std::string>;

// Threads: a value type.
class CommandList {
 public:
  void Add(std::initializer_list<std::string_view> words) { AddWords(words); }
  void Add(std::span<const std::string> words) { AddWords(words); }

  const std::string& bytes() const { return bytes_; }
  std::size_t size() const { return starts_.size(); }
  bool empty() const { return starts_.empty(); }
  std::size_t word_count() const { return word_count_; }

  // As DescribeCommand.
  std::string Describe(std::size_t index) const;

 private:
  template <typename Words>
  void AddWords(const Words& words) {
    Begin(words.size());
    for (const std::string_view word : words) AddWord(word);
  }
  void Begin(std::size_t word_count);
  void AddWord(std::string_view word);

  std::string bytes_;
  std::vector<std::size_t> starts_;
  std::size_t word_count_ = 0;
};

// The name and the key, for messages: HSET "user:1". Never a value or a password.
std::string DescribeCommand(std::span<const std::string> words);

}  // namespace seshat
