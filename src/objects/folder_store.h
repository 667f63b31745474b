// Objects as the files below a folder, which may be on a network file system.
#pragma once

#include <filesystem>
#include <memory>

#include "seshat/ports/object_store.h"

namespace seshat {

// Several processes may share the folder. Pre: `root` is absolute, without a final slash.
std::shared_ptr<ObjectStore> MakeFolderStore(std::filesystem::path root);

}  // namespace seshat
