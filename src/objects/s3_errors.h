// The error replies of S3 and STS as Errors.
#pragma once

#include "seshat/base/error.h"
#include "seshat/net/http_client.h"

namespace seshat {

// kUnavailable means that a retry may succeed. The message is one line of ASCII.
Error ErrorOfS3Reply(const HttpCallReply& reply);

// As HttpClient::Send. If the server's certificate is not trusted, the error names the option.
Result<HttpCallReply> SendToS3(HttpClient& http, const HttpCall& call);

}  // namespace seshat
