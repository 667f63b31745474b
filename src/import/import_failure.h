// What ends an import. Nearly every line here talks to a server or reads a file, and can do nothing
// about a failure, so it is thrown. The functions of import.h return it.
#pragma once

#include <fmt/format.h>

#include <string>
#include <utility>

#include "seshat/base/error.h"

namespace seshat {

struct ImportFailure {
  Error error;

  // A connection broke or a server is not ready, so the same request may succeed later.
  bool IsTemporary() const { return error.code() == ErrorCode::kUnavailable; }
};

template <typename... Values>
[[noreturn]] void FailImport(ErrorCode code, fmt::format_string<Values...> format,
                             Values&&... values) {
  throw ImportFailure{Error(code, fmt::format(format, std::forward<Values>(values)...))};
}

// `where`: a file or a server.
template <typename T>
T ValueOrFail(Result<T> result, const std::string& where) {
  if (!result) throw ImportFailure{std::move(result).error().WithContext(where)};
  return std::move(result).value();
}

}  // namespace seshat
