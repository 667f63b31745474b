// FamilyReaper: destroys dropped families on a thread of its own. Freeing a row table and deleting
// table files take time in proportion to their size, which no client should wait for.
#pragma once

#include <memory>
#include <thread>
#include <vector>

#include "seshat/base/mutex.h"

namespace seshat {

class Family;

// Threads: thread-safe.
class FamilyReaper {
 public:
  FamilyReaper() : thread_([this] { Run(); }) {}
  ~FamilyReaper();
  FamilyReaper(const FamilyReaper&) = delete;
  FamilyReaper& operator=(const FamilyReaper&) = delete;

  // Holds the family until nobody else does. Pre: it was not added before.
  void Add(std::shared_ptr<const Family> family) SESHAT_EXCLUDES(mutex_);

 private:
  void Run();
  // Null: the thread is to end.
  std::shared_ptr<const Family> AwaitUnused() SESHAT_EXCLUDES(mutex_);

  Mutex mutex_;
  CondVar changed_;
  std::vector<std::shared_ptr<const Family>> families_ SESHAT_GUARDED_BY(mutex_);
  bool is_stopping_ SESHAT_GUARDED_BY(mutex_) = false;
  std::thread thread_;
};

}  // namespace seshat
