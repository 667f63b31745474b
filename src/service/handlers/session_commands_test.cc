// What a client may ask about itself and the node: the words are Redis 7.0.15's.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "test_node.h"

namespace seshat {
namespace {

using testing::HasSubstr;
using testing::MatchesRegex;
using testing::StartsWith;

ServiceOptions WithPassword() {
  ServiceOptions options;
  options.password = "secret";
  return options;
}

constexpr char kNoAuth[] = "-NOAUTH Authentication required.\r\n";
constexpr char kWrongPassword[] =
    "-WRONGPASS invalid username-password pair or user is disabled.\r\n";

TEST(AuthTest, NothingButAuthenticationIsTakenFromAStranger) {
  TestNode node(WithPassword());
  TestClient client(node);

  EXPECT_TRUE(client.handler->NeedsAuthentication());
  EXPECT_LT(client.handler->RequestBytesMax(), 1u << 20);
  EXPECT_EQ(client.Run({"GET", "k"}), kNoAuth);
  EXPECT_EQ(client.Run({"PING"}), kNoAuth);
  EXPECT_EQ(client.Run({"INFO"}), kNoAuth);
  EXPECT_EQ(client.Run({"AUTH", "wrong"}), kWrongPassword);
  EXPECT_EQ(client.Run({"AUTH", "other", "secret"}), kWrongPassword);
  EXPECT_EQ(client.Run({"AUTH", "secret"}), "+OK\r\n");

  EXPECT_FALSE(client.handler->NeedsAuthentication());
  EXPECT_EQ(client.handler->RequestBytesMax(), std::size_t{64} << 20);
  EXPECT_EQ(client.Run({"PING"}), "+PONG\r\n");
}

TEST(AuthTest, AuthenticationWorksInsideAPipeline) {
  TestNode node(WithPassword());
  TestClient client(node);

  EXPECT_EQ(
      client.Pipeline({{"AUTH", "default", "secret"}, {"SET", "k", "v"}, {"RESET"}, {"GET", "k"}}),
      std::string("+OK\r\n+OK\r\n+RESET\r\n") + kNoAuth);
}

TEST(AuthTest, AuthWithoutAPasswordConfiguredSaysSo) {
  TestNode node;
  TestClient client(node);

  EXPECT_THAT(client.Run({"AUTH", "x"}),
              StartsWith("-ERR AUTH <password> called without any password configured"));
  EXPECT_EQ(client.Run({"AUTH", "default", "anything"}), "+OK\r\n");
}

TEST(AcceptTest, ProtectedModeTurnsStrangersAway) {
  TestNode node;
  TestClient stranger(node, {"10.1.1.1:5000", "10.0.0.1:6379", false});

  EXPECT_EQ(stranger.handler, nullptr);
  EXPECT_THAT(stranger.refusal, StartsWith("DENIED Redis is running in protected mode because"));
}

TEST(AcceptTest, APasswordOrNoProtectedModeLetsThemIn) {
  TestNode with_password(WithPassword());
  ServiceOptions open;
  open.protected_mode = false;
  TestNode unprotected(open);
  const PeerAddress stranger{"10.1.1.1:5000", "10.0.0.1:6379", false};

  EXPECT_NE(TestClient(with_password, stranger).handler, nullptr);
  EXPECT_NE(TestClient(unprotected, stranger).handler, nullptr);
}

TEST(AcceptTest, OnlySoManyClients) {
  ServiceOptions options;
  options.clients_max = 1;
  TestNode node(options);
  TestClient first(node);
  TestClient second(node);

  EXPECT_EQ(second.handler, nullptr);
  EXPECT_EQ(second.refusal, "ERR max number of clients reached");
  first.Disconnect();
  EXPECT_NE(TestClient(node).handler, nullptr);
}

TEST(HelloTest, SwitchesTheProtocolAndDescribesTheServer) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Run({"HELLO", "3", "SETNAME", "me"}),
            "%7\r\n$6\r\nserver\r\n$5\r\nredis\r\n$7\r\nversion\r\n$5\r\n7.4.0\r\n"
            "$5\r\nproto\r\n:3\r\n$2\r\nid\r\n:65522\r\n$4\r\nmode\r\n$7\r\ncluster\r\n"
            "$4\r\nrole\r\n$6\r\nmaster\r\n$7\r\nmodules\r\n*0\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "GETNAME"}), "$2\r\nme\r\n");
  EXPECT_EQ(client.Run({"GET", "k"}), "_\r\n");
  EXPECT_EQ(client.Run({"RESET"}), "+RESET\r\n");
  EXPECT_EQ(client.Run({"GET", "k"}), "$-1\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "GETNAME"}), "$-1\r\n");
}

TEST(HelloTest, RefusesWhatRedisRefuses) {
  TestNode node(WithPassword());
  TestClient client(node);

  EXPECT_THAT(client.Run({"HELLO", "3"}), StartsWith("-NOAUTH HELLO must be called with"));
  EXPECT_EQ(client.Run({"HELLO", "4"}), "-NOPROTO unsupported protocol version\r\n");
  EXPECT_EQ(client.Run({"HELLO", "x"}),
            "-ERR Protocol version is not an integer or out of range\r\n");
  EXPECT_EQ(client.Run({"HELLO", "3", "AUTH", "default", "wrong"}), kWrongPassword);
  EXPECT_EQ(client.Run({"HELLO", "3", "NOPE"}), "-ERR Syntax error in HELLO option 'NOPE'\r\n");
  EXPECT_THAT(client.Run({"HELLO", "3", "AUTH", "default", "secret"}), StartsWith("%7\r\n"));
}

TEST(LolwutTest, ShowsADrawingAndTheVersion) {
  TestNode node;
  TestClient client(node);

  EXPECT_THAT(client.Run({"LOLWUT"}), HasSubstr("\n\nSeshat ver. 9.8.7\n"));
  EXPECT_EQ(client.Run({"LOLWUT", "VERSION", "5"}), client.Run({"lolwut"}));
  EXPECT_THAT(client.Run({"LOLWUT", "VERSION", "x"}), StartsWith("-ERR value is not an integer"));
}

TEST(ConnectionCommandsTest, SmallOnesAnswerAsRedisDoes) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Run({"PING", "hi"}), "$2\r\nhi\r\n");
  EXPECT_EQ(client.Run({"PING", "a", "b"}),
            "-ERR wrong number of arguments for 'ping' command\r\n");
  EXPECT_EQ(client.Run({"ECHO", "hi"}), "$2\r\nhi\r\n");
  EXPECT_EQ(client.Run({"SELECT", "0"}), "+OK\r\n");
  EXPECT_EQ(client.Run({"SELECT", "16"}), "-ERR DB index is out of range\r\n");
  EXPECT_EQ(client.Run({"SELECT", "x"}), "-ERR value is not an integer or out of range\r\n");
  EXPECT_EQ(client.Pipeline({{"READONLY"}, {"READWRITE"}, {"ASKING"}}), "+OK\r\n+OK\r\n+OK\r\n");
  EXPECT_EQ(client.Run({"TIME"}), "*2\r\n$10\r\n1700001000\r\n$1\r\n0\r\n");
  EXPECT_EQ(client.Run({"COMMAND", "COUNT"}).front(), ':');
}

