#include "seshat/objects/open_store.h"

#include <cstdlib>
#include <filesystem>
#include <string>
#include <system_error>
#include <utility>

#include "folder_store.h"
#include "s3_credentials.h"
#include "s3_options.h"
#include "s3_store.h"
#include "secret_texts.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/setting_text.h"
#include "seshat/base/text_files.h"
#include "seshat/base/try.h"
#include "seshat/objects/envelope.h"

namespace seshat {
namespace {

template <typename T>
Result<T> Concerning(std::string_view subject, Result<T> result) {
  if (result) return result;
  return std::unexpected(std::move(result).error().WithContext(subject));
}

// A value from a Kubernetes Secret or a file of variables often ends with a line break.
std::string TrimmedVariable(const char* name) {
  const char* const value = std::getenv(name);
  return std::string(TrimBlanks(value == nullptr ? "" : value));
}

Result<std::string> ReadKeyFile(const std::string& file) {
  if (file.empty()) return "";
  SESHAT_TRY_ASSIGN(const std::string bytes, ReadWholeFile(file));
  return Concerning(file, ParseEncryptionKey(bytes));
}

Result<std::shared_ptr<ObjectStore>> OpenBucket(const ObjectStoreSettings& settings) {
  SESHAT_TRY_ASSIGN(S3Options options, ResolveS3Options(settings, TrimmedVariable));
  SESHAT_TRY(Concerning("S3 credentials", CheckCredentialSource(options.credentials)));
  if (!options.ca_cert_file.empty()) {
    SESHAT_TRY(Concerning("S3 CA certificates", ReadWholeFile(options.ca_cert_file)));
  }
  return MakeS3Store(std::move(options));
}

Result<std::shared_ptr<ObjectStore>> OpenFolder(const std::string& folder) {
  std::error_code error;
  const std::filesystem::path root = std::filesystem::absolute(folder, error);
  if (error) return MakeError(ErrorCode::kIo, folder + ": " + error.message());
  return MakeFolderStore(root.has_filename() ? root : root.parent_path());
}

}  // namespace

bool IsS3Url(std::string_view text) {
  return EqualsIgnoringCase("s3://", TrimBlanks(text).substr(0, 5));
}

Status CheckStoreUrl(std::string_view url) {
  if (IsS3Url(url)) {
    SESHAT_TRY(ParseS3Url(url));
    return {};
  }
  // A mistyped URL must not become a folder on the node's own disk.
  url = TrimBlanks(url);
  if (url.empty() || url == "-" || HasUrlScheme(url) ||
      EqualsIgnoringCase("s3:", url.substr(0, 3)) || EqualsIgnoringCase("s3//", url.substr(0, 4))) {
    return MakeError(ErrorCode::kInvalidArgument,
                     "a directory on this machine, or s3://BUCKET/PREFIX");
  }
  return {};
}

Result<std::shared_ptr<ObjectStore>> OpenObjectStore(const ObjectStoreSettings& settings) {
  SESHAT_TRY(Concerning("invalid location: allowed", CheckStoreUrl(settings.url)));
  SESHAT_TRY_ASSIGN(std::string key,
                    Concerning("archive key file", ReadKeyFile(settings.key_file)));
  SESHAT_TRY_ASSIGN(std::shared_ptr<ObjectStore> store,
                    IsS3Url(settings.url) ? OpenBucket(settings) : OpenFolder(settings.url));
  return WithEnvelope(std::move(store), std::move(key));
}

}  // namespace seshat
