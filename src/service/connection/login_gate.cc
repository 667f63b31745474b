#include "connection/login_gate.h"

#include <algorithm>
#include <atomic>
#include <chrono>
#include <string_view>
#include <utility>

#include "connection/admission.h"
#include "seshat/base/ascii_case.h"
#include "seshat/resp/outcome_replies.h"

namespace seshat {
namespace {

constexpr Duration kLoginPollInterval = std::chrono::milliseconds(20);
constexpr Duration kProvisionalLoginAfter = std::chrono::seconds(1);

// Whether the command checks a password that is stored in the cluster.
bool ChecksClusterPassword(const ServiceOptions& options, const CommandSpec& spec,
                           Arguments arguments) {
  return spec.node.logs_in_as != nullptr &&
         std::ranges::any_of(spec.node.logs_in_as(arguments), [&](std::string_view user) {
           return !options.default_user_recovery || user != kDefaultUser;
         });
}

bool LogsIn(const Session& session, const CommandSpec& spec, Arguments arguments) {
  const ServiceOptions& options = session.node->env.options;
  if (!session.multi.is_open()) return ChecksClusterPassword(options, spec, arguments);
  return spec.node.runs_queue &&
         std::ranges::any_of(session.multi.commands(), [&](const QueuedCommand& queued) {
           return ChecksClusterPassword(options, *queued.spec, queued.arguments.view());
         });
}

// A transaction is judged at its EXEC. If MULTI were refused, its commands would run one by one.
bool TakesEffect(const Session& session, const CommandSpec& spec) {
  if (session.multi.is_open()) return spec.node.runs_queue;
  return !spec.node.runs_without_users && spec.full_name != "multi";
}

}  // namespace

// One read of shard 1. Threads: thread-safe.
struct LoginGate::Barrier {
  // kOpen and kClosed: it has succeeded, and tells whether clients needed a password then.
  enum class State { kPending, kFailed, kOpen, kClosed };

  // If it gives kPending, the connection is woken when that changes.
  State Await() {
    is_awaited.store(true);
    return state.load();
  }

  MonotonicTime started_at;
  std::atomic<State> state{State::kPending};
  std::atomic<bool> is_awaited{false};
};

void LoginGate::Reset() {
  const Users& users = session_.node->clients.users;
  const bool is_recovery = session_.node->env.options.default_user_recovery;
  session_.BecomeUser(users.default_user(), is_recovery && users.IsOpen());
  is_provisional_ = false;
  needs_confirmation_ = !is_recovery && (!users.IsLoaded() || users.IsOpen());
  connect_barrier_ = needs_confirmation_ && users.IsLoaded() ? StartBarrier() : nullptr;
}

LoginGate::Verdict LoginGate::Check(const CommandSpec& spec, Arguments arguments, bool is_next) {
  const bool logs_in = LogsIn(session_, spec, arguments);
  if (session_.user->IsOutdated() && TakesEffect(session_, spec)) return WaitOrRefuse();
  if (!logs_in &&
      (!needs_confirmation_ || session_.authenticated || spec.node.runs_without_users)) {
    waiting_since_.reset();
    return Verdict::kPass;
  }
  if (logs_in && !is_next) return Verdict::kWait;
  // The timeout is not restarted here, so that a pipeline waits only once.
  if (!session_.node->clients.users.IsLoaded()) return WaitOrRefuse();
  const Verdict verdict = logs_in ? CheckWithPassword() : CheckWithoutPassword();
  if (verdict != Verdict::kWait) {
    password_barrier_ = nullptr;
    waiting_since_.reset();
  }
  return verdict;
}

LoginGate::Verdict LoginGate::CheckWithPassword() {
  using enum Barrier::State;
  if (session_.node->env.options.reads_are_stale && !HasLeader()) return Verdict::kPass;
  if (password_barrier_ == nullptr) password_barrier_ = StartBarrier();
  const Barrier::State state = password_barrier_ == nullptr ? kFailed : password_barrier_->Await();
  if (state == kOpen || state == kClosed) return Verdict::kPass;
  if (state == kFailed) password_barrier_ = nullptr;
  return WaitOrRefuse();
}

LoginGate::Verdict LoginGate::CheckWithoutPassword() {
  using enum Barrier::State;
  if (connect_barrier_ == nullptr) connect_barrier_ = StartBarrier();
  const Barrier::State state = connect_barrier_ == nullptr ? kFailed : connect_barrier_->Await();
  if (state == kOpen || state == kClosed) {
    session_.authenticated = state == kOpen;
    needs_confirmation_ = false;
  } else if (state == kPending && HasLeader() &&
             session_.node->env.Now() < connect_barrier_->started_at + kProvisionalLoginAfter) {
    return Wait();
  } else if (session_.IsAuthenticated()) {
    is_provisional_ = true;
  }
  if (state != kPending) connect_barrier_ = nullptr;
  return Verdict::kPass;
}

std::shared_ptr<LoginGate::Barrier> LoginGate::StartBarrier() const {
  if (!HasLeader()) return nullptr;
  auto barrier = std::make_shared<Barrier>();
  barrier->started_at = session_.node->env.Now();
  session_.node->routing->router.CatchUp(
      kFirstDataGroup, [barrier, weak_node = std::weak_ptr(session_.node),
                        wake = session_.inbox->Later(ClientOrder::kGoOn)](const Status& status) {
        const auto node = weak_node.lock();
        if (!status || node == nullptr) return barrier->state.store(Barrier::State::kFailed);
        barrier->state.store(node->clients.users.IsOpen() ? Barrier::State::kOpen
                                                          : Barrier::State::kClosed);
        if (barrier->is_awaited.load()) wake();
      });
  return barrier;
}

bool LoginGate::HasLeader() const {
  const GroupReplica replica = session_.node->routing->router.FindReplica(kFirstDataGroup);
  return replica.group != nullptr && replica.group->Leader() != kNoNode;
}

LoginGate::Verdict LoginGate::WaitOrRefuse() {
  const Subsystems& node = *session_.node;
  const MonotonicTime now = node.env.Now();
  if (!waiting_since_) waiting_since_ = now;
  // The wait for a leader may be configured as 0. A read in flight has its own timeout.
  const bool is_asking = password_barrier_ != nullptr && HasLeader();
  const bool has_timed_out =
      !is_asking && now - *waiting_since_ >= node.env.options.leaderless_wait;
  return has_timed_out || node.env.stopping.load() ? Verdict::kRefuse : Wait();
}

LoginGate::Verdict LoginGate::Wait() {
  const MonotonicTime now = session_.node->env.Now();
  if (std::exchange(*is_timer_set_, true)) return Verdict::kWait;
  lane_.PushAt(now + kLoginPollInterval,
               [is_set = is_timer_set_, wake = session_.inbox->Later(ClientOrder::kGoOn)] {
                 *is_set = false;
                 wake();
               });
  return Verdict::kWait;
}

Reply LoginGate::Refusal() const {
  const Subsystems& node = *session_.node;
  if (!node.env.Cluster()->IsBootstrapped()) return NoStateReply(node.env);
  if (session_.user->IsOutdated()) {
    return NotApplied("the user has changed, and this node's disk is too slow to follow");
  }
  return NotApplied(node.clients.users.IsLoaded()
                        ? "cannot check the password: this node has no quorum or is catching up"
                        : kUsersNotLoaded);
}

}  // namespace seshat