TEST(ClientCommandsTest, ListAndInfoHaveRedisesFormat) {
  TestNode node;
  TestClient client(node);
  client.Pipeline({{"CLIENT", "SETNAME", "me"},
                   {"CLIENT", "SETINFO", "LIB-NAME", "lib"},
                   {"CLIENT", "SETINFO", "lib-ver", "1.2"}});

  EXPECT_THAT(
      client.Run({"CLIENT", "INFO"}),
      HasSubstr("id=65522 addr=127.0.0.1:50000 laddr=127.0.0.1:6379 fd=-1 name=me age=0 "
                "idle=0 flags=N db=0 sub=0 psub=0 ssub=0 multi=-1 watch=0 qbuf=26 qbuf-free=0 "
                "argv-mem=26 multi-mem=0 rbs=0 rbp=0 obl=0 oll=0 omem=0 tot-mem=26 "
                "events=r cmd=client|info "
                "user=default redir=-1 resp=2 lib-name=lib lib-ver=1.2\n"));
  EXPECT_THAT(client.Run({"CLIENT", "LIST"}), HasSubstr("cmd=client|list"));
  EXPECT_EQ(client.Run({"CLIENT", "LIST", "TYPE", "pubsub"}), "$0\r\n\r\n");
  EXPECT_EQ(client.RunAlone({"CLIENT", "LIST", "ID", "7"}), "$0\r\n\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "ID"}), ":65522\r\n");
}

TEST(ClientCommandsTest, ListAndInfoCountSubscriptionsAndWatchedKeys) {
  TestNode node;
  TestClient client(node);
  TestClient other(node);
  other.Pipeline({{"WATCH", "a", "b"}, {"SUBSCRIBE", "x", "y"}, {"PSUBSCRIBE", "z*"}});

  EXPECT_THAT(client.Run({"CLIENT", "LIST"}), HasSubstr("sub=2 psub=1 ssub=0 multi=-1 watch=2"));
  EXPECT_THAT(client.Run({"INFO"}), HasSubstr("pubsub_clients:1\r\nwatching_clients:1\r\n"));
  other.Run({"RESET"});
  EXPECT_THAT(client.Run({"INFO"}), HasSubstr("pubsub_clients:0\r\nwatching_clients:0\r\n"));
}

TEST(ClientCommandsTest, KillWithMaxAgeSparesYoungerConnections) {
  TestNode node;
  TestClient older(node);
  node.loop.Advance(std::chrono::seconds(10));
  TestClient younger(node);
  node.loop.Advance(std::chrono::seconds(1));
  TestClient client(node);

  EXPECT_EQ(client.Run({"CLIENT", "KILL", "MAXAGE", "11"}), ":1\r\n");
  EXPECT_TRUE(older.closed);
  EXPECT_FALSE(younger.closed);
}

TEST(ClientCommandsTest, InfoCountsRefusalsByTheirReason) {
  TestNode node(WithPassword());
  TestClient client(node);
  client.Run({"AUTH", "wrong"});
  client.Run({"AUTH", "secret"});

  EXPECT_THAT(client.Run({"INFO", "stats"}),
              HasSubstr("acl_access_denied_auth:1\r\nacl_access_denied_cmd:0\r\n"));
}

TEST(IdempotencyTest, ARetryOfTheSamePairGetsTheFirstReply) {
  TestNode node;
  TestClient client(node);
  const std::string id = client.Run({"CLIENT", "IDEMPOTENCY", "BEGIN"});
  ASSERT_EQ(id.front(), ':');
  const std::string number = id.substr(1, id.size() - 3);
  const auto give = [&](const std::string& sequence) {
    return TestClient::Command{"CLIENT", "IDEMPOTENCY", number, sequence};
  };

  EXPECT_EQ(client.Pipeline({give("1"), {"GET", "n"}, {"INCR", "n"}, {"INCR", "n"}}),
            "+OK\r\n$-1\r\n:1\r\n:2\r\n");
  TestClient other(node);
  EXPECT_EQ(other.Pipeline({give("1"), {"INCR", "n"}}), "+OK\r\n:1\r\n");
  EXPECT_EQ(other.Pipeline({give("2"), {"MULTI"}, {"INCR", "n"}, {"EXEC"}}),
            "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:3\r\n");
  EXPECT_EQ(client.Pipeline({give("2"), {"MULTI"}, {"INCR", "n"}, {"EXEC"}}),
            "+OK\r\n+OK\r\n+QUEUED\r\n*1\r\n:3\r\n");
  const TestClient::Command script = {"EVAL", "return redis.call('INCR', 'n')", "0"};
  EXPECT_EQ(client.Pipeline({give("3"), script, give("3"), script}), "+OK\r\n:4\r\n+OK\r\n:4\r\n");

  // A number that was given to a command which is refused does not go to the next one.
  EXPECT_THAT(client.Pipeline({give("4"), {"INCR"}, {"INCR", "other"}, give("4"), {"INCR", "n"}}),
              HasSubstr(":1\r\n+OK\r\n:5\r\n"));

  EXPECT_THAT(client.Pipeline({give("1"), {"INCR", "n"}}),
              HasSubstr("ERR idempotency number 1 is lower than 4, which was used last; not "));
  EXPECT_THAT(client.Pipeline({{"CLIENT", "IDEMPOTENCY", "77", "1"}, {"INCR", "n"}}),
              HasSubstr("ERR unknown idempotency id; not applied."));
  EXPECT_THAT(client.Run({"CLIENT", "IDEMPOTENCY", number}), HasSubstr("ERR"));
  EXPECT_THAT(client.Run(give("0")), HasSubstr("ERR CLIENT IDEMPOTENCY takes BEGIN, or an id"));
  EXPECT_EQ(client.Run({"GET", "n"}), "$1\r\n5\r\n");
}

TEST(ClientCommandsTest, NamesAreChecked) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Run({"CLIENT", "SETNAME", "a b"}),
            "-ERR Client names cannot contain spaces, newlines or special characters.\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "SETINFO", "lib-name", "a\nb"}),
            "-ERR lib-name cannot contain spaces, newlines or special characters.\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "SETINFO", "nope", "x"}), "-ERR Unrecognized option 'nope'\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "LIST", "TYPE", "nope"}), "-ERR Unknown client type 'nope'\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "LIST", "ID", "x"}), "-ERR Invalid client ID\r\n");
  EXPECT_EQ(client.Run({"CLIENT", "LIST", "NOPE"}), "-ERR syntax error\r\n");
}

