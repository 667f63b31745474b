// The password file of a client, such as `seshat import`.
#pragma once

#include <string>

#include "seshat/base/error.h"

namespace seshat {

// The first line that is not empty, in UTF-8 and without a byte order mark. Spaces count.
// Errors: kIo; kInvalidArgument if the file is not text or is empty.
Result<std::string> ReadPasswordLine(const std::string& file);

}  // namespace seshat
