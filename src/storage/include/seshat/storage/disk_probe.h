// Measures a disk that has no work, so that its latency can be compared with that of another node.
#pragma once

#include <filesystem>

#include "seshat/ports/disk_meter.h"

namespace seshat {

// Writes and syncs one block of an unlinked file in `data_dir`, and reads it from the device.
// Errors are ignored: a disk that fails or is full is noticed elsewhere. Blocks.
void ProbeDisk(const std::filesystem::path& data_dir, DiskMeter& meter);

}  // namespace seshat