TEST(InfoTest, HasRedisesFieldsAndOurs) {
  TestNode node;
  TestClient client(node);
  client.Pipeline({{"SET", "k", "v"}, {"INCR", "k"}});

  const std::string info = client.Run({"INFO", "everything"});

  for (const char* field :
       {"# Server\r\nredis_version:7.4.0\r\n", "redis_mode:cluster\r\n", "seshat_version:9.8.7\r\n",
        "tcp_port:6379\r\n", "connected_clients:1\r\n", "role:master\r\n", "loading:0\r\n",
        "cluster_enabled:1\r\n", "db0:keys=1,",
        "used_memory:", "mem_fragmentation_ratio:", "# Raft\r\nnode_id:1\r\n",
        "group_1_role:leader\r\n", "cmdstat_incr:calls=1,", "errorstat_ERR:count=1\r\n"}) {
    EXPECT_THAT(info, HasSubstr(field));
  }
}

TEST(InfoTest, TellsWhatGoesOverTheConnectionsInAllAndLately) {
  TestNode node;
  TestClient client(node);
  node.loop.Advance(std::chrono::seconds(10));

  client.Pipeline(std::vector<TestClient::Command>(18, {"PING"}));
  node.service().CountTraffic(18 * 1024, 36 * 1024);
  // The oldest sample is now 1.8 s old.
  node.loop.Advance(std::chrono::seconds(1));
  const std::string busy = client.Run({"INFO", "stats"});
  node.loop.Advance(std::chrono::seconds(3));
  const std::string idle = client.Run({"INFO", "stats"});

  for (const char* field :
       {"instantaneous_ops_per_sec:10\r\n", "instantaneous_input_kbps:10.00\r\n",
        "instantaneous_output_kbps:20.00\r\n", "total_net_input_bytes:18432\r\n",
        "total_net_output_bytes:36864\r\n"}) {
    EXPECT_THAT(busy, HasSubstr(field));
  }
  for (const char* field :
       {"instantaneous_ops_per_sec:0\r\n", "instantaneous_input_kbps:0.00\r\n",
        "instantaneous_output_kbps:0.00\r\n", "total_net_input_bytes:18432\r\n"}) {
    EXPECT_THAT(idle, HasSubstr(field));
  }
}

