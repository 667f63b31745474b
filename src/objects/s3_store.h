// Objects below a prefix of a bucket, in Amazon S3 or a compatible server.
#pragma once

#include <memory>

#include "s3_options.h"
#include "seshat/ports/object_store.h"

namespace seshat {

std::shared_ptr<ObjectStore> MakeS3Store(S3Options options);

}  // namespace seshat
