// From the stored encoding to JSON text, laid out as by RedisJSON.
#pragma once

#include <cstddef>
#include <span>
#include <string>
#include <string_view>

#include "seshat/keyspace/transaction.h"
#include "seshat/types/json_value.h"

namespace seshat {

// The options of JSON.GET.
struct JsonLayout {
  std::string_view indent = {};
  std::string_view newline = {};
  std::string_view space = {};
};

// Builds one text. Its bytes count as a reply before they are allocated.
// Threads: as its Transaction.
class JsonPrinter {
 public:
  JsonPrinter(Transaction& txn, JsonWork& work, const JsonLayout& layout = {})
      : txn_(txn), work_(work), layout_(layout) {}

  JsonPrinter& Print(JsonValue value);
  JsonPrinter& PrintArray(std::span<const JsonValue> values);
  // For an object that is not stored: Open, then BeginMember before each value, then Close.
  void Open(char bracket);
  void BeginMember(std::string_view name);
  void Close(char bracket);
  std::string Finish();
  int depth_max() const { return depth_max_; }  // of the containers so far

 private:
  void BeginChild();
  void BreakLine();
  void PrintString(std::string_view text);
  void PrintDouble(double number);
  void Append(std::string_view text);
  void CountUpTo(std::size_t size);

  Transaction& txn_;
  JsonWork& work_;
  const JsonLayout layout_;
  std::string out_;
  std::size_t counted_bytes_ = 0;
  int depth_ = 0;
  int depth_max_ = 0;
  bool has_children_ = false;  // the innermost open container
};

}  // namespace seshat
