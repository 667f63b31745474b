// Converts a JSON document from the CBOR in which Redis 8.8 saves it. Source: RFC 8949, RFC 8746.
#pragma once

#include <string_view>

#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// Passes JSON text to OnStringPiece. Numbers keep their exact values. Throws RdbFault.
void ReadCborDocument(std::string_view cbor, RdbVisitor& visitor);

}  // namespace seshat
