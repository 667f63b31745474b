#include "files/temporary_file.h"

#include <unistd.h>

#include <cerrno>
#include <cstdlib>
#include <string>
#include <system_error>

#include "import_failure.h"

namespace seshat {
namespace {

std::string TemporaryDirectory() {
  const char* const directory = std::getenv("TMPDIR");
  return directory != nullptr && *directory != '\0' ? directory : "/tmp";
}

}  // namespace

StdioFile CreateTemporaryFile() {
  std::string path = TemporaryDirectory() + "/seshat-import-XXXXXX";
  const int descriptor = ::mkstemp(path.data());
  if (descriptor < 0) FailOnTemporaryFile();
  ::unlink(path.c_str());
  StdioFile file(::fdopen(descriptor, "w+"), std::fclose);
  if (!file) FailOnTemporaryFile();
  return file;
}

void FailOnTemporaryFile() {
  const std::string reason = std::system_category().message(errno);
  FailImport(ErrorCode::kIo, "a temporary file in {} (TMPDIR): {}", TemporaryDirectory(), reason);
}

}  // namespace seshat
