#include "seshat/config/secret_files.h"

#include <fmt/format.h>
#include <sys/stat.h>

#include <cstddef>
#include <filesystem>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"
#include "seshat/config/password_file.h"

namespace seshat {
namespace {

struct SecretFile {
  std::string bytes;      // without the line breaks at its end
  std::string text;       // what an editor shows, without the white space around it
  std::string invisible;  // names what is in `bytes` but not in `text`; empty: nothing
};

std::string NameInvisibleParts(const std::string& content) {
  std::vector<std::string_view> parts;
  std::string text = DecodeByOrderMark(content);
  if (text != content) {
    parts.emplace_back(content.starts_with('\xef')
                           ? "a UTF-8 byte order mark (BOM)"
                           : "UTF-16 encoding with a byte order mark (BOM)");
  }
  text.erase(text.find_last_not_of("\r\n") + 1);
  if (text.starts_with('\r') || text.starts_with('\n')) parts.emplace_back("an empty first line");
  if (text.starts_with(' ') || text.starts_with('\t')) parts.emplace_back("leading spaces or tabs");
  if (text.ends_with(' ') || text.ends_with('\t')) parts.emplace_back("trailing spaces or tabs");
  return fmt::format("{}", fmt::join(parts, " and "));
}

Result<SecretFile> ReadSecretFile(std::string_view field, const std::string& file,
                                  std::size_t bytes_min, std::vector<std::string>& warnings) {
  Result<std::string> content = ReadWholeFile(file);
  if (!content) return std::unexpected(std::move(content).error().WithContext(field));
  SecretFile secret{.bytes = *content,
                    .text = std::string(TrimBlanks(DecodeByOrderMark(*content))),
                    .invisible = NameInvisibleParts(*content)};
  secret.bytes.erase(secret.bytes.find_last_not_of("\r\n") + 1);
  if (secret.bytes.size() < bytes_min) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("{} = \"{}\": the file holds {} bytes; allowed: at least {}",
                                 field, file, secret.bytes.size(), bytes_min));
  }
  if (secret.text.empty()) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("{} = \"{}\": the file is blank", field, file));
  }
  using std::filesystem::perms;
  std::error_code error;
  const perms mode = std::filesystem::status(file, error).permissions();
  if (!error && (mode & perms::others_read) != perms::none) {
    warnings.push_back(fmt::format("{} is readable by all users: run chmod o-r {}", field, file));
  }
  return secret;
}

// Unlike the time of modification, this one is also set when a file is moved into place.
UnixMillis LastChangeOf(const std::string& file) {
  struct stat status{};
  ::stat(file.c_str(), &status);  // it has just been read
  return {status.st_ctim.tv_sec * 1000 + status.st_ctim.tv_nsec / 1'000'000};
}

Result<std::string> ReadClusterSecret(const std::string& file, std::vector<std::string>& warnings) {
  SESHAT_TRY_ASSIGN(const SecretFile secret,
                    ReadSecretFile("cluster_secret_file", file, 32, warnings));
  if (!secret.invisible.empty()) {
    warnings.push_back(fmt::format(
        "cluster_secret_file {} has {}; the secret includes that, so every node and operator "
        "needs an exact copy of the file",
        file, secret.invisible));
  }
  // It may be binary, and nodes of every version must get the same key from the same file.
  return secret.bytes;
}

}  // namespace

Result<ClusterSecrets> ReadClusterSecrets(const std::string& file,
                                          std::vector<std::string>& warnings) {
  ClusterSecrets secrets;
  // This one first: a rename between the two reads must not hide the new secret.
  const std::string next_file = file + ".next";
  std::error_code error;
  if (std::filesystem::is_other(next_file, error)) {
    return MakeError(ErrorCode::kInvalidArgument, next_file + " is not a regular file");
  }
  if (std::filesystem::exists(next_file, error)) {
    SESHAT_TRY_ASSIGN(secrets.next, ReadClusterSecret(next_file, warnings));
  }
  SESHAT_TRY_ASSIGN(secrets.current, ReadClusterSecret(file, warnings));
  if (secrets.next == secrets.current) secrets.next.clear();
  return secrets;
}

Result<std::string> ReadPasswordLine(const std::string& file) {
  SESHAT_TRY_ASSIGN(std::string text, ReadTextFile(file));
  if (text.empty()) return MakeError(ErrorCode::kInvalidArgument, file + " is empty");
  text.erase(0, text.find_first_not_of("\r\n"));
  return text.substr(0, text.find_first_of("\r\n"));
}

Status ReadSecretFiles(LoadedConfig& loaded) {
  NodeConfig& config = loaded.config;
  if (!config.cluster_secret_file.empty()) {
    SESHAT_TRY_ASSIGN(const ClusterSecrets secrets,
                      ReadClusterSecrets(config.cluster_secret_file, loaded.warnings));
    config.cluster_secret = secrets.current;
    config.next_cluster_secret = secrets.next;
  }
  if (!config.password_file.empty()) {
    SESHAT_TRY_ASSIGN(const SecretFile password,
                      ReadSecretFile("password_file", config.password_file, 1, loaded.warnings));
    config.password = password.text;
    config.password_edited_at = LastChangeOf(config.password_file);
    if (password.bytes != password.text) config.raw_password = password.bytes;
    if (!password.invisible.empty()) {
      loaded.warnings.push_back(
          fmt::format("password_file {} has {}; the password is accepted with and without that",
                      config.password_file, password.invisible));
    }
    if (password.text.contains('\n')) {
      loaded.warnings.emplace_back(
          "password_file has several lines: all of them together are the password");
    }
  }
  return {};
}

}  // namespace seshat
