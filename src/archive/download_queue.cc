#include "download_queue.h"

namespace seshat {

Result<std::string> DownloadQueue::Take() {
  if (started_.empty()) Start(std::launch::deferred);
  std::future<Result<std::string>> next = std::move(started_.front());
  started_.pop_front();
  started_bytes_ -= objects_[taken_++].expected_bytes;
  while (started_.size() < ahead_max_ && taken_ + started_.size() < objects_.size() &&
         started_bytes_ + objects_[taken_ + started_.size()].expected_bytes <= kBytesAheadMax) {
    Start(std::launch::async | std::launch::deferred);  // deferred if no thread is available
  }
  return next.get();
}

void DownloadQueue::Start(std::launch policy) {
  const Object& object = objects_.at(taken_ + started_.size());
  started_bytes_ += object.expected_bytes;
  started_.push_back(std::async(policy, [this, &object] { return store_.Get(object.name); }));
}

}  // namespace seshat
