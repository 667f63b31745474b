#include "folder_store.h"

#include <fcntl.h>
#include <fmt/format.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <chrono>
#include <cstdio>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>
#include <thread>
#include <type_traits>
#include <utility>

#include "object_names.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/base/mutex.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

namespace fs = std::filesystem;

// Holds the files that are being written. It is no object name, so listings omit it.
constexpr const char* kPartialFolder = ".seshat-partial";
constexpr std::chrono::hours kPartialAgeMax{24};

std::unexpected<Error> FileError(std::string_view verb, const fs::path& path, int number = errno) {
  const ErrorCode code = number == ENOSPC || number == EDQUOT  ? ErrorCode::kResourceExhausted
                         : number == EACCES || number == EROFS ? ErrorCode::kPermissionDenied
                                                               : ErrorCode::kIo;
  return MakeError(code, fmt::format("cannot {} {}: {}", verb, path.string(),
                                     std::generic_category().message(number)));
}

struct OpenedFile {
  OpenedFile(const fs::path& path, int flags)
      : descriptor(::open(path.c_str(), flags | O_CLOEXEC, 0660)) {}
  ~OpenedFile() {
    if (descriptor >= 0) ::close(descriptor);
  }
  OpenedFile(const OpenedFile&) = delete;
  OpenedFile& operator=(const OpenedFile&) = delete;

  const int descriptor;
};

Status SyncNames(const fs::path& folder) {
  const OpenedFile file(folder, O_RDONLY | O_DIRECTORY);
  // Some network file systems have no such call, because they change names synchronously.
  if (file.descriptor >= 0 && (::fsync(file.descriptor) == 0 || errno == EINVAL)) return {};
  return FileError("sync", folder);
}

Status CreateFolders(const fs::path& folder) {
  if (::access(folder.c_str(), F_OK) == 0) return {};
  SESHAT_TRY(CreateFolders(folder.parent_path()));
  if (::mkdir(folder.c_str(), 0770) != 0 && errno != EEXIST) return FileError("create", folder);
  return SyncNames(folder.parent_path());
}

// Removes what writers left behind when they crashed.
void RemoveOldPartials(const fs::path& folder) {
  const auto limit = fs::file_time_type::clock::now() - kPartialAgeMax;
  std::error_code error;
  for (fs::directory_iterator it(folder, error), end; !error && it != end; it.increment(error)) {
    std::error_code gone;
    if (it->last_write_time(gone) < limit && !gone) ::unlink(it->path().c_str());
  }
}

Status WriteThrough(const fs::path& partial, const fs::path& path, std::string_view content) {
  const OpenedFile file(partial, O_WRONLY | O_CREAT | O_EXCL);
  if (file.descriptor < 0) return FileError("write", path);
  while (!content.empty()) {
    const ssize_t count = ::write(file.descriptor, content.data(), content.size());
    if (count < 0 && errno != EINTR) return FileError("write", path);
    if (count > 0) content.remove_prefix(static_cast<std::size_t>(count));
  }
  if (::fsync(file.descriptor) != 0) return FileError("sync", path);
  // A concurrent Delete removes the folder if it is empty.
  for (int attempts_left = 3;; --attempts_left) {
    Status created = CreateFolders(path.parent_path());
    if (created && ::rename(partial.c_str(), path.c_str()) == 0) return {};
    if (attempts_left == 0) return created ? FileError("write", path) : std::move(created);
  }
}

Status WriteObjectFile(const fs::path& root, const std::string& name, std::string_view content) {
  SESHAT_TRY(CreateFolders(root / kPartialFolder));
  RemoveOldPartials(root / kPartialFolder);
  const fs::path partial = root / kPartialFolder / ToHex(UnpredictableBytes(16));
  if (Status written = WriteThrough(partial, root / name, content); !written) {
    ::unlink(partial.c_str());
    return written;
  }
  // All levels: another writer may have created one without having synced it yet.
  for (fs::path level = name; !level.empty(); level = level.parent_path()) {
    SESHAT_TRY(SyncNames(root / level.parent_path()));
  }
  return {};
}

Result<std::string> ReadObjectFile(const fs::path& path) {
  const OpenedFile file(path, O_RDONLY);
  if (file.descriptor < 0 && errno == ENOENT) {
    return MakeError(ErrorCode::kNotFound, path.string() + ": the object is missing");
  }
  struct stat facts = {};
  if (file.descriptor < 0 || ::fstat(file.descriptor, &facts) != 0) return FileError("read", path);
  if (std::cmp_greater(facts.st_size, kStoredBytesMax)) return FileError("read", path, EFBIG);
  std::string content(static_cast<std::size_t>(facts.st_size), '\0');
  for (std::size_t done = 0; done < content.size();) {
    const ssize_t count = ::read(file.descriptor, content.data() + done, content.size() - done);
    if (count < 0 && errno != EINTR) return FileError("read", path);
    if (count == 0) content.resize(done);
    if (count > 0) done += static_cast<std::size_t>(count);
  }
  return content;
}

