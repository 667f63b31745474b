// Where a bucket is and how to log in, from the settings and the AWS_ variables.
#pragma once

#include <functional>
#include <string>
#include <string_view>
#include <variant>

#include "s3_signature.h"
#include "seshat/base/archive_settings.h"
#include "seshat/base/error.h"

namespace seshat {

struct S3Url {
  std::string bucket = {};
  std::string prefix = {};  // empty, or ends with a slash
};

struct CredentialsFile {
  std::string path = {};
  std::string profile = {};
};

struct WebIdentity {
  std::string token_file = {};
  std::string role_arn = {};
  std::string session_name = {};
  std::string sts_url = {};
};

// The agent of ECS or of EKS Pod Identity.
struct ContainerAgent {
  std::string url = {};
  std::string token_file = {};  // empty: `token` counts
  std::string token = {};       // empty: none
};

// Chosen once: a source that fails is never replaced by another.
using S3CredentialSource =
    std::variant<S3Credentials, CredentialsFile, WebIdentity, ContainerAgent>;

struct S3Options {
  S3Url url = {};
  std::string scheme = {};  // "https://"
  std::string host = {};
  std::string bucket_path = {};  // "/BUCKET", or empty if the host names the bucket
  std::string region = {};
  std::string ca_cert_file = {};
  S3CredentialSource credentials = {};
};

// Pre: IsS3Url. Errors: kInvalidArgument with only what is allowed.
Result<S3Url> ParseS3Url(std::string_view text);

// Empty for a variable that is not set.
using ReadVariable = std::function<std::string(const char* name)>;

// Sends no request. Errors: kInvalidArgument.
Result<S3Options> ResolveS3Options(const ObjectStoreSettings& settings,
                                   const ReadVariable& variable);

}  // namespace seshat
