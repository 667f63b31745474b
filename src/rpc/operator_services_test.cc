// Health and the services for operators on a real gRPC server, over a node that answers what the
// test says.
#include "operator_services.h"

#include <gmock/gmock.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/grpcpp.h>
#include <gtest/gtest.h>

#include <future>
#include <map>
#include <vector>

#include "seshat/rpc/operator_client.h"
#include "seshat/rpc/rpc_server.h"

namespace seshat {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;

struct FakeNode final : HealthSource, NodeControl, Clock, SnapshotStore {
  HealthAnswer GetLiveness() const override { return {}; }
  HealthAnswer GetReadiness() const override { return readiness; }
  HealthAnswer GetHealth() const override { return {}; }
  v1::StatusReport GetStatus() const override { return status; }

  TransferAnswer Transfer(GroupId group, NodeId to) override {
    asked.push_back("transfer " + std::to_string(group.value()) + " " + std::to_string(to.value()));
    return {outcome, NodeId(1), NodeId(2), "h:2", problem};
  }
  SnapshotAnswer TakeSnapshot() override {
    asked.emplace_back("snapshot");
    return {outcome, NodeId(1), "snapshot-1", 4096, 17, /*is_behind=*/true, problem};
  }
  MemberAnswer AddMember(NodeId node, const std::string& internal_address) override {
    asked.push_back("add " + std::to_string(node.value()) + " " + internal_address);
    return {outcome, problem};
  }
  MemberAnswer ReplaceMember(NodeId node, NodeId by) override {
    asked.push_back("replace " + std::to_string(node.value()) + " " + std::to_string(by.value()));
    return {outcome, problem};
  }
  MemberAnswer CancelMove(GroupId) override { return {}; }
  MemberAnswer CorrectClock() override { return {}; }
  MemberAnswer ChangeSetting(const std::string&, const std::optional<std::string>&) override {
    return {};
  }
  MemberAnswer ChangeShard(const ShardRequest&) override { return {outcome, problem}; }
  MemberAnswer RemoveMember(NodeId node) override {
    asked.push_back("remove " + std::to_string(node.value()));
    return {outcome, problem};
  }

  Result<std::shared_ptr<Snapshot>> Take(UnixMillis) override { std::abort(); }
  Result<std::shared_ptr<const Snapshot>> Keep(std::shared_ptr<Snapshot>, LogIndex,
                                               std::vector<GroupSnapshot>) override {
    std::abort();
  }
  std::vector<std::shared_ptr<const Snapshot>> Kept() const override { return kept; }
  Result<std::unique_ptr<IncomingState>> BeginIncoming(GroupId) override { std::abort(); }

  MonotonicTime Now() const override { return {}; }
  UnixMillis WallNow() const override {
    return {std::chrono::duration_cast<std::chrono::milliseconds>(
                std::chrono::system_clock::now().time_since_epoch())
                .count()};
  }

  HealthAnswer readiness;
  v1::StatusReport status;
  ControlOutcome outcome = ControlOutcome::kDone;
  std::string problem;
  std::vector<std::string> asked;
  std::vector<std::shared_ptr<const Snapshot>> kept;
};

class OperatorServicesTest : public ::testing::Test {
 protected:
  // Gives the address.
  std::string Serve(const std::string& secret = "", const std::string& address = "127.0.0.1:0") {
    secret_ = secret;
    const OperatorPorts ports{node_,       node_,
                              node_,       secret_,
                              node_,       testing::TempDir(),
                              nullptr,     nullptr,
                              nullptr,     [] { return false; },
                              "127.0.0.1", port_};
    cluster_ = MakeClusterService(ports);
    snapshots_ = std::make_unique<SnapshotsService>(ports);
    int port = 0;
    grpc::ServerBuilder builder;
    builder.AddListeningPort(address, grpc::InsecureServerCredentials(), &port);
    builder.RegisterService(cluster_.get());
    builder.RegisterService(snapshots_.get());
    server_ = builder.BuildAndStart();
    port_ = static_cast<std::uint16_t>(port);
    return address.starts_with("unix:") ? address : "127.0.0.1:" + std::to_string(port);
  }

