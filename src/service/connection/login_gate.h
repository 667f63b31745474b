// LoginGate: holds a connection's commands until this node's users are recent enough to judge them.
//
// Logging in is a read of shard 1: the node first applies everything that was acknowledged before,
// so a password that was revoked through another node fails here too.
//   - After its start, a node serves nobody until it has the users (credential_sync.h).
//   - AUTH and HELLO AUTH fail if no leader confirms the users.
//   - A user's commands wait while this node is known to lack a change of that user.
//   - A cluster without a password stays usable without a quorum. Its new connections wait briefly,
//     and are then served provisionally: they are closed if a password turns out to be needed.
#pragma once

#include <memory>
#include <optional>

#include "connection/session.h"
#include "seshat/routing/io_lane.h"

namespace seshat {

// Threads: owned by the connection's I/O executor.
class LoginGate {
 public:
  enum class Verdict { kPass, kWait, kRefuse };

  // Lifetime: both outlive it.
  LoginGate(Session& session, IoLane& lane) : session_(session), lane_(lane) {}

  // Makes the connection the user `default`: when it is new, and after RESET.
  void Reset();
  // Before each command. `is_next`: all earlier commands are answered. After kWait, call again when
  // they are, or when the inbox gets kGoOn.
  Verdict Check(const CommandSpec& spec, Arguments arguments, bool is_next);
  // The reply for kRefuse.
  Reply Refusal() const;
  // Whether it was served provisionally, and needs a password now.
  bool IsRevoked() const { return is_provisional_ && !session_.IsAuthenticated(); }

 private:
  struct Barrier;

  Verdict CheckWithPassword();
  Verdict CheckWithoutPassword();
  // Null: there is no leader to ask.
  std::shared_ptr<Barrier> StartBarrier() const;
  bool HasLeader() const;
  Verdict WaitOrRefuse();
  Verdict Wait();

  Session& session_;
  IoLane& lane_;
  bool needs_confirmation_ = false;  // it may be logged in without a password
  bool is_provisional_ = false;
  std::shared_ptr<Barrier> connect_barrier_;
  std::shared_ptr<Barrier> password_barrier_;
  std::optional<MonotonicTime> waiting_since_;
  std::shared_ptr<bool> is_timer_set_ = std::make_shared<bool>(false);
};

}  // namespace seshat
