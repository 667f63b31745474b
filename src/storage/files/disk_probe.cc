#include "seshat/storage/disk_probe.h"

#include <fcntl.h>
#include <unistd.h>

#include <array>

#include "files/posix_file.h"

namespace seshat {

void ProbeDisk(const std::filesystem::path& data_dir, DiskMeter& meter) {
  const std::filesystem::path path = data_dir / "PROBE";
  std::array<char, 4096> block{1};  // some file systems do not store zeros
  FileDescriptor file;
  {
    const DiskMeter::Timer timer(meter, TimedOperation::kOther);
    file = FileDescriptor(::open(path.c_str(), O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600));
    if (file.get() < 0) return;
    ::unlink(path.c_str());
    if (::pwrite(file.get(), block.data(), block.size(), 0) < 0) return;
  }
  {
    const DiskMeter::Timer timer(meter, TimedOperation::kLogSync);
    if (::fdatasync(file.get()) != 0) return;
  }
  ::posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
  const DiskMeter::Timer timer(meter, TimedOperation::kRead);
  [[maybe_unused]] const ssize_t bytes = ::pread(file.get(), block.data(), block.size(), 0);
}

}  // namespace seshat
