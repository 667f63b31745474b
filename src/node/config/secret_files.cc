#include "config/secret_files.h"

#include <fmt/format.h>
#include <iconv.h>

#include <cstddef>
#include <cstdint>
#include <filesystem>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>
#include <vector>

#include "config/config_values.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

struct SecretFile {
  std::string bytes;  // without the line breaks at its end
  std::string text;   // what an editor shows, without the white space around it
};

// Removes a byte order mark, and converts UTF-16, which Windows PowerShell writes.
std::string DecodeByOrderMark(std::string bytes) {
  if (bytes.starts_with("\xef\xbb\xbf")) return bytes.substr(3);
  if (!bytes.starts_with("\xff\xfe") && !bytes.starts_with("\xfe\xff")) return bytes;
  iconv_t converter = ::iconv_open("UTF-8", "UTF-16");
  if (reinterpret_cast<std::intptr_t>(converter) == -1) return bytes;
  std::string text(2 * bytes.size(), '\0');
  char* in = bytes.data();
  char* out = text.data();
  std::size_t in_left = bytes.size();
  std::size_t out_left = text.size();
  ::iconv(converter, &in, &in_left, &out, &out_left);
  ::iconv_close(converter);
  text.resize(text.size() - out_left);
  return in_left == 0 ? text : bytes;
}

Result<SecretFile> ReadSecretFile(std::string_view field, const std::string& file,
                                  std::size_t bytes_min, std::vector<std::string>& warnings) {
  Result<std::string> content = ReadWholeFile(file);
  if (!content) return std::unexpected(std::move(content).error().WithContext(field));
  constexpr std::string_view kWhiteSpace = " \t\r\n";
  SecretFile secret{.bytes = *content, .text = DecodeByOrderMark(*content)};
  secret.bytes.erase(secret.bytes.find_last_not_of("\r\n") + 1);
  secret.text.erase(secret.text.find_last_not_of(kWhiteSpace) + 1);
  secret.text.erase(0, secret.text.find_first_not_of(kWhiteSpace));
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

}  // namespace

Status ReadSecretFiles(LoadedConfig& loaded) {
  NodeConfig& config = loaded.config;
  if (!config.cluster_secret_file.empty()) {
    SESHAT_TRY_ASSIGN(
        const SecretFile secret,
        ReadSecretFile("cluster_secret_file", config.cluster_secret_file, 32, loaded.warnings));
    // It may be binary, and nodes of every version must get the same key from the same file.
    config.cluster_secret = secret.bytes;
    if (secret.text != secret.bytes) {
      loaded.warnings.emplace_back(
          "cluster_secret_file has a byte order mark or surrounding white space, which is part of "
          "the secret: every node and operator needs an exact copy of the file");
    }
  }
  if (!config.password_file.empty()) {
    SESHAT_TRY_ASSIGN(const SecretFile password,
                      ReadSecretFile("password_file", config.password_file, 1, loaded.warnings));
    config.password = password.text;
    if (password.bytes != password.text) config.raw_password = password.bytes;
    if (password.text.contains('\n')) {
      loaded.warnings.emplace_back(
          "password_file has several lines: all of them together are the password");
    }
  }
  return {};
}

}  // namespace seshat
