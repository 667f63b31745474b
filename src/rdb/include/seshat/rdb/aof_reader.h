// Reads append-only files and replication streams: commands as RESP arrays. All input is untrusted.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/rdb/byte_input.h"

namespace seshat {

// Replaces `words` with the next command, which has at least one. Skips annotations and empty
// lines, and reads no byte beyond the command. False: the input ended before it.
// Errors: kCorruption, with the offset.
Result<bool> ReadAofCommand(ByteInput& input, std::vector<std::string>& words);

// The files that a manifest lists, in the order to load them. Each name is without a directory.
// Errors: kCorruption, with the line.
Result<std::vector<std::string>> ParseAofManifest(std::string_view text);

}  // namespace seshat
