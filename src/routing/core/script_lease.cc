#include "seshat/routing/script_lease.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <string_view>
#include <vector>

#include "seshat/apply/script_leases.h"
#include "seshat/base/ascii_case.h"
#include "seshat/routing/shard_calls.h"

namespace seshat {
namespace {

// All nodes must agree on these two. The margin for clock rates is that of Raft's leases.
constexpr Duration kRevokedLeaseWait = std::chrono::milliseconds(750);
constexpr Duration kScriptLeaseTime = kRevokedLeaseWait * 4 / 5;
// A holder also notices a revocation within this time.
constexpr Duration kLeaseRenewalInterval = std::chrono::milliseconds(100);
constexpr Duration kLeaseRetryInterval = std::chrono::milliseconds(500);
constexpr Duration kLeaseIdleMax = std::chrono::seconds(2);

// EVAL brings its own text, and a user with all rights has no rules to look up.
bool MayReadTexts(std::string_view bytes) {
  if (!MayRunScripts(bytes)) return false;
  DataCommand command;
  if (!DecodeDataCommand(bytes, command) || command.arguments.empty()) return true;
  const bool is_eval = EqualsIgnoringCase(command.arguments[0], "eval") ||
                       EqualsIgnoringCase(command.arguments[0], "eval_ro");
  return !is_eval || !command.origin.user.empty();
}

Future<Reply> SendLeaseCommand(const ShardCalls& calls, std::string_view name) {
  return calls.Call(kFirstDataGroup, ForwardKind::kUpkeep, std::array{name});
}

Future<Reply> SendRelease(const ShardCalls& calls, std::span<const Reply> ids) {
  std::vector<std::string> words{std::string(kReleaseLeases)};
  for (const Reply& id : ids) words.push_back(std::to_string(id.integer));
  return calls.Call(kFirstDataGroup, ForwardKind::kUpkeep,
                    std::vector<std::string_view>(words.begin(), words.end()));
}

// For holders that are dead or cut off. The others release their leases sooner.
Future<bool> ReleaseWhenExpired(ShardCalls calls, Reply revoked) {
  if (revoked.items.empty()) co_return !revoked.IsError();
  co_await calls.SleepUntil(calls.Now() + kRevokedLeaseWait);
  const Reply released = co_await SendRelease(calls, revoked.items);
  co_return !released.IsError();
}

}  // namespace

bool ScriptLease::Covers(std::span<const std::string> commands) {
  const Environment& env = routing_.env;
  if (!env.options.leases) return false;
  if (std::ranges::none_of(commands, MayReadTexts)) return true;
  const MonotonicTime now = env.Now();
  needed_at_ = now;
  if (now < valid_until_.load()) return true;
  // The leader of shard 1 has Raft's lease.
  const std::shared_ptr<ShardGroup> first = routing_.router.FindReplica(kFirstDataGroup).group;
  if (first != nullptr && !first->IsLeader()) StartOnce(is_holding_, &ScriptLease::Hold);
  return false;
}

void ScriptLease::RevokeAll() {
  StartOnce(is_revoking_, &ScriptLease::Revoke);
}

void ScriptLease::StartOnce(std::atomic<bool>& is_running, Task task) {
  if (routing_.env.stopping || is_running.exchange(true)) return;
  lane_->Push([self = shared_from_this(), calls = ShardCalls(routing_.shared_from_this(), lane_),
               &is_running, task] {
    (*self.*task)(calls).Then([self, &is_running](bool /*has_succeeded*/) { is_running = false; });
  });
}

Future<bool> ScriptLease::Hold(ShardCalls calls) {
  const Reply reply = co_await SendLeaseCommand(calls, kAcquireLease);
  const bool is_granted = reply.type == Reply::Type::kInteger;
  if (is_granted) {
    while (!calls.is_stopping() && calls.Now() < needed_at_.load() + kLeaseIdleMax) {
      const bool is_renewed = co_await Renew(calls, reply.integer);
      if (!is_renewed) break;
      co_await calls.SleepUntil(calls.Now() + kLeaseRenewalInterval);
    }
    valid_until_ = MonotonicTime();
    const std::span<const Reply> own(&reply, 1);
    co_await SendRelease(calls, own);
  } else {
    co_await ReleaseWhenExpired(calls, reply);  // the node that revoked them may have died
  }
  co_await calls.SleepUntil(calls.Now() + kLeaseRetryInterval);
  co_return is_granted;
}

Future<bool> ScriptLease::Renew(ShardCalls calls, std::int64_t id) {
  const MonotonicTime asked_at = calls.Now();
  const CallStatus caught_up = co_await calls.CatchUp(kFirstDataGroup);
  if (!caught_up) co_return false;
  const Result<Lookup> row =
      calls.env().ports.store->Get(kFirstDataGroup, kScriptLeasesRowKey, ReadTier::kAnywhere);
  if (!row) co_return false;
  const Result<ScriptLeases> leases = ScriptLeases::Decode(row->value);
  if (!leases || !leases->MayRenew(id)) co_return false;
  valid_until_ = asked_at + kScriptLeaseTime;
  co_return true;
}

Future<bool> ScriptLease::Revoke(ShardCalls calls) {
  const Reply revoked = co_await SendLeaseCommand(calls, kRevokeLeases);
  co_return co_await ReleaseWhenExpired(calls, revoked);
}

}  // namespace seshat
