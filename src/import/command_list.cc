#include "command_list.h"

#include "seshat/base/ascii_case.h"
#include "seshat/base/check.h"
#include "seshat/rdb/aof_reader.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {

void CommandList::Begin(std::size_t word_count) {
  starts_.push_back(bytes_.size());
  word_count_ += word_count;
  EncodeArrayHeader(word_count, bytes_);
}

void CommandList::AddWord(std::string_view word) {
  EncodeBulk(word, bytes_);
}

std::string CommandList::Describe(std::size_t index) const {
  ByteInput input(std::string_view(bytes_).substr(starts_.at(index)));
  CommandWords words;
  SESHAT_CHECK(ReadAofCommand(input, words).value_or(false));
  return DescribeCommand(words);
}

std::string DescribeCommand(std::span<const std::string> words) {
  std::string name = words[0];
  for (char& c : name) c = ToUpper(c);
  std::string text = EscapedText(name);
  if (name == "AUTH") return text;
  const bool has_key_second = name == "XGROUP" || name == "BITOP" || name == "MSETEX";
  if (has_key_second && words.size() > 2) {
    return text + " " + EscapedText(words[1]) + " " + QuotedText(words[2]);
  }
  return words.size() > 1 ? text + " " + QuotedText(words[1]) : text;
}

}  // namespace seshat
