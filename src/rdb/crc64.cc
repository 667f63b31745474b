#include "seshat/rdb/crc64.h"

#include <isa-l/crc64.h>

namespace seshat {

// ISA-L inverts the checksum before and after, and Redis does not.
std::uint64_t Crc64(std::uint64_t crc, std::string_view bytes) {
  return ~crc64_jones_refl(~crc, reinterpret_cast<const unsigned char*>(bytes.data()),
                           bytes.size());
}

}  // namespace seshat
