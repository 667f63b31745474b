#include "files/source_files.h"

#include <sys/stat.h>
#include <unistd.h>
#include <zlib.h>

#include <cerrno>
#include <cstddef>
#include <cstdio>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <system_error>
#include <utility>

#include "files/source_path.h"
#include "import_failure.h"
#include "seshat/base/ascii_case.h"
#include "seshat/rdb/aof_reader.h"
#include "seshat/rdb/rdb_reader.h"

namespace seshat {
namespace {

[[noreturn]] void FailToRead(ErrorCode code, const std::filesystem::path& path) {
  const std::string reason = std::system_category().message(errno);
  FailImport(code, "{}: {}", NameOfFile(path), reason);
}

// The result can be read twice, for the check and for the copy. So a pipe is saved to a file.
StdioFile OpenSeekable(const std::filesystem::path& path, ImportReport& report) {
  StdioFile file(path == "-" ? ::fdopen(::dup(STDIN_FILENO), "rb") : std::fopen(path.c_str(), "rb"),
                 std::fclose);
  struct stat status{};
  if (!file || ::fstat(::fileno(file.get()), &status) != 0) FailToRead(ErrorCode::kNotFound, path);
  if (S_ISREG(status.st_mode) && std::ftell(file.get()) == 0) return file;
  if (!S_ISREG(status.st_mode) && !S_ISFIFO(status.st_mode) && !S_ISSOCK(status.st_mode)) {
    FailImport(ErrorCode::kInvalidArgument, "{}: neither a file nor a pipe", NameOfFile(path));
  }
  StdioFile copy = CreateTemporaryFile();
  std::string buffer(std::size_t{256} << 10, '\0');
  for (std::uint64_t bytes = 0; std::feof(file.get()) == 0;) {
    const std::size_t count = std::fread(buffer.data(), 1, buffer.size(), file.get());
    if (std::ferror(file.get()) != 0) FailToRead(ErrorCode::kIo, path);
    if (std::fwrite(buffer.data(), 1, count, copy.get()) != count) FailOnTemporaryFile();
    bytes += count;
    report.Progress(fmt::format("reading {}: {} MiB", NameOfFile(path), bytes >> 20));
  }
  if (std::fflush(copy.get()) != 0) FailOnTemporaryFile();
  return copy;
}

// Adds the bytes that it takes from the file to `bytes_read`. zlib passes on what is not gzip.
ByteInput::Read ReadFromStart(const StdioFile& file, const std::filesystem::path& path,
                              std::atomic<std::uint64_t>& bytes_read) {
  const int descriptor = ::fileno(file.get());
  if (::lseek(descriptor, 0, SEEK_SET) != 0) FailToRead(ErrorCode::kIo, path);
  const std::shared_ptr<gzFile_s> stream(::gzdopen(::dup(descriptor), "rb"), ::gzclose);
  if (!stream) FailToRead(ErrorCode::kIo, path);
  return [path, stream, &bytes_read, before = bytes_read.load()](std::span<char> buffer) {
    const std::size_t count = ::gzfread(buffer.data(), 1, buffer.size(), stream.get());
    int error = Z_OK;
    ::gzerror(stream.get(), &error);
    if (error == Z_ERRNO) FailToRead(ErrorCode::kIo, path);
    if (error != Z_OK) {
      FailImport(ErrorCode::kCorruption, "{}: the gzip data is {}", NameOfFile(path),
                 error == Z_BUF_ERROR ? "truncated" : "damaged");
    }
    bytes_read = before + static_cast<std::uint64_t>(::gzoffset(stream.get()));
    return count;
  };
}

std::vector<std::filesystem::path> FilesOfManifest(const std::filesystem::path& manifest,
                                                   ImportReport& report) {
  std::atomic<std::uint64_t> bytes_read = 0;
  const StdioFile file = OpenSeekable(manifest, report);
  ByteInput input(ReadFromStart(file, manifest, bytes_read));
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

std::string DescribeOtherFormat(std::string_view first) {
  constexpr std::pair<std::string_view, std::string_view> kCompressors[] = {
      {"\x28\xb5\x2f\xfd", "zstd"},
      {"\3757zXZ", "xz"},
      {"BZh", "bzip2"},
      {"\x04\x22\x4d\x18", "lz4"}};
  for (const auto& [magic, program] : kCompressors) {
    if (!first.starts_with(magic)) continue;
    return fmt::format("compressed with {0}; use `{0} -dc FILE | seshat import - ...`", program);
  }
  constexpr std::size_t kTarMagicOffset = 257;
  if (first.starts_with("PK\3\4") || first.find("ustar", kTarMagicOffset) == kTarMagicOffset) {
    return "a tar or zip archive; unpack it first";
  }
  return "neither an RDB file nor an AOF";
}

// Redis ignores what follows a snapshot, such as the mark that `redis-cli --rdb -` leaves. Without
// a file name to go by, more than that may be the commands of a damaged AOF.
void SkipTrailer(ByteInput& input, const std::string& name, bool is_named_rdb) {
  constexpr std::uint64_t kMarkBytes = 40;
  const std::uint64_t end = input.position();
  std::string start;
  while (start.size() < 2 * kMarkBytes && !input.Peek().empty()) start += input.Take(kMarkBytes);
  if (start.contains("REDIS0") || start.contains("VALKEY0")) {
    FailImport(ErrorCode::kCorruption,
               "{}: another RDB file follows the snapshot at byte {}; import each separately", name,
               end);
  }
  while (!input.Peek().empty()) input.Take(UINT64_MAX);  // gzip's checksum comes last
  if (is_named_rdb || input.position() - end <= kMarkBytes) return;
  FailImport(ErrorCode::kCorruption, "{}: unknown data follows the snapshot at byte {}", name, end);
}

// Redis loads such a file by default, but here it may as well be an incomplete copy.
[[noreturn]] void FailOnTornTail(const std::string& name, std::string_view what) {
  FailImport(ErrorCode::kCorruption,
             "{}: {}; if Redis crashed while writing it, `redis-check-aof --fix` removes the "
             "incomplete end",
             name, what);
}

void ReadCommandsOfFile(ByteInput& input, const std::string& name,
                        const std::function<void(CommandWords)>& on_command) {
  bool is_in_transaction = false;
  while (true) {
    CommandWords words;
    const Result<bool> has_command = ReadAofCommand(input, words);
    if (!has_command && input.Peek().empty()) FailOnTornTail(name, has_command.error().message());
    if (!ValueOrFail(has_command, name)) break;
    if (EqualsIgnoringCase(words[0], "multi")) is_in_transaction = true;
    if (EqualsIgnoringCase(words[0], "exec")) is_in_transaction = false;
    on_command(std::move(words));
  }
  if (is_in_transaction) FailOnTornTail(name, "truncated within MULTI");
}

}  // namespace

SourceFiles::SourceFiles(const std::filesystem::path& path, ImportReport& report) {
  const std::filesystem::path found = ResolveSourcePath(path, report);
  has_manifest_ = found.extension() == ".manifest";
  std::vector<std::filesystem::path> paths(1, found);
  if (has_manifest_) paths = FilesOfManifest(found, report);
  for (const auto& each : paths) {
    files_.push_back({each, OpenSeekable(each, report)});
    bytes_ += static_cast<std::uint64_t>(::lseek(::fileno(files_.back().file.get()), 0, SEEK_END));
  }
}

void SourceFiles::Read(std::uint64_t block_bytes_max, RdbVisitor& visitor,
                       const std::function<void(CommandWords)>& on_command) {
  bytes_read_ = 0;
  for (const OpenFile& file : files_) {
    const std::string name = NameOfFile(file.path);
    ByteInput input(ReadFromStart(file.file, file.path, bytes_read_));
    const std::string_view first = input.Peek();
    if (first.empty() && !has_manifest_)
      FailImport(ErrorCode::kCorruption, "{}: the file is empty", name);
    if (&file == files_.data() && HasRdbSignature(first)) {
      ValueOrFail(ReadRdb(input, block_bytes_max, visitor), name);
      if (!UncompressedName(file.path).ends_with(".aof") && !BeginsCommands(input.Peek())) {
        SkipTrailer(input, name, UncompressedName(file.path).ends_with(".rdb"));
      }
    } else if (!first.empty() && !BeginsCommands(first)) {
      FailImport(ErrorCode::kCorruption, "{}: {}", name, DescribeOtherFormat(first));
    }
    if (input.Peek().empty()) continue;
    bool has_data = has_manifest_ || input.position() > 0;
    on_command({"SELECT", "0"});
    ReadCommandsOfFile(input, name, [&](CommandWords words) {
      has_data = true;
      on_command(std::move(words));
    });
    if (!has_data) FailImport(ErrorCode::kCorruption, "{}: the file has only comments", name);
  }
}

}  // namespace seshat
