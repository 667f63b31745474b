#include "certificate_directory.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <cerrno>
#include <chrono>
#include <cstdio>
#include <cstring>
#include <fstream>
#include <iterator>
#include <system_error>
#include <utility>

#include "output_paths.h"
#include "seshat/base/try.h"
#include "seshat/storage/identity_file.h"

namespace seshat {
namespace {

constexpr std::int64_t kDayMs = 24 * 3600 * 1000;
constexpr std::int64_t kAuthorityDays = 3650;

UnixMillis DaysFromNow(std::int64_t days) {
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {std::chrono::duration_cast<std::chrono::milliseconds>(now).count() + days * kDayMs};
}

// A day early, for machines whose clocks are behind.
UnixMillis StartOfValidity() {
  return DaysFromNow(-1);
}

std::unexpected<Error> FileError(std::string_view verb, const std::filesystem::path& file) {
  return MakeError(ErrorCode::kIo,
                   fmt::format("cannot {} {}: {}", verb, file.string(), std::strerror(errno)));
}

Result<std::string> ReadPem(const std::filesystem::path& file) {
  std::ifstream input(file, std::ios::binary);
  if (!input || !std::filesystem::is_regular_file(file)) return FileError("read", file);
  return std::string(std::istreambuf_iterator<char>(input), {});
}

// Returns the name of a new file beside `file`. It has the owner and the mode of the file that it
// will replace, so that the node can still read it.
Result<std::string> StageFile(const std::filesystem::path& file, const std::string& text,
                              mode_t mode) {
  std::string temporary = file.string() + ".XXXXXX";
  const int descriptor = ::mkostemp(temporary.data(), O_CLOEXEC);
  if (descriptor < 0) return FileError("write", file);
  struct stat previous{};
  const bool exists = ::stat(file.c_str(), &previous) == 0;
  const bool is_written =
      (!exists || ::fchown(descriptor, previous.st_uid, previous.st_gid) == 0) &&
      ::fchmod(descriptor, exists ? previous.st_mode & 0777 : mode) == 0 &&
      ::write(descriptor, text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
      ::fsync(descriptor) == 0;
  Result<std::string> staged =
      is_written ? Result<std::string>(temporary) : FileError("write", file);
  ::close(descriptor);
  if (!is_written) ::unlink(temporary.c_str());
  return staged;
}

// Both files are written before either is replaced, so that a full disk leaves the old pair.
Status WriteKeyPair(const KeyPair& pair, const std::filesystem::path& cert_file,
                    const std::filesystem::path& key_file) {
  SESHAT_TRY_ASSIGN(const std::string key, StageFile(key_file, pair.key, 0600));
  const Result<std::string> certificate = StageFile(cert_file, pair.certificate, 0644);
  if (certificate && ::rename(key.c_str(), key_file.c_str()) == 0 &&
      ::rename(certificate->c_str(), cert_file.c_str()) == 0) {
    return SyncPath(cert_file.parent_path());
  }
  Status failure = certificate ? FileError("replace the key and", cert_file)
                               : std::unexpected(certificate.error());
  ::unlink(key.c_str());
  if (certificate) ::unlink(certificate->c_str());
  return failure;
}

}  // namespace

Result<CertificateDirectory> CertificateDirectory::Open(std::filesystem::path path) {
  SESHAT_TRY(MakeDataDirectory(path));
  std::error_code error;
  CertificateDirectory directory;
  directory.path_ = std::move(path);
  const std::filesystem::path cert_file = directory.ca_cert_file();
  const std::filesystem::path key_file = directory.ca_key_file();
  const bool has_certificate = std::filesystem::exists(cert_file, error);
  if (has_certificate != std::filesystem::exists(key_file, error)) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("{} is missing. Restore it, or use another --dir for a new CA.",
                                 (has_certificate ? key_file : cert_file).string()));
  }
  if (has_certificate) {
    SESHAT_TRY_ASSIGN(directory.authority_.certificate, ReadPem(cert_file));
    SESHAT_TRY_ASSIGN(directory.authority_.key, ReadPem(key_file));
    return directory;
  }
  SESHAT_TRY_ASSIGN(directory.authority_,
                    CreateCertificateAuthority(StartOfValidity(), DaysFromNow(kAuthorityDays)));
  SESHAT_TRY(WriteKeyPair(directory.authority_, cert_file, key_file));
  directory.is_ca_new_ = true;
  return directory;
}

Result<IssuedCertificate> CertificateDirectory::Issue(const std::string& name,
                                                      std::vector<std::string> hosts,
                                                      std::int64_t days) const {
  Result<KeyPair> pair = IssueCertificate(authority_, {.name = name,
                                                       .hosts = std::move(hosts),
                                                       .valid_from = StartOfValidity(),
                                                       .valid_until = DaysFromNow(days)});
  if (!pair) return std::unexpected(std::move(pair).error().WithContext(ca_cert_file().string()));
  IssuedCertificate issued{.cert_file = path_ / (name + ".crt"),
                           .key_file = path_ / (name + ".key"),
                           .expiry = pair->expiry};
  std::error_code error;
  issued.was_replaced = std::filesystem::exists(issued.cert_file, error);
  SESHAT_TRY(WriteKeyPair(*pair, issued.cert_file, issued.key_file));
  return issued;
}

}  // namespace seshat