  FakeNode node_;
  std::string secret_;
  std::atomic<std::uint16_t> port_ = 0;
  std::unique_ptr<grpc::Service> cluster_;
  std::unique_ptr<SnapshotsService> snapshots_;
  std::unique_ptr<grpc::Server> server_;
};

v1::RemoveMemberRequest Removal(std::uint64_t node) {
  v1::RemoveMemberRequest request;
  request.set_node_id(node);
  return request;
}

TEST_F(OperatorServicesTest, TheNodeIsAskedAndItsAnswersComeBack) {
  const OperatorClient client(Serve(), "");
  node_.status.set_node_id(7);
  node_.status.add_nodes()->set_node_id(8);
  node_.status.add_removed_nodes(9);
  v1::AddMemberRequest add;
  add.set_node_id(4);
  add.set_internal_address("h:7");
  v1::ReplaceMemberRequest replace;
  replace.set_node_id(3);
  replace.set_by(4);
  v1::TransferLeadershipRequest transfer;
  transfer.set_group("data");
  transfer.set_to(2);
  v1::TransferLeadershipResponse transferred;
  v1::TakeSnapshotResponse taken;

  EXPECT_EQ(client.GetStatus()->node_id(), 7);
  const Result<v1::ListMembersResponse> members = client.ListMembers();
  EXPECT_EQ(client.Change(add)->outcome, ControlOutcome::kDone);
  EXPECT_EQ(client.Change(replace)->outcome, ControlOutcome::kDone);
  EXPECT_EQ(client.Change(Removal(4))->outcome, ControlOutcome::kDone);
  EXPECT_EQ(client.Change(transfer, &transferred)->outcome, ControlOutcome::kDone);
  EXPECT_EQ(client.TakeSnapshot(taken)->outcome, ControlOutcome::kDone);

  EXPECT_EQ(members->nodes(0).node_id(), 8);
  EXPECT_EQ(members->removed_nodes(0), 9);
  EXPECT_THAT(node_.asked,
              ElementsAre("add 4 h:7", "replace 3 4", "remove 4", "transfer 1 2", "snapshot"));
  EXPECT_EQ(transferred.leader(), 2);
  EXPECT_EQ(taken.name(), "snapshot-1");
  EXPECT_TRUE(taken.is_behind());
  EXPECT_EQ(taken.size_bytes(), 4096);
}

TEST_F(OperatorServicesTest, EachOutcomeIsUnderstoodOnTheOtherSide) {
  const OperatorClient client(Serve(), "");
  node_.problem = "because";
  v1::TransferLeadershipRequest request;
  request.set_group("data");
  v1::TransferLeadershipResponse response;
  for (const ControlOutcome outcome :
       {ControlOutcome::kNotLeader, ControlOutcome::kTryAgain, ControlOutcome::kRefused,
        ControlOutcome::kFailed, ControlOutcome::kUnknown}) {
    node_.outcome = outcome;

    const Result<OperatorAnswer> answer = client.Change(request, &response);

    ASSERT_TRUE(answer) << answer.error().message();
    EXPECT_EQ(answer->outcome, outcome);
    EXPECT_EQ(answer->problem, "because");
    EXPECT_EQ(answer->leader_address, outcome == ControlOutcome::kNotLeader ? "h:2" : "");
  }
}

// What programs see that have no client of ours.
TEST_F(OperatorServicesTest, CodesAndMetadataTellWhatHasCertainlyNotBeenDone) {
  const auto stub =
      v1::Cluster::NewStub(grpc::CreateChannel(Serve(), grpc::InsecureChannelCredentials()));
  const auto outcome_of = [&](ControlOutcome outcome, std::uint64_t node = 4) {
    node_.outcome = outcome;
    grpc::ClientContext context;
    v1::RemoveMemberResponse response;
    const grpc::Status status = stub->RemoveMember(&context, Removal(node), &response);
    const auto& trailer = context.GetServerTrailingMetadata();
    const auto found = trailer.find("seshat-outcome");
    return std::pair(status.error_code(),
                     found == trailer.end()
                         ? std::string()
                         : std::string(found->second.data(), found->second.size()));
  };

  EXPECT_EQ(outcome_of(ControlOutcome::kDone), std::pair(grpc::StatusCode::OK, std::string()));
  EXPECT_EQ(outcome_of(ControlOutcome::kRefused),
            std::pair(grpc::StatusCode::FAILED_PRECONDITION, std::string("not-applied")));
  EXPECT_EQ(outcome_of(ControlOutcome::kTryAgain),
            std::pair(grpc::StatusCode::UNAVAILABLE, std::string("not-applied")));
  EXPECT_EQ(outcome_of(ControlOutcome::kFailed),
            std::pair(grpc::StatusCode::ABORTED, std::string("not-applied")));
  EXPECT_EQ(outcome_of(ControlOutcome::kUnknown),
            std::pair(grpc::StatusCode::UNKNOWN, std::string()));
  EXPECT_EQ(outcome_of(ControlOutcome::kDone, 0),
            std::pair(grpc::StatusCode::INVALID_ARGUMENT, std::string("not-applied")));
}

TEST_F(OperatorServicesTest, WithASecretWhoDoesNotProveItIsRefused) {
  const std::string secret(32, 's');
  const std::string address = Serve(secret);

  EXPECT_EQ(OperatorClient(address, secret).Change(Removal(4))->outcome, ControlOutcome::kDone);
  node_.asked.clear();
  for (const std::string& other : {std::string(), std::string(32, 't')}) {
    const OperatorClient stranger(address, other);
    v1::TakeSnapshotResponse taken;
    v1::TransferLeadershipResponse transferred;
    for (const Error& refusal :
         {stranger.Change(Removal(4)).error(), stranger.Change(v1::AddMemberRequest()).error(),
          stranger.Change(v1::ReplaceMemberRequest()).error(), stranger.GetStatus().error(),
          stranger.ListMembers().error(), stranger.TakeSnapshot(taken).error(),
          stranger.Change(v1::TransferLeadershipRequest(), &transferred).error()}) {
      EXPECT_EQ(refusal.code(), ErrorCode::kPermissionDenied);
      EXPECT_THAT(refusal.message(), AllOf(HasSubstr(address), HasSubstr("--cluster-secret-file")));
    }
  }
  EXPECT_THAT(node_.asked, IsEmpty());
}

// The callers on a local socket have no loopback address, like those on other machines.
TEST_F(OperatorServicesTest, WithoutASecretOnlyThisMachineIsServed) {
  const OperatorClient remote(Serve("", "unix:" + testing::TempDir() + "/operators.sock"), "");

  const Result<OperatorAnswer> answer = remote.Change(Removal(4));

  ASSERT_FALSE(answer);
  EXPECT_EQ(answer.error().code(), ErrorCode::kPermissionDenied);
  EXPECT_THAT(answer.error().message(), HasSubstr("on its own machine only"));
  EXPECT_THAT(node_.asked, IsEmpty());
}

struct NoClients final : RequestHandlerFactory {
  std::unique_ptr<RequestHandler> Accept(const PeerAddress&, ReplySink&, Executor&,
                                         std::string&) override {
    std::abort();
  }
  void CountTraffic(std::size_t, std::size_t) override {}
};

// Runs what is posted when the test says so; it is always time for a timer.
struct ManualExecutor final : Executor {
  void Post(UniqueFunction<void()> task) override { next = std::move(task); }
  void PostAt(MonotonicTime, UniqueFunction<void()> task) override { next = std::move(task); }
  void RunNext() { std::exchange(next, {})(); }

