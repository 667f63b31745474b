// Named, immutable objects outside the cluster: a folder or an S3 bucket.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/try.h"

namespace seshat {

// Objects are held in memory whole. Writers should aim far lower.
inline constexpr std::size_t kObjectBytesMax = std::size_t{1} << 30;

struct ListedObject {
  std::string name;
  std::uint64_t stored_bytes = 0;
  bool is_offline = false;  // in a storage class that cannot be read until it is restored

  bool operator==(const ListedObject&) const = default;
};

struct ObjectPage {
  std::vector<ListedObject> objects;  // ascending by name, bytewise
  bool has_more = false;              // if so, `objects` is not empty
};

// A name consists of parts joined by '/'. A part has letters, digits, '-', '_' and '.', and does
// not begin with '.'. No name may be a folder of another. Listings omit all other names.
//
// Errors: every message names the object. kUnavailable: the store is down or slow, even after
//         retries; kPermissionDenied; kResourceExhausted: it is full; kFailedPrecondition: there is
//         no such bucket; kInvalidArgument; kIo; kCancelled. After any error, a Put or Delete may
//         still take effect, even later. Both can be repeated safely.
// Threads: thread-safe. Calls block, so they need a thread that serves no clients.
class ObjectStore {
 public:
  virtual ~ObjectStore() = default;

  // Creates or replaces the object atomically. Durability: durable at return.
  virtual Status Put(std::string_view name, std::string_view content) = 0;
  // Errors: kNotFound only if the store answered that the object does not exist; kCorruption if it
  //         is damaged or offline.
  virtual Result<std::string> Get(std::string_view name) = 0;
  // The first objects whose names begin with `prefix` and are greater than `after`.
  virtual Result<ObjectPage> List(std::string_view prefix, std::string_view after) = 0;
  // Succeeds also if there is no such object.
  virtual Status Delete(std::string_view name) = 0;

  // Makes running and later calls return kCancelled promptly. Does not block.
  virtual void Cancel() = 0;
  // The folder or URL, for messages.
  virtual std::string Location() const = 0;
};

// All pages of a listing.
inline Result<std::vector<ListedObject>> ListAllObjects(ObjectStore& store, std::string_view prefix,
                                                        std::string_view after = "") {
  std::vector<ListedObject> all;
  while (true) {
    SESHAT_TRY_ASSIGN(ObjectPage page, store.List(prefix, all.empty() ? after : all.back().name));
    for (ListedObject& object : page.objects) all.push_back(std::move(object));
    if (!page.has_more) return all;
  }
}

}  // namespace seshat
