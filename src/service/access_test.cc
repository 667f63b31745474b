// Who gets in and what stays secret: logins, the cluster's password, idempotency ids, redaction.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/apply/cluster_password.h"
#include "seshat/apply/data_command_table.h"
#include "test_node.h"

namespace seshat {
namespace {

using testing::AllOf;
using testing::EndsWith;
using testing::HasSubstr;
using testing::Not;
using testing::StartsWith;

class AccessTest : public testing::Test {
 protected:
  static bool Accepts(TestNode& node, const std::string& password) {
    return TestClient(node).Run({"AUTH", password}) == "+OK\r\n";
  }
  static std::string BeginId(TestClient& client) {
    return std::to_string(std::stoull(client.Run({"CLIENT", "IDEMPOTENCY", "BEGIN"}).substr(1)));
  }
  static std::string Increment(TestClient& client, const std::string& id) {
    return client.Pipeline({{"CLIENT", "IDEMPOTENCY", id, "1"}, {"INCR", "n"}});
  }

  void Apply(const std::vector<std::string>& command) {
    node_.group->ApplyFromElsewhere(EncodedCommand(command));
    node_.loop.Run();
  }
  void ReportFile(const std::string& node, const std::string& password,
                  const std::string& role = "founder", const std::string& cluster = "cluster") {
    Apply({std::string(kReportPasswordFile), cluster, node,
           UserRules::OfDefault(AllCommandNames(), password).Encode(), role});
  }
  void SetUser(const std::string& name, const std::string& password) {
    Apply({"seshat.setuser", name, UserRules::OfDefault(AllCommandNames(), password).Encode()});
  }
  void FallBehind() {
    node_.group->leader = NodeId(2);
    node_.group->grants_at_once = false;
  }
  void CatchUp() {
    node_.group->GrantReads();
    node_.loop.Run();
  }

