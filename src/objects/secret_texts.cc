#include "secret_texts.h"

#include <fmt/format.h>

#include <algorithm>
#include <boost/property_tree/ini_parser.hpp>
#include <cstddef>
#include <sstream>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::size_t kEncryptionKeyBytesMin = 32;

std::unexpected<Error> InvalidSecret(std::string message) {
  return MakeError(ErrorCode::kInvalidArgument, std::move(message));
}

bool IsPrintableAscii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; });
}

}  // namespace

Result<std::string> ParseEncryptionKey(const std::string& bytes) {
  std::string key = DecodeByOrderMark(bytes);
  std::erase_if(key, [](char c) { return std::string_view(" \t\r\n").contains(c); });
  if (!IsPrintableAscii(key)) key = bytes;
  if (key.size() >= kEncryptionKeyBytesMin) return key;
  return InvalidSecret(fmt::format(
      "the key has {} bytes, but needs at least {}; create one with `openssl rand -hex 32`",
      key.size(), kEncryptionKeyBytesMin));
}

Result<S3Credentials> ParseS3Credentials(const std::string& text, std::string_view profile) {
  const auto refuse = [&](std::string_view problem) {
    return InvalidSecret(fmt::format(
        "{}; the file needs the line [{}] (AWS_PROFILE), followed by the lines aws_access_key_id = "
        "ID and aws_secret_access_key = KEY",
        problem, profile));
  };
  boost::property_tree::ptree sections;
  try {
    std::istringstream stream(text);
    boost::property_tree::read_ini(stream, sections);
  } catch (const boost::property_tree::ini_parser_error& error) {
    return refuse(fmt::format("line {}: {}", error.line(), error.message()));
  }
  const auto section = sections.find(std::string(profile));
  if (section == sections.not_found()) return refuse("the profile is missing");
  S3Credentials credentials;
  for (const auto& [name, value] : section->second) {
    if (EqualsIgnoringCase(name, "aws_access_key_id")) credentials.access_key = value.data();
    if (EqualsIgnoringCase(name, "aws_secret_access_key")) credentials.secret_key = value.data();
    if (EqualsIgnoringCase(name, "aws_session_token")) credentials.session_token = value.data();
  }
  SESHAT_TRY(CheckS3Credentials(credentials));
  for (const std::string& value :
       {credentials.access_key, credentials.secret_key, credentials.session_token}) {
    if (value.find_first_of("\"'") == 0 || value.contains(" #") || value.contains(" ;")) {
      return refuse("a value has quotes or a comment");
    }
  }
  return credentials;
}

Status CheckS3Credentials(const S3Credentials& credentials) {
  if (credentials.access_key.empty()) return InvalidSecret("the access key id is missing");
  if (credentials.secret_key.empty()) return InvalidSecret("the secret access key is missing");
  // These two are sent in headers.
  const std::string sent = credentials.access_key + credentials.session_token;
  const std::string_view look_alike = ExplainLookAlike(sent + credentials.secret_key);
  if (!look_alike.empty()) return InvalidSecret(std::string(look_alike));
  if (IsPrintableAscii(sent)) return {};
  return InvalidSecret("the access key id or the session token is not printable ASCII");
}

}  // namespace seshat