  UniqueFunction<void()> next;
};

// The bytes of grpc.health.v1.HealthCheckResponse.
std::string HealthOf(const std::string& address, const std::string& service) {
  std::string request = service.empty() ? "" : "\x0a" + std::string(1, char(service.size()));
  const grpc::Slice slice(request += service);
  const grpc::ByteBuffer request_bytes(&slice, 1);
  grpc::GenericStub stub(grpc::CreateChannel(address, grpc::InsecureChannelCredentials()));
  grpc::ClientContext context;
  grpc::ByteBuffer response;
  std::promise<grpc::Status> done;
  stub.UnaryCall(&context, "/grpc.health.v1.Health/Check", {}, &request_bytes, &response,
                 [&done](grpc::Status status) { done.set_value(std::move(status)); });
  if (const grpc::Status status = done.get_future().get(); !status.ok()) {
    return status.error_message();
  }
  grpc::Slice bytes;
  return response.DumpToSingleSlice(&bytes).ok() ? std::string(bytes.begin(), bytes.end()) : "?";
}

TEST(RpcServerTest, AStopDoesNotWaitForAHealthWatcher) {
  FakeNode node;
  NoClients clients;
  ManualExecutor executor;
  const RpcServerPorts ports{clients, executor, node, node, node, node};
  const auto server = RpcServer::Start({.address = "127.0.0.1:0"}, ports).value();
  grpc::GenericStub stub(grpc::CreateChannel("127.0.0.1:" + std::to_string(server->port()),
                                             grpc::InsecureChannelCredentials()));
  grpc::ClientContext context;
  grpc::CompletionQueue queue;
  const auto succeeds = [&queue] {
    void* tag = nullptr;
    bool is_ok = false;
    return queue.Next(&tag, &is_ok) && is_ok;
  };
  const auto watch = stub.PrepareCall(&context, "/grpc.health.v1.Health/Watch", &queue);
  watch->StartCall(&queue);
  ASSERT_TRUE(succeeds());
  const grpc::Slice empty;
  watch->WriteLast(grpc::ByteBuffer(&empty, 1), {}, &queue);
  ASSERT_TRUE(succeeds());
  grpc::ByteBuffer health;
  watch->Read(&health, &queue);
  ASSERT_TRUE(succeeds());

  server->Stop(std::chrono::hours(1));

  do {
    watch->Read(&health, &queue);
  } while (succeeds());
  grpc::Status status;
  watch->Finish(&status, &queue);
  succeeds();
  EXPECT_EQ(status.error_code(), grpc::StatusCode::UNAVAILABLE);
}

TEST(RpcServerTest, HealthFollowsReadinessFromTheFirstMomentOn) {
  const std::string serving = "\x08\x01";
  const std::string not_serving = "\x08\x02";
  FakeNode node;
  NoClients clients;
  ManualExecutor executor;
  const auto server = RpcServer::Start({.address = "127.0.0.1:0"}, {.node = clients,
                                                                    .executor = executor,
                                                                    .clock = node,
                                                                    .health = node,
                                                                    .control = node,
                                                                    .snapshots = node});
  ASSERT_TRUE(server) << server.error().message();
  const std::string address = "127.0.0.1:" + std::to_string((*server)->port());

  for (const std::string service : {"", "seshat.v1.KeyValue"}) {
    EXPECT_EQ(HealthOf(address, service), not_serving) << "before anybody has looked";
    node.readiness = {};
    executor.RunNext();
    EXPECT_EQ(HealthOf(address, service), serving);
    node.readiness.reasons = {"100 entries behind"};
    executor.RunNext();
    EXPECT_EQ(HealthOf(address, service), not_serving);
  }
}

TEST(OperatorClientTest, NobodyThereIsUnavailableAndNamesTheAddress) {
  const Result<v1::StatusReport> status = OperatorClient("127.0.0.1:1", "").GetStatus();

  ASSERT_FALSE(status);
  EXPECT_EQ(status.error().code(), ErrorCode::kUnavailable);
  EXPECT_THAT(status.error().message(), HasSubstr("127.0.0.1:1: "));
}

}  // namespace
}  // namespace seshat