// `folder` is empty or ends with a slash. Files and folders may disappear meanwhile.
Status CollectFiles(const fs::path& root, const std::string& folder, std::string_view prefix,
                    std::string_view after, ObjectPage& page) {
  std::error_code error;
  for (fs::directory_iterator it(root / folder, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = folder + it->path().filename().string();
    if (!IsObjectName(name)) continue;
    std::error_code unknown;
    if (it->is_directory(unknown)) {
      if (name.starts_with(prefix) || prefix.starts_with(name + '/')) {
        SESHAT_TRY(CollectFiles(root, name + '/', prefix, after, page));
      }
    } else if (!unknown && name.starts_with(prefix) && name > after &&
               it->is_regular_file(unknown)) {
      const auto size = it->file_size(unknown);
      if (!unknown) page.objects.push_back({name, size});
    }
    // A broken link is no object. But an unreadable folder may hold some.
    if (unknown && unknown.value() != ENOENT && unknown.value() != ELOOP)
      return FileError("list", it->path(), unknown.value());
  }
  if (error && error.value() != ENOENT) return FileError("list", root / folder, error.value());
  return {};
}

// One page has everything, because a folder cannot be read from a given name on.
Result<ObjectPage> ListObjectFiles(const fs::path& root, std::string_view prefix,
                                   std::string_view after) {
  ObjectPage page;
  SESHAT_TRY(CollectFiles(root, "", prefix, after, page));
  std::ranges::sort(page.objects, {}, &ListedObject::name);
  return page;
}

Status RemoveObjectFile(const fs::path& root, const std::string& name) {
  const fs::path path = root / name;
  if (::unlink(path.c_str()) != 0 && errno != ENOENT) return FileError("delete", path);
  fs::path folder = fs::path(name).parent_path();
  while (!folder.empty() && ::rmdir((root / folder).c_str()) == 0) folder = folder.parent_path();
  return {};
}

// Threads: thread-safe.
class FolderStore final : public ObjectStore, public std::enable_shared_from_this<FolderStore> {
 public:
  explicit FolderStore(fs::path root) : root_(std::move(root)) {}

  Status Put(std::string_view name, std::string_view content) override {
    SESHAT_TRY(CheckObjectName(name));
    return RunUntilCanceled(WriteObjectFile, root_, std::string(name), std::string(content));
  }
  Result<std::string> Get(std::string_view name) override {
    SESHAT_TRY(CheckObjectName(name));
    return RunUntilCanceled(ReadObjectFile, root_ / name);
  }
  Result<ObjectPage> List(std::string_view prefix, std::string_view after) override {
    return RunUntilCanceled(ListObjectFiles, root_, std::string(prefix), std::string(after));
  }
  Status Delete(std::string_view name) override {
    SESHAT_TRY(CheckObjectName(name));
    return RunUntilCanceled(RemoveObjectFile, root_, std::string(name));
  }
  void Cancel() override {
    const MutexLock lock(mutex_);
    is_canceled_ = true;
    changed_.NotifyAll();
  }
  std::string Location() const override { return root_.string(); }

 private:
  // A call into a hung file system cannot be interrupted. So it runs on a thread that owns all that
  // it uses, and that Cancel abandons.
  template <typename Call, typename... Arguments>
  std::invoke_result_t<Call, Arguments...> RunUntilCanceled(Call call, Arguments... arguments) {
    const auto result = std::make_shared<std::optional<std::invoke_result_t<Call, Arguments...>>>();
    const auto run = [self = shared_from_this(), result, call](const Arguments&... owned) {
      auto outcome = call(owned...);
      const MutexLock done(self->mutex_);
      result->emplace(std::move(outcome));
      self->changed_.NotifyAll();
    };
    std::jthread thread;  // joined after the lock is released
    const MutexLock lock(mutex_);
    try {
      if (!is_canceled_) thread = std::jthread(run, std::move(arguments)...);
    } catch (const std::system_error& error) {
      return FileError("start a thread for", root_, error.code().value());
    }
    while (!is_canceled_ && !result->has_value()) changed_.Wait(mutex_);
    if (result->has_value()) return std::move(**result);
    if (thread.joinable()) thread.detach();
    return MakeError(ErrorCode::kCancelled, Location() + ": canceled");
  }

  const fs::path root_;
  Mutex mutex_;
  CondVar changed_;
  bool is_canceled_ SESHAT_GUARDED_BY(mutex_) = false;
};

}  // namespace

std::shared_ptr<ObjectStore> MakeFolderStore(fs::path root) {
  return std::make_shared<FolderStore>(std::move(root));
}

}  // namespace seshat