// As Redis counts them: once for each key that a read names, also where it has another type.
TEST(InfoTest, CountsTheKeysThatReadsFindAndMiss) {
  TestNode node;
  TestClient client(node);
  client.Pipeline({{"SET", "k", "1"}, {"INCR", "k"}, {"DEL", "absent"}});
  client.Pipeline({{"WATCH", "k", "absent"}, {"UNWATCH"}});
  const auto expect = [&](std::string_view hits_and_misses) {
    EXPECT_THAT(client.Run({"INFO", "stats"}), HasSubstr(hits_and_misses));
  };
  expect("keyspace_hits:0\r\nkeyspace_misses:0\r\n");

  client.Run({"GET", "k"});
  client.Run({"MGET", "k", "absent", "k"});
  client.Run({"HGET", "k", "f"});
  expect("keyspace_hits:4\r\nkeyspace_misses:1\r\n");

  client.Pipeline({{"SET", "k", "1"}, {"GET", "k"}, {"GET", "absent"}});  // in the log
  client.Pipeline({{"MULTI"}, {"GET", "k"}, {"EXEC"}});
  expect("keyspace_hits:6\r\nkeyspace_misses:2\r\n");

  node.group->has_lease = false;
  client.Pipeline({{"GET", "k"}, {"GET", "absent"}});
  node.store.SetCold(true);
  client.Run({"GET", "k"});
  expect("keyspace_hits:8\r\nkeyspace_misses:3\r\n");
}

TEST(InfoTest, CountsTheKeysThatBlockedClientsWaitFor) {
  TestNode node;
  TestClient client(node);
  TestClient popper(node);
  TestClient mover(node);
  TestClient consumer(node);
  client.Run({"XGROUP", "CREATE", "stream", "group", "$", "MKSTREAM"});
  popper.Run({"BLPOP", "a", "b", "0"});
  mover.Run({"BLMOVE", "a", "c", "LEFT", "LEFT", "0"});
  consumer.Run({"XREADGROUP", "GROUP", "group", "me", "BLOCK", "0", "STREAMS", "stream", ">"});

  EXPECT_THAT(client.Run({"INFO", "clients"}),
              HasSubstr("total_blocking_keys:3\r\ntotal_blocking_keys_on_nokey:1\r\n"));
  client.Pipeline({{"LPUSH", "b", "x"}, {"DEL", "stream"}});
  EXPECT_THAT(client.Run({"INFO", "clients"}),
              HasSubstr("total_blocking_keys:1\r\ntotal_blocking_keys_on_nokey:0\r\n"));
}

