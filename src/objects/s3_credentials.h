// The current credentials of a source. Files are read anew, so that they can be rotated.
#pragma once

#include <ctime>
#include <string>
#include <utility>

#include "s3_options.h"
#include "s3_signature.h"
#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/net/http_client.h"

namespace seshat {

// Reads the source's file, but sends no request. Errors: kIo, kInvalidArgument.
Status CheckCredentialSource(const S3CredentialSource& source);

// Threads: thread-safe.
class S3CredentialProvider {
 public:
  S3CredentialProvider(S3CredentialSource source, HttpClient& http)
      : source_(std::move(source)), http_(http) {}

  // May ask STS or the container's agent. Errors: those of the source; never kNotFound.
  Result<S3Credentials> Get(std::time_t now);
  // Drops temporary credentials that S3 has refused. False if there were none.
  bool Forget();

 private:
  struct Session {
    S3Credentials credentials = {};
    std::time_t refresh_at = 0;
    std::time_t expires_at = 0;
  };

  static Result<Session> MakeSession(S3Credentials credentials, const std::string& expiration,
                                     std::time_t now);
  Result<Session> AssumeRole(const WebIdentity& identity, std::time_t now);
  Result<Session> AskAgent(const ContainerAgent& agent, std::time_t now);

  const S3CredentialSource source_;
  HttpClient& http_;
  Mutex mutex_;
  Session session_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
