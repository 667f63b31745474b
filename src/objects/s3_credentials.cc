#include "s3_credentials.h"

#include <algorithm>
#include <nlohmann/json.hpp>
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

Result<std::string> ReadAgentToken(const ContainerAgent& agent) {
  SESHAT_TRY_ASSIGN(const std::string text, agent.token_file.empty()
                                                ? Result<std::string>(agent.token)
                                                : ReadTextFile(agent.token_file));
  const std::string_view token = TrimBlanks(text);
  if (token.find_first_of("\r\n") == std::string_view::npos) return std::string(token);
  return MakeError(ErrorCode::kInvalidArgument,
                   "the container's authorization token has several lines");
}

}  // namespace

Status CheckCredentialSource(const S3CredentialSource& source) {
  if (const auto* file = std::get_if<CredentialsFile>(&source)) {
    SESHAT_TRY(ReadCredentialsFile(*file));
  } else if (const auto* identity = std::get_if<WebIdentity>(&source)) {
    SESHAT_TRY(ReadTextFile(identity->token_file));
  } else if (const auto* agent = std::get_if<ContainerAgent>(&source)) {
    SESHAT_TRY(ReadAgentToken(*agent));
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
  const auto* const agent = std::get_if<ContainerAgent>(&source_);
  const Result<Session> fresh =
      agent != nullptr ? AskAgent(*agent, now) : AssumeRole(std::get<WebIdentity>(source_), now);
  const MutexLock lock(mutex_);
  if (fresh) session_ = *fresh;
  if (fresh || now < session_.expires_at) return session_.credentials;
  const ErrorCode code = fresh.error().code();
  const std::string origin = agent != nullptr ? "the container's agent" : "STS";
  return MakeError(code == ErrorCode::kNotFound ? ErrorCode::kFailedPrecondition : code,
                   "no credentials from " + origin + ": " + fresh.error().message());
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
                    SendToS3(http_, {.method = "POST", .url = identity.sts_url, .body = form}));
  if (reply.status != 200) return std::unexpected(ErrorOfS3Reply(reply));

  pugi::xml_document document;
  document.load_buffer(reply.body.data(), reply.body.size(),
                       pugi::parse_default | pugi::parse_trim_pcdata);
  const pugi::xml_node issued =
      document.document_element().child("AssumeRoleWithWebIdentityResult").child("Credentials");
  return MakeSession({issued.child_value("AccessKeyId"), issued.child_value("SecretAccessKey"),
                      issued.child_value("SessionToken")},
                     issued.child_value("Expiration"), now);
}

Result<S3CredentialProvider::Session> S3CredentialProvider::AskAgent(const ContainerAgent& agent,
                                                                     std::time_t now) {
  SESHAT_TRY_ASSIGN(const std::string token, ReadAgentToken(agent));
  HttpCall call{.method = "GET", .url = agent.url, .is_direct = true};
  if (!token.empty()) call.headers.push_back("authorization: " + token);
  SESHAT_TRY_ASSIGN(const HttpCallReply reply, http_.Send(call));
  if (reply.status != 200) {
    const bool may_pass = reply.status >= 500 || reply.status == 429;
    return MakeError(may_pass ? ErrorCode::kUnavailable : ErrorCode::kPermissionDenied,
                     "HTTP " + std::to_string(reply.status));
  }
  const auto issued = nlohmann::json::parse(reply.body, nullptr, /*allow_exceptions=*/false);
  const auto text_of = [&](const char* name) {
    const auto field = issued.find(name);
    return field != issued.end() && field->is_string() ? field->get<std::string>() : "";
  };
  return MakeSession({text_of("AccessKeyId"), text_of("SecretAccessKey"), text_of("Token")},
                     text_of("Expiration"), now);
}

Result<S3CredentialProvider::Session> S3CredentialProvider::MakeSession(
    S3Credentials credentials, const std::string& expiration, std::time_t now) {
  SESHAT_TRY(CheckS3Credentials(credentials));
  std::tm end = {};
  if (::strptime(expiration.c_str(), "%Y-%m-%dT%H:%M:%S", &end) == nullptr) {
    return MakeError(ErrorCode::kInvalidArgument, "the reply has no expiration time");
  }
  const std::time_t expires_at = ::timegm(&end);
  // An agent returns the same credentials until it renews them, so the intervals shrink.
  return Session{.credentials = std::move(credentials),
                 .refresh_at = now + (expires_at - now) / 2,
                 .expires_at = expires_at};
}

}  // namespace seshat
