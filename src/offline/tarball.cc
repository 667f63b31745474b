#include "seshat/offline/tarball.h"

#include <archive.h>
#include <archive_entry.h>

#include <cstddef>
#include <memory>

namespace seshat {

Result<std::string> MakeTarball(const std::map<std::string, std::string>& files,
                                std::int64_t modified_unix_seconds) {
  std::string packed;
  const auto append = [](archive*, void* text, const void* bytes, std::size_t size) {
    static_cast<std::string*>(text)->append(static_cast<const char*>(bytes), size);
    return static_cast<la_ssize_t>(size);
  };
  const std::unique_ptr<archive, int (*)(archive*)> writer(archive_write_new(), archive_write_free);
  const std::unique_ptr<archive_entry, void (*)(archive_entry*)> entry(archive_entry_new(),
                                                                       archive_entry_free);
  archive_entry_set_mode(entry.get(), AE_IFREG | 0600);
  archive_entry_set_mtime(entry.get(), modified_unix_seconds, 0);
  archive_write_set_format_ustar(writer.get());
  archive_write_add_filter_gzip(writer.get());
  archive_write_set_bytes_in_last_block(writer.get(), 1);
  bool is_written =
      archive_write_open(writer.get(), &packed, nullptr, append, nullptr) == ARCHIVE_OK;
  for (const auto& [path, content] : files) {
    archive_entry_set_pathname(entry.get(), path.c_str());
    archive_entry_set_size(entry.get(), std::ssize(content));
    is_written = is_written && archive_write_header(writer.get(), entry.get()) == ARCHIVE_OK &&
                 archive_write_data(writer.get(), content.data(), content.size()) >= 0;
  }
  if (is_written && archive_write_close(writer.get()) == ARCHIVE_OK) return packed;
  return MakeError(ErrorCode::kIo, archive_error_string(writer.get()));
}

}  // namespace seshat