  TestNode node_;
  TestClient client_{node_};
};

TEST_F(AccessTest, ALaggingNodeRefusesARevokedPassword) {
  FallBehind();
  for (const TestClient::Command& login : std::vector<TestClient::Command>{
           {"AUTH", "bob", "old"}, {"HELLO", "2", "AUTH", "bob", "old"}}) {
    SetUser("bob", "old");
    EXPECT_EQ(client_.Run(login), "");
    SetUser("bob", "new");
    CatchUp();
    EXPECT_THAT(client_.Received(), StartsWith("-WRONGPASS"));
  }
}

TEST_F(AccessTest, WithoutALeaderNoPasswordIsAccepted) {
  SetUser("bob", "secret");
  node_.group->leader = kNoNode;

  client_.Pipeline({{"AUTH", "bob", "secret"}, {"MULTI"}, {"AUTH", "bob", "secret"}, {"EXEC"}});
  for (int second = 0; second < 12; ++second) node_.loop.Advance(std::chrono::seconds(1));

  EXPECT_THAT(client_.Received(), AllOf(StartsWith("-CLUSTERDOWN cannot check the password"),
                                        HasSubstr("QUEUED\r\n-CLUSTERDOWN cannot check")));
  EXPECT_EQ(client_.Run({"ACL", "WHOAMI"}), "$7\r\ndefault\r\n");
}

TEST_F(AccessTest, StaleReadModeChecksPasswordsWithoutALeader) {
  ServiceOptions options;
  options.password = "secret";
  options.reads_are_stale = true;
  TestNode node(options);
  node.group->leader = kNoNode;

  EXPECT_TRUE(Accepts(node, "secret"));
  EXPECT_FALSE(Accepts(node, "wrong"));
}

TEST_F(AccessTest, ANewConnectionNeedsAPasswordThatWasJustSet) {
  FallBehind();
  TestClient late(node_);
  EXPECT_EQ(late.Run({"PING"}), "");

  SetUser("default", "secret");
  CatchUp();

  EXPECT_THAT(late.Received(), StartsWith("-NOAUTH"));
  EXPECT_EQ(client_.Run({"PING"}), "+PONG\r\n") << "it connected before";
}

TEST_F(AccessTest, AProvisionalConnectionIsClosedWhenThePasswordArrives) {
  node_.group->leader = kNoNode;
  TestClient late(node_);
  EXPECT_THAT(late.Run({"SUBSCRIBE", "news"}), EndsWith(":1\r\n"));

  SetUser("default", "secret");

  EXPECT_TRUE(late.closed);
  EXPECT_FALSE(client_.closed);
}

TEST_F(AccessTest, ANodeServesNobodyUntilItHasTheUsers) {
  TestNode node({}, /*has_replica=*/false);
  TestClient early(node);
  EXPECT_EQ(early.Run({"SET", "k", "v"}), "");
  EXPECT_THAT(TestClient(node, {"10.1.1.1:5000", "10.0.0.1:6379", false}).refusal,
              StartsWith("CLUSTERDOWN"));

  node.group->ApplyFromElsewhere(EncodedCommand(
      {"seshat.setuser", "default", UserRules::OfDefault(AllCommandNames(), "secret").Encode()}));
  node.AddReplica();
  node.loop.Advance(std::chrono::seconds(1));

  EXPECT_THAT(early.Received(), StartsWith("-NOAUTH"));
}

// Sends commands that a starting node refuses, and then a SET once the node is ready.
std::string SetAfterRefusalOf(const std::vector<TestClient::Command>& commands) {
  ServiceOptions options;
  options.leaderless_wait = Duration::zero();
  TestNode node(options, /*has_replica=*/false);
  TestClient early(node);
  for (const TestClient::Command& command : commands) {
    EXPECT_THAT(early.Run(command), StartsWith("-CLUSTERDOWN"));
  }
  node.AddReplica();
  node.loop.Advance(std::chrono::seconds(1));
  const std::string reply = early.Run({"SET", "k", "v"});
  EXPECT_EQ(early.closed, reply != "+OK\r\n");
  return reply;
}

TEST_F(AccessTest, ACommandDoesNotRunWithoutARefusedOneThatItReliesOn) {
  const std::string refusal =
      "-CLUSTERDOWN it relies on a refused command, so reconnect; not applied\r\n";
  EXPECT_EQ(SetAfterRefusalOf({{"MULTI"}, {"INCR", "n"}}), refusal);
  EXPECT_EQ(SetAfterRefusalOf({{"WATCH", "k"}}), refusal);
  EXPECT_EQ(SetAfterRefusalOf({{"CLIENT", "IDEMPOTENCY", "1", "1"}}), refusal);
  EXPECT_EQ(SetAfterRefusalOf({{"SELECT", "1"}, {"MULTI"}, {"EXEC"}}), refusal);
}

TEST_F(AccessTest, AConnectionStaysUsableAfterAWholeTransactionWasRefused) {
  EXPECT_EQ(SetAfterRefusalOf({{"GET", "k"}, {"CLIENT", "IDEMPOTENCY", "BEGIN"}}), "+OK\r\n");
  EXPECT_EQ(SetAfterRefusalOf({{"WATCH", "k"}, {"MULTI"}, {"INCR", "n"}, {"EXEC"}}), "+OK\r\n");
  EXPECT_EQ(SetAfterRefusalOf({{"CLIENT", "IDEMPOTENCY", "1", "1"}, {"INCR", "n"}}), "+OK\r\n");
}

TEST_F(AccessTest, OnlyAnEditedFileOrARestoreChangesTheClusterPassword) {
  ReportFile("2", "first");
  ReportFile("3", "first");
  EXPECT_TRUE(client_.closed) << "it had no password";
  EXPECT_TRUE(Accepts(node_, "first"));

  ReportFile("2", "second");
  ReportFile("3", "first");
  ReportFile("4", "first", "joined");
  ReportFile("5", "first");
  EXPECT_FALSE(Accepts(node_, "first"));
  EXPECT_TRUE(Accepts(node_, "second"));

  ReportFile("7", "third", "founder", "restored");
  ReportFile("2", "first", "joined", "restored again");
  EXPECT_TRUE(Accepts(node_, "third"));
}

TEST_F(AccessTest, AclCommandsKeepTheClusterPasswordAndThenOverrideIt) {
  ReportFile("2", "secret");
  TestClient admin(node_);
  admin.Run({"AUTH", "secret"});

  EXPECT_EQ(admin.Run({"ACL", "DELUSER", ""}), ":0\r\n");
  EXPECT_EQ(admin.Run({"ACL", "USERS"}), "*1\r\n$7\r\ndefault\r\n");
  EXPECT_THAT(admin.Run({"CONFIG", "GET", "requirepass"}), HasSubstr("(hidden)"));
  EXPECT_EQ(admin.Run({"ACL", "SETUSER", "default", "-debug"}), "+OK\r\n");
  ReportFile("2", "edited");

  EXPECT_TRUE(Accepts(node_, "secret"));
  EXPECT_FALSE(Accepts(node_, "edited"));
}

TEST_F(AccessTest, ADamagedPasswordRowIsAnError) {
  const std::string row = ClusterPassword{"r", "c", {{"1", "f"}}}.Encode();

  EXPECT_EQ(row, "\001r\001c\0011\001f");
  for (const unsigned size : {1U, 2U, 3U, 6U, 7U}) {
    EXPECT_FALSE(ClusterPassword::Decode(row.substr(0, size)).has_value()) << size;
  }
}

TEST_F(AccessTest, AnIdempotencyIdWorksOnlyForItsUser) {
  SetUser("bob", "secret");
  TestClient bob(node_);
  bob.Run({"AUTH", "bob", "secret"});
  const std::string id = BeginId(client_);
  const std::uint64_t session = SessionOfId("default", std::stoull(id)) & ~kClientSession;

  for (const std::string& named : {id, std::to_string(session)}) {
    EXPECT_THAT(Increment(bob, named), HasSubstr("unknown idempotency id; not applied"));
  }
  EXPECT_EQ(Increment(client_, id), "+OK\r\n:1\r\n");
  EXPECT_EQ(Increment(client_, id), "+OK\r\n:1\r\n");
  EXPECT_EQ(std::stoull(id) >> 52, 1U) << "a double represents it exactly";
}

TEST_F(AccessTest, AnIdempotencyIdDependsOnTheNodesKey) {
  ServiceOptions options;
  options.idempotency_key = "another";
  TestNode node(options);
  TestClient other(node);

  EXPECT_NE(BeginId(client_), BeginId(other));
}

TEST_F(AccessTest, AClientCannotNameTheSessionOfANode) {
  client_.Run({"SET", "k", "v"});
  const std::uint64_t session = node_.service().subsystems().env.options.first_session;

  EXPECT_THAT(Increment(client_, std::to_string(session)), HasSubstr("unknown idempotency id"));
  EXPECT_THAT(Increment(client_, std::to_string(session | kClientSession)), StartsWith("-ERR"));
}

TEST_F(AccessTest, ClientsAndScriptsCannotCallInternalCommands) {
  std::vector<std::string> callable;
  for (const CommandSpec* spec : DataCommandTable().commands()) {
    const std::string name(spec->full_name);
    if (!name.starts_with("seshat.")) continue;
    if (!client_.Run({name}).starts_with("-ERR unknown command") ||
        !client_.Run({"EVAL", "return redis.call(ARGV[1])", "0", name}).contains("Unknown Redis")) {
      callable.push_back(name);
    }
  }
  EXPECT_THAT(callable, testing::ElementsAre("seshat.atomic", "seshat.cas", "seshat.expiry",
                                             "seshat.getv", "seshat.raiserevisions", "seshat.range",
                                             "seshat.tojson", "seshat.transact"));
}

TEST_F(AccessTest, ATraceHasNoArgumentThatAnErrorQuotes) {
  client_.Pipeline({{"SET", "k", "v"}, {"AUHT", "sesame"}});

  std::string errors;
  for (const auto& span : node_.tracer.spans) errors += span.error;
  EXPECT_THAT(errors, AllOf(HasSubstr("ERR unknown command"), Not(HasSubstr("sesame"))));
}

TEST_F(AccessTest, KeysWithoutASpecificationNeedAllPermissions) {
  const CommandSpec spec{.full_name = "undocumented", .arity = 2, .keys = {1, 1, 1}};

  const std::vector<UsedKey> used =
      UsedKeysOf(spec, std::vector<std::string_view>{"undocumented", "k"});

  ASSERT_EQ(used.size(), 1U);
  EXPECT_TRUE(used[0].use.reads && used[0].use.changes);
}

}  // namespace
}  // namespace seshat
