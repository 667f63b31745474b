// Users: what their rules say and mean, and what clients see of them.
#include "seshat/clients/users.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "handlers/node_commands.h"
#include "seshat/commands/command_table.h"
#include "seshat/keyspace/key_layout.h"
#include "test_node.h"

namespace seshat {
namespace {

using testing::AllOf;
using testing::EndsWith;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::Not;
using testing::StartsWith;

using Words = std::vector<std::string_view>;

// What ACL LIST shows of a new user that gets these rules, without the usual flag, or the error.
std::string Rules(const Words& words) {
  UserRules rules(AllCommandNames());
  if (const std::optional<std::string> problem = rules.Change(words)) return *problem;
  EXPECT_EQ(UserRules::Decode(AllCommandNames(), rules.Encode()).ToText(), rules.ToText());
  constexpr std::string_view kUsualFlag = " sanitize-payload";
  std::string text = rules.ToText();
  return text.erase(text.find(kUsualFlag), kUsualFlag.size());
}

TEST(UserRulesTest, AreShownSoThatTheyCanBeSetAgain) {
  EXPECT_EQ(Rules({}), "off resetchannels -@all");
  EXPECT_EQ(Rules({"on", "nopass", "~*", "&*", "+@all"}), "on nopass ~* &* +@all");
  EXPECT_EQ(Rules({"reset"}), "off resetchannels -@all");
  EXPECT_EQ(Rules({"~a", "%R~b", "%rw~c", "%W~b", "%W~d", "&x", "&y*"}),
            "off ~a ~b ~c %W~d resetchannels &x &y* -@all");
  EXPECT_EQ(Rules({"%R~*", "%W~*"}), "off ~* resetchannels -@all");
  EXPECT_EQ(Rules({"( ~a", "+GET", ")", "(&*)"}),
            "off resetchannels -@all (~a resetchannels -@all +get) (&* -@all)");
  EXPECT_EQ(Rules({"(~a)", "clearselectors"}), "off resetchannels -@all");
}

TEST(UserRulesTest, ARuleForCommandsStandsForEarlierOnesAboutTheSame) {
  const auto commands = [](const Words& words) {
    return Rules(words).substr(std::string_view("off resetchannels ").size());
  };
  EXPECT_EQ(commands({"+memory|doctor", "+memory"}), "-@all +memory");
  EXPECT_EQ(commands({"+@all", "-client", "+client|id", "+client|setname"}),
            "+@all -client +client|id +client|setname");
  EXPECT_EQ(commands({"+get", "-get", "+@read", "+get"}), "-@all +@read +get");
  EXPECT_EQ(commands({"+get", "-get"}), "-@all -get");
  EXPECT_EQ(commands({"-@all", "+select|0", "+select|0", "+select|1"}),
            "-@all +select|0 +select|1");
  EXPECT_EQ(commands({"+@all", "-debug", "+debug|object", "-migrate"}),
            "+@all -debug +debug|object -migrate")
      << "Redis's commands are known, whether they exist here or not";
}

// Nodes compare it with the stored one to notice that a password file was edited.
TEST(UserRulesTest, TheRowOfDefaultIsThatOfEarlierReleases) {
  using namespace std::string_view_literals;
  EXPECT_EQ(UserRules::OfDefault(AllCommandNames(), "").Encode(), "on\0nopass\0~*\0&*\0+@all\0"sv);
}

TEST(UserRulesTest, ErrorsAreThoseOfRedis) {
  const auto error = [](std::string_view rule, std::string_view what) {
    return fmt::format("Error in ACL SETUSER modifier '{}': {}", rule, what);
  };
  for (std::string_view rule :
       {"nonsense", "%X~a", "%~a", "%R", "~a b", "(nonsense)", ")", " ()", "+debug|", "%RR~a"}) {
    EXPECT_EQ(Rules({rule}), error(rule, "Syntax error"));
  }
  for (std::string_view rule : {"+nosuch", "-nosuch", "+@nosuch", "+config|nosuch", "+get|a|b"}) {
    EXPECT_EQ(Rules({rule}), error(rule, "Unknown command or category name in ACL"));
  }
  EXPECT_THAT(Rules({"~*", "~a"}), HasSubstr("Adding a pattern after the * pattern (or the 'allk"));
  EXPECT_THAT(Rules({"&*", "&a"}), HasSubstr("Adding a pattern after the * pattern (or the 'allc"));
  EXPECT_THAT(Rules({"+config|get|x"}), EndsWith("first-arg of a subcommand is not supported"));
  EXPECT_THAT(Rules({"#abc"}), HasSubstr("The password hash must be exactly 64 characters"));
  EXPECT_THAT(Rules({"<abc"}), HasSubstr("The password you are trying to remove from the user"));
  EXPECT_EQ(Rules({"on", "(~a", "+get"}),
            "Unmatched parenthesis in acl selector starting at '(~a'.");
}

// "ok", or what it is refused for.
std::string Check(const Words& rules, const Words& command) {
  UserRules user(AllCommandNames());
  EXPECT_EQ(user.Change(rules), std::nullopt);
  const auto spec = AllCommands().Resolve(command);
  EXPECT_TRUE(spec.has_value());
  const std::optional<Denial> denial = user.Check(**spec, command);
  return denial ? std::string(denial->object) : "ok";
}

TEST(UserRulesTest, KeysMayBeReadOrChanged) {
  const Words rules{"+@all", "%R~r*", "%W~w*", "~b*"};
  EXPECT_EQ(Check(rules, {"GET", "r"}), "ok");
  EXPECT_EQ(Check(rules, {"GET", "w"}), "w");
  EXPECT_EQ(Check(rules, {"SET", "w", "v"}), "ok");
  EXPECT_EQ(Check(rules, {"SET", "w", "v", "GET"}), "w");
  EXPECT_EQ(Check(rules, {"SET", "r", "v"}), "r");
  EXPECT_EQ(Check(rules, {"COPY", "r", "w"}), "ok");
  EXPECT_EQ(Check(rules, {"COPY", "r", "r2"}), "r2");
  EXPECT_EQ(Check(rules, {"TYPE", "w"}), "ok");
  EXPECT_EQ(Check(rules, {"TYPE", "x"}), "x");
  EXPECT_EQ(Check(rules, {"SORT", "r", "STORE", "r2"}), "r2");
  EXPECT_EQ(Check({"+@all", "~c", "~STREAMS"},
                  {"XREADGROUP", "COUNT", "1", "GROUP", "streams", "c", "STREAMS", "secret", ">"}),
            "secret");
  EXPECT_EQ(Check(rules, {"EVAL", "", "2", "b", "r"}), "r");
  EXPECT_EQ(Check(rules, {"SESHAT.GETV", "w"}), "w");
  EXPECT_EQ(Check(rules, {"SESHAT.CAS", "r", "0", "v"}), "r");
}

TEST(UserRulesTest, SelectorsDoNotAddUp) {
  const Words rules{"(+get ~r)", "(+set ~w)"};
  EXPECT_EQ(Check(rules, {"GET", "r"}), "ok");
  EXPECT_EQ(Check(rules, {"SET", "w", "v"}), "ok");
  EXPECT_EQ(Check(rules, {"GET", "w"}), "w");
  EXPECT_EQ(Check(rules, {"DEL", "w"}), "del");
}

TEST(UserRulesTest, OfEveryCommandWithKeysItIsKnownWhatItDoesWithThem) {
  for (const CommandSpec* spec : AllCommands().commands()) {
    const bool has_keys = spec->keys.first > 0 || spec->keys.count_at > 0 || spec->find_keys;
    if (!has_keys) continue;
    Words command(12, "1");
    command[0] = spec->full_name;
    if (KeysOf(*spec, command).empty()) continue;
    EXPECT_THAT(UsedKeysOf(*spec, command), Not(IsEmpty())) << spec->full_name;
  }
}

class UsersTest : public testing::Test {
 protected:
  // A client that is this new user.
  std::unique_ptr<TestClient> Enter(const std::string& name, std::vector<std::string> rules) {
    rules.insert(rules.begin(), {"ACL", "SETUSER", name, "on", "nopass"});
    EXPECT_EQ(admin_.Run(rules), "+OK\r\n");
    auto client = std::make_unique<TestClient>(node_);
    EXPECT_EQ(client->Run({"AUTH", name, "any"}), "+OK\r\n");
    return client;
  }

