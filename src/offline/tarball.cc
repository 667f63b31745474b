#include "seshat/offline/tarball.h"

#include <fmt/format.h>
#include <zlib.h>

#include <cstddef>
#include <string_view>

#include "seshat/base/check.h"

namespace seshat {
namespace {

constexpr std::size_t kTarBlockBytes = 512;

std::string TarHeader(std::string_view path, std::size_t size, std::int64_t modified) {
  SESHAT_CHECK(path.size() < 100);
  std::string header(kTarBlockBytes, '\0');
  const auto put = [&](std::size_t offset, std::string_view text) {
    header.replace(offset, text.size(), text);
  };
  put(0, path);
  put(100, "0000600");  // mode
  put(108, "0000000");  // user
  put(116, "0000000");  // group
  put(124, fmt::format("{:011o}", size));
  put(136, fmt::format("{:011o}", modified));
  put(148, "        ");  // the checksum counts itself as spaces
  put(156, "0");         // a regular file
  put(257, "ustar");
  put(263, "00");  // version
  unsigned checksum = 0;
  for (const char byte : header) checksum += static_cast<unsigned char>(byte);
  put(148, fmt::format("{:06o}{}", checksum, '\0'));
  return header;
}

Result<std::string> Gzip(std::string& plain) {
  constexpr int kGzipWindowBits = MAX_WBITS + 16;
  constexpr std::size_t kPlainBytesMax = std::size_t{2} << 30;  // zlib counts in 32 bits
  z_stream stream{};
  if (plain.size() > kPlainBytesMax ||
      deflateInit2(&stream, Z_DEFAULT_COMPRESSION, Z_DEFLATED, kGzipWindowBits, MAX_MEM_LEVEL,
                   Z_DEFAULT_STRATEGY) != Z_OK) {
    return MakeError(ErrorCode::kResourceExhausted, "the files are too large to compress");
  }
  std::string packed(deflateBound(&stream, plain.size()), '\0');
  stream.next_in = reinterpret_cast<Bytef*>(plain.data());
  stream.avail_in = static_cast<uInt>(plain.size());
  stream.next_out = reinterpret_cast<Bytef*>(packed.data());
  stream.avail_out = static_cast<uInt>(packed.size());
  const int result = deflate(&stream, Z_FINISH);
  SESHAT_CHECK(result == Z_STREAM_END);
  packed.resize(stream.total_out);
  deflateEnd(&stream);
  return packed;
}

}  // namespace

Result<std::string> MakeTarball(const std::map<std::string, std::string>& files,
                                std::int64_t modified_unix_seconds) {
  std::string tar;
  for (const auto& [path, content] : files) {
    tar += TarHeader(path, content.size(), modified_unix_seconds);
    tar += content;
    tar.resize((tar.size() + kTarBlockBytes - 1) / kTarBlockBytes * kTarBlockBytes);
  }
  tar.append(2 * kTarBlockBytes, '\0');
  return Gzip(tar);
}

}  // namespace seshat
