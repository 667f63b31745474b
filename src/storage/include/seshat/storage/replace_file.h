// Writing a file so that nobody ever finds half of it.
#pragma once

#include <filesystem>
#include <functional>
#include <string_view>

#include "seshat/base/error.h"

namespace seshat {

// Durability: file and folder are synced at return; a crash leaves the old file or the new one.
Status ReplaceFile(const std::filesystem::path& path, std::string_view content);

// The same for content that `write` appends piece by piece. If it fails, nothing is changed.
using AppendToFile = std::function<Status(std::string_view bytes)>;
Status ReplaceFile(const std::filesystem::path& path,
                   const std::function<Status(const AppendToFile&)>& write);

}  // namespace seshat
