#include "secret_texts.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <sstream>
#include <utility>
#include <vector>

#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::size_t kEncryptionKeyBytesMin = 32;
constexpr std::string_view kCsvSeparators = ",;\t";

std::unexpected<Error> InvalidSecret(std::string message) {
  return MakeError(ErrorCode::kInvalidArgument, std::move(message));
}

bool IsPrintableAscii(std::string_view text) {
  return std::ranges::all_of(text, [](char c) { return c >= ' ' && c <= '~'; });
}

// Without its quotes, or without a comment that follows it.
std::string_view BareValue(std::string_view value) {
  value = TrimBlanks(value);
  if (value.starts_with('"') || value.starts_with('\'')) {
    const std::size_t end = value.find(value.front(), 1);
    if (end != std::string_view::npos) return value.substr(1, end - 1);
  }
  for (const char* comment : {" #", "\t#", " ;", "\t;"})
    value = value.substr(0, value.find(comment));
  return TrimBlanks(value);
}

// "aws_access_key_id", "export AWS_ACCESS_KEY_ID" and "Access key ID" name the same field.
std::string* FieldNamed(std::string_view name, S3Credentials& credentials) {
  std::string letters;
  for (const char c : name) {
    const auto byte = static_cast<unsigned char>(c);
    if (std::isalpha(byte) != 0) letters += static_cast<char>(std::tolower(byte));
  }
  if (letters.ends_with("accesskeyid")) return &credentials.access_key;
  if (letters.ends_with("secretaccesskey")) return &credentials.secret_key;
  return letters.ends_with("sessiontoken") ? &credentials.session_token : nullptr;
}

S3Credentials ReadCsvCredentials(const std::string& header, const std::string& row) {
  const char separator = header[header.find_first_of(kCsvSeparators)];
  S3Credentials credentials;
  std::istringstream names(header);
  std::istringstream values(row);
  for (std::string name, value;
       std::getline(names, name, separator) && std::getline(values, value, separator);) {
    if (std::string* const field = FieldNamed(name, credentials)) *field = BareValue(value);
  }
  return credentials;
}

Result<S3Credentials> ReadProfile(const std::vector<std::string>& lines, std::string_view profile) {
  S3Credentials credentials;
  bool is_selected = true;  // a file of variables has no sections
  for (const std::string_view line : lines) {
    if (line.starts_with('[')) {
      std::string_view section = TrimBlanks(line.substr(1, line.find(']') - 1));
      if (section.starts_with("profile ")) section = TrimBlanks(section.substr(section.find(' ')));
      is_selected = section == profile;
      continue;
    }
    const std::size_t equals = line.find_first_of("=:");
    if (!is_selected || equals == std::string_view::npos) continue;
    std::string* const field = FieldNamed(line.substr(0, equals), credentials);
    if (field == nullptr) continue;
    if (!field->empty()) return InvalidSecret("it has more than one set of credentials");
    *field = BareValue(line.substr(equals + 1));
  }
  if (credentials != S3Credentials()) return credentials;
  return InvalidSecret(fmt::format(
      "no aws_access_key_id and aws_secret_access_key in the profile [{}] (AWS_PROFILE)", profile));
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
  std::vector<std::string> lines;
  std::istringstream stream(text);
  for (std::string raw; std::getline(stream, raw);) {
    const std::string_view line = TrimBlanks(raw);
    const bool is_blank = line.find_first_not_of(kCsvSeparators) == std::string_view::npos;
    if (is_blank || line.starts_with('#') || line.starts_with(';')) continue;
    lines.emplace_back(line);
  }
  S3Credentials credentials;
  if (lines.size() == 2 && lines[0].find_first_of(kCsvSeparators) != std::string::npos &&
      lines[0].find_first_of("=:[") == std::string::npos) {
    credentials = ReadCsvCredentials(lines[0], lines[1]);
  } else {
    SESHAT_TRY_ASSIGN(credentials, ReadProfile(lines, profile));
  }
  SESHAT_TRY(CheckS3Credentials(credentials));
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
