// AbsentKeys: the absent keys that clients watch in a shard.
//
// An absent key has no revision, so WATCH leaves a record, and creating the key removes it. EXEC
// runs only if its record is still there. Records are bounded in number; losing one fails a
// transaction but never hides a conflict. The rows: docs/formats.md.
#pragma once

#include <string_view>

#include "seshat/base/ids.h"
#include "seshat/keyspace/keyspace.h"

namespace seshat {

// `place` is that of the key's database (applied_state.h).
// Threads: owned by its user. Lifetime: must not outlive its keyspace.
class AbsentKeys {
 public:
  explicit AbsentKeys(Keyspace& rows);

  // Returns the revision since which the key is known to be absent. Pre: it is absent.
  Revision Watch(int place, std::string_view key);
  // `watched`: what Watch returned. Changes nothing, and needs no AppliedState.
  bool IsAbsentSince(int place, std::string_view key, Revision watched);
  // The key has been created.
  void Forget(int place, std::string_view key);
  // Any key may have been created. Takes constant time.
  void ForgetAll();

 private:
  bool HasBuckets() const;
  // Older records in the buckets are void. Pre: HasBuckets().
  Revision ValidFrom() const;

  Keyspace& rows_;
  Row& head_;  // records from below kFeatureLevelBounded; then ValidFrom(), if there are buckets
};

}  // namespace seshat
