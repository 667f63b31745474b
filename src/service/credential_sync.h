// CredentialSync: what a node does after its start before it serves clients. It catches up with
// shard 1, which has the users, and reports its password file (apply/cluster_password.h).
// Afterwards, while its replica of shard 1 is bypassed, it asks the leader which users have
// changed.
#pragma once

#include <atomic>
#include <memory>
#include <utility>

#include "seshat/routing/shard_calls.h"

namespace seshat {

// Threads: thread-safe. Its steps run one after another, on any thread, and never block.
class CredentialSync : public std::enable_shared_from_this<CredentialSync> {
 public:
  explicit CredentialSync(ShardCalls calls) : calls_(std::move(calls)) {}

  // Ends in Users::MarkLoaded. Pre: the replica of shard 1 is open, and its users have been read.
  void Start();

 private:
  void CatchUp();
  void AskForPause();
  void OnCaughtUp();
  void ReportFile();
  void CheckUsers();
  void RunLater(void (CredentialSync::*step)());

  const ShardCalls calls_;
  std::atomic<bool> is_started_{false};
  bool has_new_password_ = false;  // the reported file differed from the cluster's password

  // For CheckUsers, on the lane.
  bool is_asking_ = false;
  bool has_outdated_users_ = false;
};

}  // namespace seshat
