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

#include "seshat/base/try.h"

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

// A running node never sees part of a file. A replaced file keeps its owner and its mode, so that
// the node can still read it.
Status ReplaceFile(const std::filesystem::path& file, const std::string& text, mode_t mode) {
  std::string temporary = file.string() + ".XXXXXX";
  const int descriptor = ::mkostemp(temporary.data(), O_CLOEXEC);
  if (descriptor < 0) return FileError("write", file);
  struct stat previous{};
  const bool exists = ::stat(file.c_str(), &previous) == 0;
  const bool is_written =
      (!exists || ::fchown(descriptor, previous.st_uid, previous.st_gid) == 0) &&
      ::fchmod(descriptor, exists ? previous.st_mode & 0777 : mode) == 0 &&
      ::write(descriptor, text.data(), text.size()) == static_cast<ssize_t>(text.size()) &&
      ::fsync(descriptor) == 0 && ::rename(temporary.c_str(), file.c_str()) == 0;
  const Status status = is_written ? Status() : FileError("write", file);
  ::close(descriptor);
  if (!is_written) ::unlink(temporary.c_str());
  return status;
}

Status WriteKeyPair(const KeyPair& pair, const std::filesystem::path& cert_file,
                    const std::filesystem::path& key_file) {
  SESHAT_TRY(ReplaceFile(key_file, pair.key, 0600));
  return ReplaceFile(cert_file, pair.certificate, 0644);
}

}  // namespace

Result<CertificateDirectory> CertificateDirectory::Open(std::filesystem::path path) {
  std::error_code error;
  std::filesystem::create_directories(path, error);
  if (error) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("cannot create {}: {}", path.string(), error.message()));
  }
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
