#include "test_node.h"

#include <chrono>

#include "seshat/base/check.h"
#include "seshat/cluster/cluster_records.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/cluster/settings_changes.h"

namespace seshat {

std::string EncodedCommand(const std::vector<std::string>& arguments, int database) {
  const std::vector<std::string_view> views(arguments.begin(), arguments.end());
  return EncodeClientCommand(database, views);
}

TestGroup::TestGroup(TestLoop& loop, MemoryStateStore& store, GroupId id) : loop_(loop) {
  store.AddGroup(id);
  // The shard is at the highest level from the start, and stays there.
  AppliedState applied = ReadAppliedState(store, id).value();
  applied.feature_level = kFeatureLevelMax;
  applied.command_bytes_max = kCommandBytesFloor;
  StateBatch batch;
  batch.ops.push_back({std::string(kAppliedRowKey), EncodeAppliedState(applied)});
  store.Write(id, std::move(batch));
  auto opened = DataStateMachine::Open(store, {.group = id, .limits = {}});
  SESHAT_CHECK(opened.has_value());
  machine = *std::move(opened);
}

GroupStatus TestGroup::GetStatus() const {
  GroupStatus status;
  status.core.role = IsLeader() ? Role::kLeader : Role::kFollower;
  status.core.leader = leader;
  status.core.term = term;
  status.applied_index = AppliedIndex();
  if (IsLeader()) status.core.followers = followers;
  return status;
}

void TestGroup::Propose(std::vector<Proposal> batch) {
  ++batches;
  for (Proposal& proposal : batch) proposals.push_back(std::move(proposal));
  if (refusals > 0) {
    --refusals;
    FailAll(/*outcome_known=*/true, leader);
  } else if (applies_at_once) {
    ApplyAll();
  }
}

void TestGroup::RequestRead(UniqueFunction<void(Result<ReadPermit>)> done) {
  reads.push_back(std::move(done));
  if (grants_at_once) GrantReads();
}

bool TestGroup::TryLeaseRead(ReadPermit& permit) const {
  if (!has_lease || !IsLeader()) return false;
  permit = Permit();
  return true;
}

void TestGroup::WhenAppliedPast(LogIndex index, UniqueFunction<void()> done) {
  if (AppliedIndex() > index) return done();
  applied_waiters_.emplace_back(index, std::move(done));
}

void TestGroup::ApplyAll() {
  if (proposals.empty()) return;
  std::vector<std::string> commands;
  std::vector<std::unique_ptr<ProposalWaiter>> waiters;
  for (Proposal& proposal : std::exchange(proposals, {})) {
    commands.push_back(std::move(proposal.command));
    waiters.push_back(std::move(proposal.waiter));
  }
  Apply(std::move(commands), std::move(waiters));
}

void TestGroup::FailAll(bool outcome_known, NodeId new_leader) {
  leader = new_leader;
  for (Proposal& proposal : std::exchange(proposals, {})) {
    if (outcome_known) {
      proposal.waiter->OnNotApplied(Error(ErrorCode::kUnavailable, "not the leader"), new_leader);
    } else {
      proposal.waiter->OnOutcomeUnknown(Error(ErrorCode::kOutcomeUnknown, "leadership was lost"));
    }
  }
}

void TestGroup::ApplyFromElsewhere(std::string command) {
  std::vector<std::string> commands;
  commands.push_back(std::move(command));
  Apply(std::move(commands), {});
}

void TestGroup::Apply(std::vector<std::string> commands,
                      std::vector<std::unique_ptr<ProposalWaiter>> waiters) {
  CommittedEntry entry;
  entry.term = term;
  entry.index = AppliedIndex().Next();
  entry.stamp = CurrentStamp();
  entry.commands.assign(commands.begin(), commands.end());
  entry.waiters = std::move(waiters);
  std::vector<CommittedEntry> entries;
  entries.push_back(std::move(entry));
  SESHAT_CHECK(machine->Apply(std::move(entries)).has_value());
  auto waiting = std::exchange(applied_waiters_, {});
  for (auto& [index, done] : waiting) WhenAppliedPast(index, std::move(done));
}

void TestGroup::DropWaiting() {
  proposals.clear();
  reads.clear();
  replications.clear();
  transfers.clear();
  applied_waiters_.clear();
}

void TestGroup::GrantReads() {
  for (auto& done : std::exchange(reads, {})) done(Permit());
}

void TestGroup::RefuseReads(const Error& why) {
  for (auto& done : std::exchange(reads, {})) done(std::unexpected(why));
}

TestNode::TestNode(ServiceOptions options, bool has_replica) {
  if (options.node == kNoNode) options.node = NodeId(1);
  options.seshat_version = "9.8.7";
  options.run_id = std::string(40, 'a');
  group = std::make_shared<TestGroup>(loop, store);
  std::vector<ClusterMember> members;
  for (std::uint64_t id = 1; id <= 3; ++id) {
    members.push_back({.id = NodeId(id),
                       .store_id = std::string(16, 's'),
                       .client_address = "10.0.0." + std::to_string(id) + ":6379",
                       .internal_address = "10.0.0." + std::to_string(id) + ":7379",
                       .admin_address = "10.0.0." + std::to_string(id) + ":9090",
                       .feature_level_max = kFeatureLevelMax});
  }
  cluster.Publish(InitialClusterState(std::string(16, '\x5e'), std::move(members), {}));
  transport.answers_at_once = [](const std::string& request) {
    const PeerRequest decoded = DecodePeerRequest(request).value_or(PeerRequest());
    const auto* const question = std::get_if<NodeQuestion>(&decoded);
    return question != nullptr && (question->subscribers || !question->settings.empty());
  };
  ServicePorts ports;
  ports.clock = &loop;
  ports.store = &store;
  ports.transport = &transport;
  ports.metrics = &metrics;
  ports.memory = memory;
  ports.tracer = &tracer;
  ports.auditor = &auditor;
  ports.groups = &groups;
  ports.cluster = &cluster;
  ports.fatal = &fatal;
  ports.read_pool = {&read_pool};
  ports.background = &loop;
  ports.scripts = &loop;
  ports.log_of_clients = [this](LogLevel, std::string_view text) {
    log_of_clients.emplace_back(text);
  };
  ports.set_log_level = [this](LogLevel level) { log_levels.push_back(level); };
  ports.write_refusal = [this] { return write_refusal; };
  ports.propose_settings = [this](const std::string& command,
                                  UniqueFunction<void(Result<Reply>)> done) {
    if (settings_failure) return done(std::unexpected(*settings_failure));
    ClusterState state = *cluster.Get();
    const Reply reply =
        ApplySettingsChange(std::get<SettingsChange>(*DecodeSystemCommand(command)), state);
    cluster.Publish(std::move(state));
    done(reply);
  };
  service_ = std::make_unique<Service>(options, ports);
  if (has_replica) AddReplica();
  if (!options.password.empty()) loop.Run();  // stores it in the cluster
}

void TestNode::AddReplica() {
  service_->AddDataGroup(kFirstDataGroup, group, group->machine->info());
}

TestNode::~TestNode() {
  // What still waits holds the group that it waits in, and is told so before the lanes are cleared.
  group->DropWaiting();
}

TestClient::TestClient(TestNode& node, const PeerAddress& peer) : node_(node) {
  handler = node.service().Accept(peer, *this, node.loop, refusal);
}

void TestNode::FailCalls() {
  for (loop.Run(); !transport.calls.empty(); loop.Run()) {
    transport.TakeCall().done(MakeError(ErrorCode::kUnavailable, "the node is down"));
  }
}

std::string TestClient::RunAlone(Command command) {
  const std::string at_once = Run(std::move(command));
  node_.FailCalls();
  return at_once + Received();
}

std::string TestClient::Pipeline(const std::vector<Command>& commands) {
  std::vector<std::vector<std::string_view>> views;
  for (const Command& command : commands) views.emplace_back(command.begin(), command.end());
  std::vector<Arguments> requests(views.begin(), views.end());
  handler->OnRequests(requests);
  // What a command leaves behind in the service must not be the read buffer's.
  for (auto& view : views) view.assign(view.size(), "overwritten");
  node_.loop.Run();
  return Received();
}

}  // namespace seshat
