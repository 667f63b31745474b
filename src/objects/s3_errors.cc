#include "s3_errors.h"

#include <fmt/format.h>

#include <algorithm>
#include <pugixml.hpp>
#include <string>
#include <string_view>

namespace seshat {
namespace {

ErrorCode ClassifyS3Error(long status, std::string_view code) {
  if (status == 507 || code.contains("QuotaExceeded")) return ErrorCode::kResourceExhausted;
  if ((status >= 500 && status != 501) || status == 408 || status == 429 ||
      code == "RequestTimeout" || code == "OperationAborted" || code == "IncompleteBody" ||
      code == "Throttling" || code == "IDPCommunicationError") {
    return ErrorCode::kUnavailable;
  }
  // A proxy answers so while it has no route to the store.
  if (code.empty() && (status == 400 || status == 404)) return ErrorCode::kUnavailable;
  if (status == 401 || status == 403 || code.contains("Token")) return ErrorCode::kPermissionDenied;
  return ErrorCode::kFailedPrecondition;
}

}  // namespace

Error ErrorOfS3Reply(const HttpCallReply& reply) {
  pugi::xml_document document;
  document.load_buffer(reply.body.data(), reply.body.size());
  pugi::xml_node error = document.child("Error");
  if (error.empty()) error = document.child("ErrorResponse").child("Error");
  const std::string_view code = error.child_value("Code");
  // A bare 404 may come from a proxy, and says nothing about the object.
  if (code == "NoSuchKey") return {ErrorCode::kNotFound, "the object is missing"};
  if (code == "InvalidObjectState") {
    return {ErrorCode::kCorruption,
            "the object is in an archive storage class, such as Glacier; restore it in S3 first"};
  }
  std::string message = fmt::format("HTTP {}", reply.status);
  if (!code.empty()) {
    message += fmt::format(" {}: {}", code.substr(0, 100),
                           std::string_view(error.child_value("Message")).substr(0, 500));
  } else if (reply.status < 500) {
    message += ", but not a reply of S3; check the endpoint";
  }
  if (code == "PermanentRedirect" || code == "AuthorizationHeaderMalformed" ||
      code == "IllegalLocationConstraintException") {
    message += " (set --s3-region to the bucket's region)";
  }
  std::ranges::replace_if(message, [](char c) { return c < ' ' || c > '~'; }, ' ');
  return {ClassifyS3Error(reply.status, code), message};
}

Result<HttpCallReply> SendToS3(HttpClient& http, const HttpCall& call) {
  Result<HttpCallReply> reply = http.Send(call);
  if (reply || reply.error().code() != ErrorCode::kPermissionDenied) return reply;
  return MakeError(ErrorCode::kPermissionDenied,
                   reply.error().message() + "; check --s3-ca-cert-file");
}

}  // namespace seshat
