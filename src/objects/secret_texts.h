// The key file and the credentials file. No message quotes their content.
#pragma once

#include <string>
#include <string_view>

#include "s3_signature.h"
#include "seshat/base/error.h"

namespace seshat {

// The key of an ASCII text is its characters without white space. Any other file is the key itself.
// Existing archives depend on this rule. Errors: kInvalidArgument.
Result<std::string> ParseEncryptionKey(const std::string& bytes);

// Reads AWS's shared credentials file. Errors: kInvalidArgument.
Result<S3Credentials> ParseS3Credentials(const std::string& text, std::string_view profile);

// Errors: kInvalidArgument if a part is missing or has characters that no credential has.
Status CheckS3Credentials(const S3Credentials& credentials);

}  // namespace seshat
