#include "s3_options.h"

#include <fmt/format.h>
#include <unistd.h>

#include <algorithm>
#include <cctype>
#include <initializer_list>
#include <ranges>
#include <utility>

#include "secret_texts.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/try.h"
#include "seshat/net/url.h"

namespace seshat {
namespace {

std::unexpected<Error> InvalidOption(std::string message) {
  return MakeError(ErrorCode::kInvalidArgument, std::move(message));
}

std::string FirstGiven(std::initializer_list<std::string_view> texts) {
  for (const std::string_view text : texts) {
    if (!text.empty()) return std::string(text);
  }
  return "";
}

bool IsWordWith(std::string_view punctuation, std::string_view text) {
  return !text.empty() && std::ranges::all_of(text, [&](char c) {
    return std::isalnum(static_cast<unsigned char>(c)) != 0 || punctuation.contains(c);
  });
}

std::string AwsHost(std::string_view service, const std::string& region) {
  return fmt::format("{}.{}.amazonaws.com{}", service, region,
                     region.starts_with("cn-") ? ".cn" : "");
}

Status SetEndpoint(std::string_view endpoint, S3Options& options) {
  options.bucket_path = "/" + options.url.bucket;
  if (endpoint.empty()) {
    options.scheme = "https://";
    options.host = AwsHost("s3", options.region);
    // AWS's certificate covers only one more label, and host names have no upper case.
    const std::string& bucket = options.url.bucket;
    if (bucket.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789-") == std::string::npos) {
      options.host = bucket + "." + options.host;
      options.bucket_path.clear();
    }
    return {};
  }
  const Url url = ParseUrl(endpoint).value_or(Url());
  options.scheme = url.scheme + "://";
  options.host = url.port.empty() ? url.host : url.host + ":" + url.port;
  const bool has_path = url.path.find_first_not_of('/') != std::string::npos;
  if (url.IsHttp() && !url.HasLogin() && !has_path && (url.query + url.fragment).empty()) return {};
  return InvalidOption(
      "the S3 endpoint (--s3-endpoint, AWS_ENDPOINT_URL) must be https://HOST[:PORT] or "
      "http://HOST[:PORT], without a bucket or a password");
}

// The token and the credentials travel in plain text only within this machine.
Status CheckAgentUrl(const std::string& url) {
  constexpr std::string_view kLocalHosts[] = {"localhost", "[::1]", "169.254.170.2",
                                              "169.254.170.23", "[fd00:ec2::23]"};
  const std::string host = ParseUrl(url).value_or(Url()).host;
  const bool is_local =
      std::ranges::count(kLocalHosts, host) > 0 ||
      (host.starts_with("127.") && host.find_first_not_of("0123456789.") == std::string::npos);
  if (url.starts_with("https://") ? !host.empty() : url.starts_with("http://") && is_local) {
    return {};
  }
  return InvalidOption(
      "the URL in AWS_CONTAINER_CREDENTIALS_FULL_URI or AWS_CONTAINER_CREDENTIALS_RELATIVE_URI "
      "must use https://, or http:// with a loopback address or that of the ECS or EKS agent");
}

Result<S3CredentialSource> ChooseCredentials(const std::string& file, const std::string& region,
                                             const ReadVariable& variable) {
  const std::string profile = FirstGiven({variable("AWS_PROFILE"), "default"});
  if (!file.empty()) return CredentialsFile{file, profile};

  S3Credentials given{variable("AWS_ACCESS_KEY_ID"), variable("AWS_SECRET_ACCESS_KEY"),
                      variable("AWS_SESSION_TOKEN")};
  if (given != S3Credentials()) {
    const Status valid = CheckS3Credentials(given);
    if (valid) return given;
    return InvalidOption("AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY: " + valid.error().message());
  }

  WebIdentity identity{
      .token_file = variable("AWS_WEB_IDENTITY_TOKEN_FILE"),
      .role_arn = variable("AWS_ROLE_ARN"),
      .session_name = FirstGiven({variable("AWS_ROLE_SESSION_NAME"), "seshat"}),
      .sts_url = FirstGiven({variable("AWS_ENDPOINT_URL_STS"), variable("AWS_ENDPOINT_URL"),
                             "https://" + AwsHost("sts", region)})};
  if (identity.token_file.empty() != identity.role_arn.empty()) {
    return InvalidOption("set both AWS_WEB_IDENTITY_TOKEN_FILE and AWS_ROLE_ARN, or neither");
  }
  if (!identity.token_file.empty()) {
    if (HasUrlScheme(identity.sts_url)) return identity;
    return InvalidOption("AWS_ENDPOINT_URL_STS must begin with https:// or http://");
  }

  const std::string shared = variable("AWS_SHARED_CREDENTIALS_FILE");
  if (!shared.empty()) return CredentialsFile{shared, profile};
  const std::string usual = variable("HOME") + "/.aws/credentials";
  if (::access(usual.c_str(), F_OK) == 0) return CredentialsFile{usual, profile};

  const std::string path = variable("AWS_CONTAINER_CREDENTIALS_RELATIVE_URI");
  ContainerAgent agent{.url = path.empty() ? variable("AWS_CONTAINER_CREDENTIALS_FULL_URI")
                                           : "http://169.254.170.2" + path,
                       .token_file = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"),
                       .token = variable("AWS_CONTAINER_AUTHORIZATION_TOKEN")};
  if (!agent.url.empty()) {
    SESHAT_TRY(CheckAgentUrl(agent.url));
    return agent;
  }
  return InvalidOption(
      "no S3 credentials: use --s3-credentials-file, set AWS_ACCESS_KEY_ID and "
      "AWS_SECRET_ACCESS_KEY, or give the container a role (docs/object-storage.md)");
}

}  // namespace

Result<S3Url> ParseS3Url(std::string_view text) {
  text = TrimBlanks(text).substr(std::string_view("s3://").size());
  S3Url url{.bucket = std::string(text.substr(0, text.find('/')))};
  if (!IsWordWith("-_.", url.bucket) || url.bucket.starts_with('.') || text.contains('?')) {
    return InvalidOption(
        "s3://BUCKET/PREFIX without a host, password or parameters; see --s3-endpoint");
  }
  for (const auto range : std::views::split(text.substr(url.bucket.size()), '/')) {
    const std::string part(range.begin(), range.end());
    if (part == "." || part == "..") return InvalidOption("a prefix without '.' and '..'");
    if (!part.empty()) url.prefix += part + '/';
  }
  return url;
}

Result<S3Options> ResolveS3Options(const ObjectStoreSettings& settings,
                                   const ReadVariable& variable) {
  S3Options options;
  SESHAT_TRY_ASSIGN(options.url, ParseS3Url(settings.url));
  options.region = FirstGiven({TrimBlanks(settings.s3_region), variable("AWS_REGION"),
                               variable("AWS_DEFAULT_REGION"), "us-east-1"});
  if (!IsWordWith("-_", options.region)) {
    return InvalidOption(
        fmt::format("the S3 region \"{}\" is not a name such as eu-west-1", options.region));
  }
  SESHAT_TRY(
      SetEndpoint(FirstGiven({TrimBlanks(settings.s3_endpoint), variable("AWS_ENDPOINT_URL_S3"),
                              variable("AWS_ENDPOINT_URL")}),
                  options));
  options.ca_cert_file = FirstGiven({settings.s3_ca_cert_file, variable("AWS_CA_BUNDLE")});
  SESHAT_TRY_ASSIGN(options.credentials,
                    ChooseCredentials(settings.s3_credentials_file, options.region, variable));
  return options;
}

}  // namespace seshat
