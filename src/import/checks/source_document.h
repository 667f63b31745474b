// SourceDocument: a JSON document as a source has written it, to be checked, compared and copied.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "seshat/base/error.h"

namespace seshat {

// Threads: a value type.
class SourceDocument {
 public:
  // Stops growing once the document is too large.
  void Append(std::string_view piece);
  const std::string& text() const { return text_; }

  // Ignores the order of members and how numbers and strings are spelled, in which servers differ.
  // Errors: Seshat cannot take the document. The message follows "key NAME has".
  Result<std::uint64_t> Digest() const;
  // For RESTORE.
  std::string Payload() const;

 private:
  std::string text_;
};

}  // namespace seshat
