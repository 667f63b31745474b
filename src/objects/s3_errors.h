// The error replies of S3 and STS as Errors.
#pragma once

#include "http_client.h"
#include "seshat/base/error.h"

namespace seshat {

// kUnavailable means that a retry may succeed. The message is one line of ASCII.
Error ErrorOfS3Reply(const HttpCallReply& reply);

}  // namespace seshat