TEST(InfoTest, GivesOnlyTheSectionsAskedFor) {
  TestNode node;
  TestClient client(node);

  const std::string info = client.Run({"INFO", "Cluster", "replication"});

  EXPECT_THAT(info, HasSubstr("# Replication\r\nrole:master\r\n"));
  EXPECT_THAT(info, HasSubstr("\r\n\r\n# Cluster\r\ncluster_enabled:1\r\n"));
  EXPECT_THAT(info, testing::Not(HasSubstr("# Server")));
}

FollowerStatus Follower(const TestNode& node, std::uint64_t id, std::uint64_t match,
                        bool is_active = true) {
  FollowerStatus follower;
  follower.id = NodeId(id);
  follower.match = LogIndex(match);
  follower.last_contact = node.loop.Now();
  follower.recently_active = is_active;
  return follower;
}

TEST(RoleTest, ALeaderHasTheFollowersThatAnswerAsReplicas) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "1"});
  client.Run({"SET", "k", "2"});
  node.group->followers = {Follower(node, 2, 1), Follower(node, 3, 9)};
  node.group->followers[1].last_contact = node.loop.Now() - std::chrono::milliseconds(2500);

  EXPECT_EQ(client.Run({"ROLE"}),
            "*3\r\n$6\r\nmaster\r\n:2\r\n*2\r\n"
            "*3\r\n$8\r\n10.0.0.2\r\n$4\r\n6379\r\n$1\r\n1\r\n"
            "*3\r\n$8\r\n10.0.0.3\r\n$4\r\n6379\r\n$1\r\n2\r\n");
  EXPECT_THAT(client.Run({"INFO", "replication"}),
              HasSubstr("# Replication\r\nrole:master\r\nconnected_slaves:2\r\n"
                        "slave0:ip=10.0.0.2,port=6379,state=online,offset=1,lag=0\r\n"
                        "slave1:ip=10.0.0.3,port=6379,state=online,offset=2,lag=2\r\n"
                        "master_repl_offset:2\r\n"));
}

TEST(RoleTest, AFollowerThatIsSilentIsNoReplicaAndOneThatGetsASnapshotIsNotOnline) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "1"});
  node.group->followers = {Follower(node, 2, 1, false), Follower(node, 3, 0)};
  node.group->followers[1].state = FollowerStatus::State::kSnapshot;

  EXPECT_EQ(client.Run({"ROLE"}), "*3\r\n$6\r\nmaster\r\n:1\r\n*0\r\n");
  EXPECT_THAT(client.Run({"INFO", "replication"}),
              HasSubstr("connected_slaves:1\r\nslave0:ip=10.0.0.3,port=6379,state=send_bulk,"
                        "offset=0,lag=0\r\n"));
}

TEST(RoleTest, ANodeThatDoesNotLeadKnowsOnlyItself) {
  TestNode node;
  TestClient client(node);
  client.Run({"SET", "k", "1"});
  node.group->leader = NodeId(2);

  EXPECT_EQ(client.Run({"ROLE"}), "*3\r\n$6\r\nmaster\r\n:1\r\n*0\r\n");
  EXPECT_THAT(client.Run({"INFO", "replication"}),
              HasSubstr("role:master\r\nconnected_slaves:0\r\nmaster_repl_offset:1\r\n"));
}

TEST(SnapshotCommandsTest, ANodeThatTakesNoSnapshotsSaysSo) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Run({"BGSAVE"}), "-ERR this node takes no snapshots\r\n");
  EXPECT_EQ(client.Run({"LASTSAVE"}), "-ERR this node takes no snapshots\r\n");
  EXPECT_THAT(client.Run({"INFO", "persistence"}), HasSubstr("rdb_last_bgsave_time_sec:-1\r\n"));
}

TEST(SnapshotCommandsTest, BgSaveTakesOneOption) {
  TestNode node;
  TestClient client(node);

  EXPECT_EQ(client.Run({"BGSAVE", "now"}), "-ERR syntax error\r\n");
  EXPECT_EQ(client.Run({"BGSAVE", "SCHEDULE", "x"}), "-ERR syntax error\r\n");
  EXPECT_EQ(client.Run({"LASTSAVE", "x"}),
            "-ERR wrong number of arguments for 'lastsave' command\r\n");
}

}  // namespace
}  // namespace seshat
