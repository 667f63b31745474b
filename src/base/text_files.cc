#include "seshat/base/text_files.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <iconv.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <utility>

#include "seshat/base/setting_text.h"
#include "seshat/base/try.h"

namespace seshat {

Result<std::string> ReadWholeFile(const std::string& file) {
  constexpr std::size_t kFileBytesMax = 1 << 20;
  if (HasUrlScheme(file))
    return MakeError(ErrorCode::kInvalidArgument,
                     file + ": allowed: a file on this machine, not a URL");
  const int descriptor = ::open(file.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) {
    return MakeError(ErrorCode::kIo, fmt::format("cannot read {}: {}", file, std::strerror(errno)));
  }
  std::string text;
  char buffer[4096];
  ssize_t count = 0;
  while (text.size() <= kFileBytesMax && (count = ::read(descriptor, buffer, sizeof buffer)) > 0) {
    text.append(buffer, static_cast<std::size_t>(count));
  }
  const int error = errno;
  ::close(descriptor);
  if (count < 0) {
    return MakeError(ErrorCode::kIo, fmt::format("cannot read {}: {}", file, std::strerror(error)));
  }
  if (text.size() > kFileBytesMax) {
    return MakeError(ErrorCode::kInvalidArgument, fmt::format("{} is larger than 1 MiB", file));
  }
  return text;
}

std::string DecodeByOrderMark(std::string bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) return bytes.substr(3);
  if (!bytes.starts_with("\xff\xfe") && !bytes.starts_with("\xfe\xff")) return bytes;
  iconv_t converter = ::iconv_open("UTF-8", "UTF-16");
  if (reinterpret_cast<std::intptr_t>(converter) == -1) return bytes;
  std::string text(2 * bytes.size(), '\0');
  char* in = bytes.data();
  char* out = text.data();
  std::size_t in_left = bytes.size();
  std::size_t out_left = text.size();
  ::iconv(converter, &in, &in_left, &out, &out_left);
  ::iconv_close(converter);
  text.resize(text.size() - out_left);
  return in_left == 0 ? text : bytes;
}

Result<std::string> ReadTextFile(const std::string& file) {
  SESHAT_TRY_ASSIGN(std::string bytes, ReadWholeFile(file));
  std::string text = DecodeByOrderMark(std::move(bytes));
  if (text.contains('\0')) {
    return MakeError(
        ErrorCode::kInvalidArgument,
        fmt::format("{} has null bytes, as UTF-16 without a byte order mark does: save it as UTF-8",
                    file));
  }
  if (!text.contains('\n')) std::ranges::replace(text, '\r', '\n');
  return text;
}

std::string_view ExplainLookAlike(std::string_view line) {
  const auto has = [&](auto... characters) { return (line.contains(characters) || ...); };
  if (has("\u201c", "\u201d", "\u201e", "\u2018", "\u2019", "\u00ab", "\u00bb")) {
    return "the line has typographic quotes: use straight ones (\" or ')";
  }
  if (has("\u00a0", "\u202f")) return "the line has a no-break space: use a plain space";
  if (has("\u200b", "\ufeff")) return "the line has an invisible character: type it again";
  if (has("\u2010", "\u2011", "\u2013", "\u2014", "\u2212")) {
    return "the line has a typographic dash: use a hyphen (-)";
  }
  return "";
}

}  // namespace seshat
