// Opens the object store that a folder name or an S3 URL refers to.
#pragma once

#include <memory>
#include <string_view>

#include "seshat/base/archive_settings.h"
#include "seshat/base/error.h"
#include "seshat/ports/object_store.h"

namespace seshat {

bool IsS3Url(std::string_view text);

// Errors: kInvalidArgument with only what is allowed.
Status CheckStoreUrl(std::string_view url);

// The store, inside the envelope of envelope.h. Reads the key file and the AWS_ variables, but does
// not touch the store, which may be down. A missing folder is empty until the first Put creates it.
// Errors: kInvalidArgument or kIo, naming the setting.
Result<std::shared_ptr<ObjectStore>> OpenObjectStore(const ObjectStoreSettings& settings);

}  // namespace seshat
