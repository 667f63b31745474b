// The envelope of every stored object: compressed, checksummed, bound to the object's name, and
// encrypted if there is a key. Source: docs/formats.md#object-envelope.
#pragma once

#include <memory>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/ports/object_store.h"

namespace seshat {

// `key` empty: no encryption, and equal inputs give equal bytes.
// Errors: kInvalidArgument beyond kObjectBytesMax.
Result<std::string> SealObject(std::string_view name, std::string_view content,
                               std::string_view key);

// Errors: kCorruption: damaged, not Seshat's, or written under another name. kPermissionDenied: the
//         key is wrong or missing, or there is a key and the object is not encrypted.
//         kFailedPrecondition: a newer version wrote it.
Result<std::string> UnsealObject(std::string_view name, std::string sealed, std::string_view key);

// A store whose Put seals and whose Get unseals. Its errors name the object.
std::shared_ptr<ObjectStore> WithEnvelope(std::shared_ptr<ObjectStore> store, std::string key);

}  // namespace seshat
