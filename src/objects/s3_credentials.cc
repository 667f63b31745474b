#include "s3_credentials.h"

#include <algorithm>
#include <pugixml.hpp>
#include <string>
#include <variant>

#include "s3_errors.h"
#include "secret_texts.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::time_t kRefreshRetrySeconds = 60;

Result<S3Credentials> ReadCredentialsFile(const CredentialsFile& file) {
  SESHAT_TRY_ASSIGN(const std::string text, ReadTextFile(file.path));
  Result<S3Credentials> credentials = ParseS3Credentials(text, file.profile);
  if (credentials) return credentials;
  return std::unexpected(std::move(credentials).error().WithContext(file.path));
}

}  // namespace

Status CheckCredentialSource(const S3CredentialSource& source) {
  if (const auto* file = std::get_if<CredentialsFile>(&source)) {
    SESHAT_TRY(ReadCredentialsFile(*file));
  } else if (const auto* identity = std::get_if<WebIdentity>(&source)) {
    SESHAT_TRY(ReadTextFile(identity->token_file));
  }
  return {};
}

Result<S3Credentials> S3CredentialProvider::Get(std::time_t now) {
  if (const auto* fixed = std::get_if<S3Credentials>(&source_)) return *fixed;
  if (const auto* file = std::get_if<CredentialsFile>(&source_)) return ReadCredentialsFile(*file);
  {
    const MutexLock lock(mutex_);
    if (now < session_.refresh_at) return session_.credentials;
    // Other callers go on with the old credentials, also if the refresh fails.
    session_.refresh_at = std::min(now + kRefreshRetrySeconds, session_.expires_at);
  }
  const Result<Session> fresh = AssumeRole(std::get<WebIdentity>(source_), now);
  const MutexLock lock(mutex_);
  if (fresh) session_ = *fresh;
  if (fresh || now < session_.expires_at) return session_.credentials;
  const ErrorCode code = fresh.error().code();
  return MakeError(code == ErrorCode::kNotFound ? ErrorCode::kFailedPrecondition : code,
                   "no credentials from STS: " + fresh.error().message());
}

bool S3CredentialProvider::Forget() {
  const MutexLock lock(mutex_);
  return std::exchange(session_, Session()).expires_at != 0;
}

Result<S3CredentialProvider::Session> S3CredentialProvider::AssumeRole(const WebIdentity& identity,
                                                                       std::time_t now) {
  SESHAT_TRY_ASSIGN(const std::string token, ReadTextFile(identity.token_file));
  const std::string form = EncodeUrlQuery({{"Action", "AssumeRoleWithWebIdentity"},
                                           {"RoleArn", identity.role_arn},
                                           {"RoleSessionName", identity.session_name},
                                           {"Version", "2011-06-15"},
                                           {"WebIdentityToken", std::string(TrimBlanks(token))}});
  SESHAT_TRY_ASSIGN(const HttpCallReply reply,
                    http_.Send({.method = "POST", .url = identity.sts_url, .body = form}));
  if (reply.status != 200) return std::unexpected(ErrorOfS3Reply(reply));

  pugi::xml_document document;
  document.load_buffer(reply.body.data(), reply.body.size(),
                       pugi::parse_default | pugi::parse_trim_pcdata);
  const pugi::xml_node issued =
      document.document_element().child("AssumeRoleWithWebIdentityResult").child("Credentials");
  Session session{.credentials = {issued.child_value("AccessKeyId"),
                                  issued.child_value("SecretAccessKey"),
                                  issued.child_value("SessionToken")}};
  SESHAT_TRY(CheckS3Credentials(session.credentials));
  std::tm expiration = {};
  if (::strptime(issued.child_value("Expiration"), "%Y-%m-%dT%H:%M:%S", &expiration) == nullptr) {
    return MakeError(ErrorCode::kInvalidArgument, "the reply has no expiration time");
  }
  session.expires_at = ::timegm(&expiration);
  session.refresh_at = now + (session.expires_at - now) / 2;
  return session;
}

}  // namespace seshat
