#include "seshat/objects/memory_object_store.h"

#include "object_names.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

Status OutcomeOf(ObjectFault fault, std::string_view name) {
  if (fault == ObjectFault::kNone) return {};
  return MakeError(ErrorCode::kUnavailable, std::string(name) + ": the store did not answer");
}

}  // namespace

Status MemoryObjectStore::Put(std::string_view name, std::string_view content) {
  SESHAT_TRY(CheckObjectName(name));
  const ObjectFault fault = FaultOf(ObjectCall::kPut, name);
  const MutexLock lock(mutex_);
  if (fault != ObjectFault::kRequestLost) objects_[std::string(name)] = content;
  return OutcomeOf(fault, name);
}

Result<std::string> MemoryObjectStore::Get(std::string_view name) {
  SESHAT_TRY(CheckObjectName(name));
  SESHAT_TRY(OutcomeOf(FaultOf(ObjectCall::kGet, name), name));
  const MutexLock lock(mutex_);
  if (const auto found = objects_.find(name); found != objects_.end()) return found->second;
  return MakeError(ErrorCode::kNotFound, std::string(name) + ": the object is missing");
}

Result<ObjectPage> MemoryObjectStore::List(std::string_view prefix, std::string_view after) {
  SESHAT_TRY(OutcomeOf(FaultOf(ObjectCall::kList, prefix), prefix));
  const MutexLock lock(mutex_);
  ObjectPage page;
  auto next = after < prefix ? objects_.lower_bound(prefix) : objects_.upper_bound(after);
  for (; next != objects_.end() && next->first.starts_with(prefix); ++next) {
    page.has_more = page.objects.size() == page_size_;
    if (page.has_more) break;
    page.objects.push_back({next->first, next->second.size()});
  }
  return page;
}

Status MemoryObjectStore::Delete(std::string_view name) {
  SESHAT_TRY(CheckObjectName(name));
  const ObjectFault fault = FaultOf(ObjectCall::kDelete, name);
  const MutexLock lock(mutex_);
  if (fault != ObjectFault::kRequestLost) objects_.erase(std::string(name));
  return OutcomeOf(fault, name);
}

ObjectFault MemoryObjectStore::FaultOf(ObjectCall call, std::string_view name) const {
  return faults_ ? faults_(call, name) : ObjectFault::kNone;
}

}  // namespace seshat
