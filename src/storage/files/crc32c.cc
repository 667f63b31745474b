#include "files/crc32c.h"

#include <isa-l/crc.h>

#include <utility>

#include "seshat/base/check.h"

namespace seshat {

// ISA-L leaves the inversions to its caller, and only reads the bytes.
std::uint32_t Crc32c(std::string_view bytes, std::uint32_t before) {
  SESHAT_CHECK(std::in_range<int>(bytes.size()));
  auto* const data = reinterpret_cast<unsigned char*>(const_cast<char*>(bytes.data()));
  return ~crc32_iscsi(data, static_cast<int>(bytes.size()), ~before);
}

}  // namespace seshat
