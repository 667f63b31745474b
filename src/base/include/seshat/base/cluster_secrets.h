// The secrets with which nodes and operators authenticate. Source: docs/rotation.md#cluster-secret.
#pragma once

#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/hmac.h"
#include "seshat/base/mutex.h"

namespace seshat {

// Each side proves and accepts all that it has, so one secret in common is enough.
struct ClusterSecrets {
  std::string current = {};  // empty: the cluster has none
  std::string next = {};     // empty except during a rotation

  bool operator==(const ClusterSecrets&) const = default;

  // Those that are set. Lifetime: that of this object.
  std::vector<std::string_view> All() const {
    std::vector<std::string_view> all{current, next};
    std::erase(all, std::string_view());
    return all;
  }
};

// Identifies a secret without revealing it. Empty for none.
inline std::string SecretFingerprint(std::string_view secret) {
  return secret.empty() ? "" : HmacSha256(secret, "seshat-fingerprint");
}

// A handle whose copies all see a reload. Threads: thread-safe.
class SharedSecrets {
 public:
  SharedSecrets() = default;
  // Implicit, for a single secret.
  SharedSecrets(const char* current) : SharedSecrets(std::string(current)) {}
  SharedSecrets(std::string current, std::string next = {}) {
    Set({.current = std::move(current), .next = std::move(next)});
  }

  ClusterSecrets Get() const {
    MutexLock lock(state_->mutex);
    return state_->secrets;
  }
  void Set(ClusterSecrets secrets) {
    MutexLock lock(state_->mutex);
    state_->secrets = std::move(secrets);
  }
  bool empty() const { return Get().current.empty(); }

 private:
  struct State {
    Mutex mutex;
    ClusterSecrets secrets SESHAT_GUARDED_BY(mutex);
  };

  std::shared_ptr<State> state_ = std::make_shared<State>();
};

}  // namespace seshat
