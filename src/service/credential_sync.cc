#include "credential_sync.h"

#include <algorithm>
#include <array>
#include <chrono>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/cluster_password.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/user_digests.h"
#include "seshat/ports/periodic_task.h"

namespace seshat {
namespace {

constexpr Duration kCredentialRetryInterval = std::chrono::milliseconds(20);
constexpr Duration kUserCheckInterval = std::chrono::milliseconds(250);

// Whether the node has finished joining, and has applied what it had before it was restarted.
bool HasLocalCredentials(const Routing& routing, const ShardGroup& replica) {
  const GroupStatus status = replica.GetStatus();
  return routing.env.Cluster()->IsPlaced(routing.env.options.node) &&
         status.applied_index > LogIndex() && status.applied_index >= status.core.commit_index;
}

}  // namespace

void CredentialSync::Start() {
  if (is_started_.exchange(true)) return;
  CatchUp();
  RunPeriodically(calls_.lane().executor(), *calls_.env().ports.clock, kUserCheckInterval,
                  weak_from_this(), &CredentialSync::CheckUsers);
}

void CredentialSync::CatchUp() {
  Routing& routing = calls_.routing();
  const std::shared_ptr<ShardGroup> replica = routing.router.FindReplica(kFirstDataGroup).group;
  if (replica == nullptr || replica->Leader() == kNoNode) {
    // Stale reads are served without a quorum. Give the node time to find one first.
    const bool has_waited =
        calls_.Now() - routing.env.started_at >= routing.env.options.leaderless_wait;
    if (routing.env.options.reads_are_stale && has_waited && replica != nullptr &&
        HasLocalCredentials(routing, *replica)) {
      routing.clients.users.MarkLoaded();
    }
    return RunLater(&CredentialSync::CatchUp);
  }
  routing.router.CatchUp(kFirstDataGroup, [weak = weak_from_this()](const Status& status) {
    const auto self = weak.lock();
    if (self == nullptr) return;
    status ? self->AskForPause() : self->RunLater(&CredentialSync::CatchUp);
  });
}

// Every answer tells of a CLIENT PAUSE that this node has missed.
void CredentialSync::AskForPause() {
  Routing& routing = calls_.routing();
  const NodeId leader = routing.leaders.LeaderOf(kFirstDataGroup);
  if (routing.env.Cluster()->feature_level < kFeatureLevelKeptReplies || leader == kNoNode) {
    return OnCaughtUp();
  }
  routing.Ask(leader, {}, [weak = weak_from_this()](const std::optional<NodeAnswer>& /*answer*/) {
    if (const auto self = weak.lock()) self->OnCaughtUp();
  });
}

void CredentialSync::OnCaughtUp() {
  Routing& routing = calls_.routing();
  const ServiceOptions& options = routing.env.options;
  // A recovery password is for this node alone.
  if (options.password.empty() || options.default_user_recovery)
    return routing.clients.users.MarkLoaded();

  const std::shared_ptr<const ClusterState> state = routing.env.Cluster();
  const std::shared_ptr<const UserRules> rules = routing.clients.users.default_user()->rules();
  const bool is_in_use = !rules->needs_no_password() && rules->Accepts(options.password);
  const bool has_row = routing.clients.users.DefaultHasRow();
  // Until the level rises, a node uses the row that a command has written.
  if (has_row && state->feature_level < kFeatureLevelKeptReplies) {
    if (!is_in_use && !routing.clients.users.IsLoaded()) {
      routing.env.LogOfShard(LogLevel::kWarn, kFirstDataGroup,
                             "password_file does not match the cluster's user default, and can "
                             "change it only from feature level 5");
    }
    routing.clients.users.MarkLoaded();
    return RunLater(&CredentialSync::OnCaughtUp);
  }
  if (!routing.clients.users.IsFileReported(state->cluster_id, options.node,
                                            options.password_edited_at)) {
    has_new_password_ = !is_in_use;
    return calls_.lane().Push([weak = weak_from_this()] {
      if (const auto self = weak.lock()) self->ReportFile();
    });
  }
  if (std::exchange(has_new_password_, false)) {
    routing.env.Audit({.via = "file",
                       .action = "reload",
                       .object = "password_file",
                       .outcome = is_in_use ? AuditOutcome::kOk : AuditOutcome::kFailed});
  }
  if (!is_in_use) {
    routing.env.LogOfShard(
        LogLevel::kWarn, kFirstDataGroup,
        "password_file is ignored: it does not match the cluster's user default. "
        "To change the password, run ACL SETUSER default resetpass >PASSWORD");
  }
  routing.clients.users.MarkLoaded();
}

void CredentialSync::ReportFile() {
  const Routing& routing = calls_.routing();
  const std::shared_ptr<const ClusterState> state = routing.env.Cluster();
  const NodeId node = routing.env.options.node;
  const bool is_founder =
      std::ranges::count(state->FindShard(kFirstDataGroup)->Founders(), node) > 0;
  const std::string node_text = std::to_string(node.value());
  const std::string rules = routing.clients.users.configured_default().Encode();
  const std::string edited_at = std::to_string(routing.env.options.password_edited_at.value);
  std::vector<std::string_view> report{kReportPasswordFile, state->cluster_id, node_text, rules,
                                       is_founder ? "founder" : "joined"};
  if (state->feature_level >= kFeatureLevelKeptReplies) report.push_back(edited_at);
  // As upkeep, so that a nearly full disk does not lock clients out.
  calls_.Send(kFirstDataGroup, *DataCommandTable().Find(kReportPasswordFile),
              {.encoded = EncodeClientCommand(0, report), .kind = ForwardKind::kUpkeep}, nullptr,
              [weak = weak_from_this()](const Stage::Answer& answer) {
                const auto self = weak.lock();
                if (self == nullptr) return;
                answer.reply.IsError() ? self->RunLater(&CredentialSync::CatchUp) : self->CatchUp();
              });
}

void CredentialSync::CheckUsers() {
  if (is_asking_ || calls_.is_stopping()) return;
  const auto replica = calls_.routing().router.FindReplica(kFirstDataGroup).group;
  if (replica == nullptr || !(has_outdated_users_ || replica->ShouldBeBypassed())) return;
  is_asking_ = true;
  calls_.Request(kFirstDataGroup, ForwardKind::kReads, std::array{kReadUserDigests})
      .Then([self = shared_from_this()](const CallResult<Reply>& reply) {
        self->is_asking_ = false;
        if (!reply) return;
        Users& users = self->calls_.routing().clients.users;
        self->has_outdated_users_ = users.MarkOutdated(ToUserDigests(*reply));
      });
}

void CredentialSync::RunLater(void (CredentialSync::*step)()) {
  if (calls_.is_stopping()) return;
  calls_.lane().PushAt(calls_.Now() + kCredentialRetryInterval, [weak = weak_from_this(), step] {
    if (const auto self = weak.lock()) (*self.*step)();
  });
}

}  // namespace seshat
