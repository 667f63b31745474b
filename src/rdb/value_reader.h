// Reads one value of any type and encoding. Every function throws RdbFault.
#pragma once

#include <cstdint>
#include <string>

#include "rdb_decoder.h"
#include "seshat/rdb/rdb_reader.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

// From type 22 on, Redis and Valkey give the same numbers different meanings.
enum class RdbDialect { kRedis, kValkey };

// What an item counts for RdbVisitor::OnMemory besides its bytes.
inline constexpr std::uint64_t kRdbItemOverheadBytes = 32;

// The types that RdbFormats::kRedis70 has.
bool IsTypeOfRedis70(std::uint8_t type);

void ReadValueOfType(std::uint8_t type, RdbDialect dialect, RdbFormats formats, RdbDecoder& in,
                     RdbVisitor& visitor);

// `generation`: 1 (Redis 5.0) to 5 (Redis 8.8).
void ReadStreamValue(int generation, RdbDecoder& in, RdbVisitor& visitor);

// The nine letters that a module's id stands for.
std::string ModuleNameOf(std::uint64_t id);
// A module's data describes its own layout.
void SkipModuleData(RdbDecoder& in);

}  // namespace seshat
