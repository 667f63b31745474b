// What a node does for an export of its cluster. proto/seshat/v1/snapshots.proto describes the
// calls.
#pragma once

#include <cstdint>
#include <functional>
#include <string_view>

#include "seshat/base/error.h"

namespace seshat {

namespace v1 {
class ExportPartRequest;
class ExportRequest;
}  // namespace v1

// Takes the next bytes of an export, in which `keys` keys begin. An error ends the export.
using ExportSink = std::function<Status(std::string_view bytes, std::uint64_t keys)>;

// Errors: their messages go to the caller. No key has changed.
// Threads: thread-safe; blocks. `sink` may be called on other threads, one at a time.
class ExportSource {
 public:
  virtual ~ExportSource() = default;

  virtual Status Export(const v1::ExportRequest& request, const ExportSink& sink) = 0;
  virtual Status ReadPart(const v1::ExportPartRequest& request, const ExportSink& sink) = 0;
};

}  // namespace seshat