  // As a snapshot does: without the changes that have led to the row.
  void InstallUser(const std::string& name, const std::string& row) {
    StateBatch batch;
    batch.ops = {{std::string(kUserRowPrefix) + name, row}};
    node_.store.Write(kFirstDataGroup, std::move(batch));
    ASSERT_TRUE(node_.group->machine->Reopen().has_value());
    node_.loop.Run();
  }
  std::string RowOf(const std::string& name) const {
    return node_.store.Contents(kFirstDataGroup).at(std::string(kUserRowPrefix) + name);
  }

  TestNode node_;
  TestClient admin_{node_};
};

TEST_F(UsersTest, MayDoWhatTheirRulesSay) {
  const auto bob = Enter("bob", {"+set", "+publish", "~a*", "&x"});

  EXPECT_EQ(bob->Run({"SET", "a1", "v"}), "+OK\r\n");
  EXPECT_EQ(bob->Run({"GET", "a1"}),
            "-NOPERM User bob has no permissions to run the 'get' command\r\n");
  EXPECT_EQ(bob->Run({"SET", "b", "v"}), "-NOPERM No permissions to access a key\r\n");
  EXPECT_EQ(bob->Run({"PUBLISH", "y", "text"}), "-NOPERM No permissions to access a channel\r\n");
  EXPECT_THAT(admin_.Run({"ACL", "DRYRUN", "bob", "SET", "b", "v"}),
              EndsWith("\nUser bob has no permissions to access the 'b' key\r\n"));
  EXPECT_THAT(bob->Run({"ACL", "WHOAMI"}), HasSubstr("the 'acl|whoami' command"));
  EXPECT_THAT(admin_.Run({"CLIENT", "LIST"}), HasSubstr("user=bob"));
  EXPECT_EQ(bob->Run({"RESET"}), "+RESET\r\n");
  EXPECT_EQ(bob->Run({"ACL", "WHOAMI"}), "$7\r\ndefault\r\n");
}

TEST_F(UsersTest, WhatSetUserChangesCountsForTheNextCommand) {
  EXPECT_THAT(admin_.Pipeline({{"SET", "k", "v"},
                               {"ACL", "SETUSER", "default", "-get"},
                               {"GET", "k"},
                               {"ACL", "SETUSER", "default", "+@all"},
                               {"GET", "k"}}),
              AllOf(StartsWith("+OK\r\n+OK\r\n-NOPERM "), EndsWith("+OK\r\n$1\r\nv\r\n")));
}

TEST_F(UsersTest, ScriptsHaveTheRightsOfWhoRunsThem) {
  const auto bob = Enter("bob", {"+eval", "+get", "+exec", "+multi", "~a"});
  const auto eval = [&](const std::string& script) { return bob->Run({"EVAL", script, "0"}); };

  EXPECT_EQ(eval("return redis.call('get', 'a')"), "$-1\r\n");
  EXPECT_THAT(eval("return redis.call('get', 'b')"),
              StartsWith("-ERR ACL failure in script: No permissions to access a key"));
  EXPECT_THAT(
      eval("return redis.call('del', 'a')"),
      StartsWith("-ERR ACL failure in script: User bob has no permissions to run the 'del'"));
  EXPECT_EQ(eval("return {redis.acl_check_cmd('get', 'a'), redis.acl_check_cmd('get', 'b')}"),
            "*2\r\n:1\r\n$-1\r\n");
  EXPECT_THAT(bob->Pipeline({{"MULTI"}, {"EVAL", "return redis.call('del', 'a')", "0"}, {"EXEC"}}),
              HasSubstr("-ERR ACL failure in script: User bob has no permissions to run"));
  EXPECT_THAT(admin_.Run({"ACL", "LOG", "1"}), AllOf(HasSubstr("lua"), HasSubstr("del")));
}

TEST_F(UsersTest, ExecLeavesOutWhatIsNotAllowedAnyMore) {
  const auto bob = Enter("bob", {"+set", "+get", "+multi", "+exec", "~*"});
  bob->Pipeline({{"MULTI"}, {"SET", "k", "v"}, {"GET", "k"}});
  admin_.Run({"ACL", "SETUSER", "bob", "-set"});

  EXPECT_EQ(bob->Run({"EXEC"}),
            "*2\r\n-NOPERM ACLs rules changed between the moment the transaction was accumulated "
            "and the EXEC call. This command is no longer allowed for the following reason: no "
            "permission to execute the command or subcommand\r\n$-1\r\n");
  bob->Pipeline({{"MULTI"}, {"GET", "k"}});
  admin_.Run({"ACL", "SETUSER", "bob", "-exec"});
  EXPECT_EQ(bob->Run({"EXEC"}),
            "-EXECABORT Transaction discarded because of: NOPERM User bob has no permissions to "
            "run the 'exec' command\r\n");
  EXPECT_THAT(bob->Pipeline({{"MULTI"}, {"DEL", "k"}, {"EXEC"}}), HasSubstr("'del' command"));
}

TEST_F(UsersTest, SortReadsOtherKeysOnlyForWhoMayReadAll) {
  const auto bob = Enter("bob", {"(+sort +seshat.range ~list %W~*)"});
  EXPECT_EQ(bob->Run({"SESHAT.RANGE", "v"}),
            "-NOPERM SESHAT.RANGE needs the permission to read all keys\r\n");
  EXPECT_EQ(bob->Run({"SORT", "list", "BY", "v*"}),
            "-ERR BY option of SORT denied due to insufficient ACL permissions.\r\n");
  EXPECT_EQ(bob->Run({"SORT", "list", "LIMIT", "0", "1", "GET", "v*"}),
            "-ERR GET option of SORT denied due to insufficient ACL permissions.\r\n");
  admin_.Run({"ACL", "SETUSER", "bob", "(+sort ~list %R~*)"});
  EXPECT_EQ(bob->Run({"SORT", "list", "BY", "v*"}), "*0\r\n");
}

TEST_F(UsersTest, ConnectionsOfADeletedUserAreClosed) {
  const auto bob = Enter("bob", {"+acl", "+blpop", "~*"});
  const auto waiting = Enter("bob", {});
  EXPECT_EQ(waiting->Run({"BLPOP", "k", "0"}), "");

  EXPECT_EQ(bob->Run({"ACL", "DELUSER", "bob", "alice"}), ":1\r\n") << "it gets its reply";

  EXPECT_TRUE(bob->closed);
  EXPECT_TRUE(waiting->closed);
  EXPECT_FALSE(admin_.closed);
  EXPECT_THAT(admin_.Run({"AUTH", "bob", "any"}), StartsWith("-WRONGPASS"));
  EXPECT_EQ(admin_.Run({"ACL", "DELUSER", "default"}),
            "-ERR The 'default' user cannot be removed\r\n");
}

TEST_F(UsersTest, WhoHasJustBegunToWaitIsClosedAsWell) {
  const auto bob = Enter("bob", {"+blpop", "~*"});
  node_.group->leader = NodeId(2);
  bob->Run({"BLPOP", "k", "0"});
  node_.group->ApplyFromElsewhere(EncodedCommand({"seshat.setuser", "bob", ""}));
  node_.loop.Run();
  EXPECT_FALSE(bob->closed);
  node_.transport.TakeCall().done(EncodeForwardReply({.status = ForwardReply::Status::kDone,
                                                      .leader = kNoNode,
                                                      .replies = {"+WAITING 1 0\r\n"},
                                                      .message = {}}));
  node_.loop.Run();
  EXPECT_TRUE(bob->closed);
}

TEST_F(UsersTest, SubscribersAreClosedWhenTheyMayNotListenAnyMore) {
  const auto bob = Enter("bob", {"+subscribe", "+psubscribe", "&a*", "&b"});
  bob->Run({"SUBSCRIBE", "a1"});
  bob->Run({"PSUBSCRIBE", "a*"});
  admin_.Run({"ACL", "SETUSER", "bob", "resetchannels", "&a*"});
  EXPECT_FALSE(bob->closed);
  admin_.Run({"ACL", "SETUSER", "bob", "resetchannels", "&a1", "&a2"});
  EXPECT_TRUE(bob->closed);
}

TEST_F(UsersTest, AreThoseOfAStateThatTakesThePlaceOfAnother) {
  const auto bob = Enter("bob", {"+@all"});
  const auto carol = Enter("carol", {"+@all", "~*"});
  UserRules reset = UserRules::Decode(AllCommandNames(), RowOf("carol"));
  reset.Change(Words{"reset"});
  const std::string row(kUserRowPrefix);
  StateBatch batch;
  batch.ops = {{row + "bob", std::nullopt},
               {row + "carol", reset.Encode()},
               {row + "dave", UserRules(AllCommandNames()).Encode()}};
  node_.store.Write(kFirstDataGroup, std::move(batch));
  ASSERT_TRUE(node_.group->machine->Reopen().has_value());

  EXPECT_THAT(admin_.Run({"ACL", "USERS"}), Not(HasSubstr("bob")));
  EXPECT_THAT(admin_.Run({"ACL", "USERS"}), HasSubstr("dave"));
  EXPECT_TRUE(bob->closed);
  EXPECT_THAT(carol->Run({"GET", "k"}), StartsWith("-NOPERM"));
}

TEST_F(UsersTest, AUserWithoutRightsIsDeletedToo) {
  const auto bob = Enter("bob", {"+ping"});
  node_.group->ApplyFromElsewhere(
      EncodedCommand({"seshat.setuser", "bob", UserRules(AllCommandNames()).Encode()}));

  admin_.Run({"ACL", "DELUSER", "bob"});

  EXPECT_TRUE(bob->closed);
  EXPECT_THAT(admin_.Run({"ACL", "USERS"}), Not(HasSubstr("bob")));
}

TEST_F(UsersTest, ASnapshotWithAnotherUserOfTheSameNameAndRulesClosesConnections) {
  Enter("bob", {"+ping"});
  const std::string other = RowOf("bob");
  admin_.Run({"ACL", "DELUSER", "bob"});
  const auto bob = Enter("bob", {"+ping"});

  InstallUser("bob", other);

  EXPECT_TRUE(bob->closed);
  EXPECT_EQ(TestClient(node_).Run({"AUTH", "bob", "any"}), "+OK\r\n");
}

TEST_F(UsersTest, JsonCommandsHaveACategory) {
  const auto bob = Enter("bob", {"~*", "+@json"});
  EXPECT_EQ(bob->Run({"JSON.SET", "k", "$", "1"}), "+OK\r\n");
  EXPECT_THAT(bob->Run({"GET", "k"}), StartsWith("-NOPERM"));
}

TEST_F(UsersTest, AScriptInFlightDoesNotGetTheRightsOfTheNextUserOfItsName) {
  const auto bob = Enter("bob", {"+eval"});
  const NodeId self = std::exchange(node_.group->leader, NodeId(2));
  bob->Run({"EVAL", "return redis.call('set', 'k', 'v')", "0"});
  const TestTransport::PendingCall call = node_.transport.TakeCall();
  node_.group->leader = self;
  admin_.Run({"ACL", "DELUSER", "bob"});
  admin_.Run({"ACL", "SETUSER", "bob", "+@all", "~*"});

  std::string reply;
  node_.service().OnCall(NodeId(2), call.request,
                         [&](std::string bytes) { reply = std::move(bytes); });
  node_.loop.Run();

  EXPECT_THAT(reply, HasSubstr("User bob has no permissions to run the 'set' command"));
}

TEST_F(UsersTest, ANodeThatFollowsAnswersWhenItKnowsThemItself) {
  node_.group->leader = NodeId(2);
  node_.group->grants_at_once = false;
  admin_.Run({"ACL", "SETUSER", "bob", "on"});
  TestTransport::PendingCall call = node_.transport.TakeCall();
  call.done(EncodeForwardReply({.status = ForwardReply::Status::kDone,
                                .leader = kNoNode,
                                .replies = {"+OK\r\n"},
                                .message = {}}));
  node_.loop.Run();
  EXPECT_EQ(admin_.Received(), "");
  node_.group->GrantReads();
  node_.loop.Run();
  EXPECT_EQ(admin_.Received(), "+OK\r\n");
}

TEST_F(UsersTest, PasswordsLeaveTheNodeAsHashesOnly) {
  node_.group->leader = NodeId(2);
  admin_.Run({"ACL", "SETUSER", "bob", ">very-secret", "<old-secret"});
  ASSERT_EQ(node_.transport.calls.size(), 1u);
  const std::string& request = node_.transport.calls.front().request;
  EXPECT_THAT(request, AllOf(HasSubstr("bob"), Not(HasSubstr("-secret"))));
}

TEST_F(UsersTest, SlowlogHasNoRules) {
  admin_.Run({"CONFIG", "SET", "slowlog-log-slower-than", "0"});
  admin_.Run({"ACL", "SETUSER", "bob", ">very-secret"});
  EXPECT_THAT(admin_.Run({"SLOWLOG", "GET"}),
              AllOf(HasSubstr("SETUSER\r\n$10\r\n(redacted)"), Not(HasSubstr("2bb80d")),
                    Not(HasSubstr("very-secret"))));
}

TEST_F(UsersTest, HaveLimits) {
  EXPECT_EQ(admin_.Run({"ACL", "SETUSER", "bob", "~" + std::string(16 << 10, 'x')}),
            "-ERR the name and the rules of a user may take 16384 bytes\r\n");
  EXPECT_EQ(admin_.Run({"ACL", "SETUSER", ""}), "-ERR a user needs a name\r\n");
  EXPECT_EQ(admin_.Run({"ACL", "SETUSER", "a b"}),
            "-ERR Usernames can't contain spaces or null characters\r\n");
  EXPECT_EQ(admin_.Run({"ACL", "USERS"}), "*1\r\n$7\r\ndefault\r\n");
}

TEST(DefaultUserTest, HasTheConfiguredPasswordUntilItIsChanged) {
  ServiceOptions options;
  options.password = "configured";
  TestNode node(options);
  TestClient client(node);
  EXPECT_THAT(client.Run({"GET", "k"}), StartsWith("-NOAUTH"));
  EXPECT_EQ(client.Run({"AUTH", "configured"}), "+OK\r\n");
  EXPECT_EQ(client.Run({"ACL", "SETUSER", "default", "-debug"}), "+OK\r\n");
  EXPECT_EQ(client.Run({"AUTH", "configured"}), "+OK\r\n") << "other rules leave it as it is";
  EXPECT_EQ(client.Run({"ACL", "SETUSER", "default", "resetpass", ">new"}), "+OK\r\n");
  EXPECT_THAT(client.Run({"AUTH", "configured"}), StartsWith("-WRONGPASS"));
  EXPECT_EQ(client.Run({"AUTH", "new"}), "+OK\r\n");
}

TEST(DefaultUserTest, IsAskedForAPasswordOnceItIsOff) {
  TestNode node;
  TestClient client(node);
  client.Run({"ACL", "SETUSER", "default", "off"});
  EXPECT_EQ(client.Run({"PING"}), "+PONG\r\n") << "who is there stays";
  EXPECT_THAT(TestClient(node).Run({"PING"}), StartsWith("-NOAUTH"));
}

TEST(DefaultUserTest, StaysAsConfiguredWhereAnOperatorHasToGetIn) {
  ServiceOptions options;
  options.password = "configured";
  options.default_user_recovery = true;
  TestNode node(options);
  TestClient client(node);
  client.Run({"AUTH", "configured"});
  EXPECT_EQ(client.Run({"ACL", "SETUSER", "default", "reset"}), "+OK\r\n");
  EXPECT_EQ(client.Run({"AUTH", "configured"}), "+OK\r\n");
  EXPECT_EQ(client.Run({"GET", "k"}), "$-1\r\n");
}

}  // namespace
}  // namespace seshat
