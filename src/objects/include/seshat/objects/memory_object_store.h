// An object store in memory, with injected faults, for the simulator and for tests.
#pragma once

#include <cstddef>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/error.h"
#include "seshat/base/mutex.h"
#include "seshat/ports/object_store.h"

namespace seshat {

enum class ObjectCall { kPut, kGet, kList, kDelete };
// Both faults return kUnavailable. With kReplyLost the call takes effect.
enum class ObjectFault { kNone, kRequestLost, kReplyLost };

// Deterministic. It never blocks, so Cancel does nothing and nodes can share one across restarts.
// Threads: thread-safe.
class MemoryObjectStore final : public ObjectStore {
 public:
  using FaultSource = std::function<ObjectFault(ObjectCall call, std::string_view name)>;

  // `faults` is asked once per call. Pages are short, so that every caller's paging is exercised.
  explicit MemoryObjectStore(FaultSource faults = {}, std::size_t page_size = 7)
      : faults_(std::move(faults)), page_size_(page_size) {}

  Status Put(std::string_view name, std::string_view content) override;
  Result<std::string> Get(std::string_view name) override;
  Result<ObjectPage> List(std::string_view prefix, std::string_view after) override;
  Status Delete(std::string_view name) override;
  void Cancel() override {}
  std::string Location() const override { return "memory"; }

 private:
  ObjectFault FaultOf(ObjectCall call, std::string_view name) const;

  const FaultSource faults_;
  const std::size_t page_size_;
  Mutex mutex_;
  std::map<std::string, std::string, std::less<>> objects_ SESHAT_GUARDED_BY(mutex_);
};

}  // namespace seshat
