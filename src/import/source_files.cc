#include "source_files.h"

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

#include "import_failure.h"
#include "seshat/base/ascii_case.h"
#include "seshat/rdb/aof_reader.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/rdb/rdb_reader.h"

namespace seshat {
namespace {

std::string NameOfFile(const std::filesystem::path& path) {
  return EscapedText(path.string());
}

[[noreturn]] void FailToRead(ErrorCode code, const std::filesystem::path& path) {
  const std::string reason = std::system_category().message(errno);
  FailImport(code, "{}: {}", NameOfFile(path), reason);
}

// Counts what it reads in `bytes_read`.
ByteInput::Read OpenForReading(const std::filesystem::path& path,
                               std::atomic<std::uint64_t>& bytes_read) {
  std::FILE* const opened = std::fopen(path.c_str(), "rb");
  if (opened == nullptr) FailToRead(ErrorCode::kNotFound, path);
  return [path, &bytes_read,
          file = std::shared_ptr<std::FILE>(opened, std::fclose)](std::span<char> buffer) {
    const std::size_t count = std::fread(buffer.data(), 1, buffer.size(), file.get());
    if (std::ferror(file.get()) != 0) FailToRead(ErrorCode::kIo, path);
    bytes_read += count;
    return count;
  };
}

std::filesystem::path FindManifest(const std::filesystem::path& directory) {
  std::vector<std::filesystem::path> found;
  std::error_code error;
  for (std::filesystem::directory_iterator entry(directory, error), end; !error && entry != end;
       entry.increment(error)) {
    const std::filesystem::path& path = entry->path();
    if (path.extension() == ".manifest" && !path.filename().string().starts_with("temp-")) {
      found.push_back(path);
    }
  }
  if (error) FailImport(ErrorCode::kNotFound, "{}: {}", NameOfFile(directory), error.message());
  if (found.size() != 1) {
    FailImport(ErrorCode::kInvalidArgument,
               "{} has {} AOF manifests; name an AOF directory, a manifest or an RDB file",
               NameOfFile(directory), found.size());
  }
  return found[0];
}

std::vector<std::filesystem::path> FilesOfManifest(const std::filesystem::path& manifest) {
  std::atomic<std::uint64_t> bytes_read = 0;
  ByteInput input(OpenForReading(manifest, bytes_read));
  std::string text;
  while (!input.Peek().empty()) text += input.Take(UINT64_MAX);
  std::vector<std::filesystem::path> files;
  for (const std::string& name : ValueOrFail(ParseAofManifest(text), NameOfFile(manifest))) {
    files.push_back(manifest.parent_path() / name);
  }
  return files;
}

bool BeginsCommands(std::string_view bytes) {
  return bytes.starts_with('*') || bytes.starts_with('#');
}

void ReadCommandsOfFile(ByteInput& input, const std::string& name,
                        const std::function<void(CommandWords)>& on_command) {
  bool is_in_transaction = false;
  for (CommandWords words; ValueOrFail(ReadAofCommand(input, words), name);) {
    if (EqualsIgnoringCase(words[0], "multi")) is_in_transaction = true;
    if (EqualsIgnoringCase(words[0], "exec")) is_in_transaction = false;
    on_command(std::exchange(words, {}));
  }
  if (is_in_transaction) FailImport(ErrorCode::kCorruption, "{}: truncated within MULTI", name);
}

}  // namespace

SourceFiles::SourceFiles(const std::filesystem::path& path) {
  std::error_code error;
  if (std::filesystem::is_directory(path, error)) {
    files_ = FilesOfManifest(FindManifest(path));
  } else {
    files_ = path.extension() == ".manifest" ? FilesOfManifest(path) : std::vector{path};
  }
  for (const std::filesystem::path& file : files_) {
    bytes_ += std::filesystem::file_size(file, error);
    if (!error) continue;
    // A pipe cannot be read twice, for the check and for the copy.
    FailImport(ErrorCode::kNotFound, "{}: {}", NameOfFile(file),
               error == std::errc::not_supported ? "not a regular file" : error.message());
  }
  if (bytes_ == 0 && files_ == std::vector{path}) {
    FailImport(ErrorCode::kCorruption, "{}: the file is empty", NameOfFile(path));
  }
}

void SourceFiles::Read(std::uint64_t block_bytes_max, RdbVisitor& visitor,
                       const std::function<void(CommandWords)>& on_command) {
  bytes_read_ = 0;
  for (const std::filesystem::path& file : files_) {
    const std::string name = NameOfFile(file);
    ByteInput input(OpenForReading(file, bytes_read_));
    const std::string_view first = input.Peek();
    if (&file == files_.data() && HasRdbSignature(first)) {
      ValueOrFail(ReadRdb(input, block_bytes_max, visitor), name);
      // Redis ignores what follows a snapshot, such as the mark that `redis-cli --rdb -` leaves.
      if (file.extension() != ".aof" && !BeginsCommands(input.Peek())) continue;
    } else if (!first.empty() && !BeginsCommands(first)) {
      FailImport(ErrorCode::kCorruption, "{}: neither an RDB file nor an AOF", name);
    }
    if (input.Peek().empty()) continue;
    on_command({"SELECT", "0"});
    ReadCommandsOfFile(input, name, on_command);
  }
}

}  // namespace seshat
