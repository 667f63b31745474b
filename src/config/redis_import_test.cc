#include "seshat/config/redis_import.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <fstream>
#include <string>
#include <utility>

namespace seshat {
namespace {

class RedisImportTest : public testing::Test {
 protected:
  static std::string Save(const std::string& name, const std::string& text) {
    std::string path =
        testing::TempDir() + testing::UnitTest::GetInstance()->current_test_info()->name() + name;
    std::ofstream(path) << text;
    return path;
  }
  static RedisImport Import(const std::string& text) {
    Result<RedisImport> imported = ImportRedisConf(Save(".conf", text), "/etc/password");
    if (!imported) ADD_FAILURE() << imported.error().message();
    return imported.value_or(RedisImport());
  }
  // Without the comment at its top.
  static std::string TomlOf(const std::string& text) {
    const std::string toml = Import(text).toml;
    return toml.substr(toml.find("\n\n") + 2);
  }
};

TEST_F(RedisImportTest, ReadsQuotesEscapesCaseAndRepeatsAsRedisDoes) {
  EXPECT_EQ(TomlOf("\xef\xbb\xbf  # it's a comment\r\nPORT 1\r\n\tPort  '2'\r\n"
                   "dir \"/a b/\\x63\\\"\"\r\nunixsocket r.sock\r\nunixsocketperm 770\r\n"
                   "busy-reply-threshold 1\r\nlua-time-limit 7\r\nmaxmemory 1GB\r\n"),
            "data_dir = \"/a b/c\\\"/seshat-data\"\nport = 2\nunix_socket = \"/a b/c\\\"/r.sock\"\n"
            "unix_socket_mode = 770\n\n[redis]\nbusy-reply-threshold = 7\nmaxmemory = \"1GB\"\n");
}

TEST_F(RedisImportTest, ThePackagedDirectoryBecomesOneThatTheUnitCanWrite) {
  EXPECT_EQ(TomlOf("dir /var/lib/redis"), "data_dir = \"/var/lib/seshat\"\n");
  EXPECT_EQ(TomlOf("dir /var/lib/valkey/"), "data_dir = \"/var/lib/seshat\"\n");
  EXPECT_EQ(TomlOf("dir /var/lib/redis/6380"), "data_dir = \"/var/lib/seshat/6380\"\n");
  EXPECT_THAT(Import("dir /var/lib/redis2").advice,
              testing::Contains(testing::HasSubstr("ReadWritePaths=")));
}

TEST_F(RedisImportTest, AnIncludedFileCountsAtItsPlace) {
  const std::string included = Save(".included", "port 2\nmaxclients 2\n");

  EXPECT_EQ(TomlOf("port 1\ninclude " + included + "*\nmaxclients 3\n"),
            "port = 2\n\n[limits]\nclients_max = 3\n");
}

TEST_F(RedisImportTest, TheTlsPortBecomesThePort) {
  const std::string files = "tls-cert-file /c\ntls-key-file /k\ntls-ca-cert-file /ca\n";

  EXPECT_EQ(TomlOf("port 0\ntls-port 6380\ntls-auth-clients no\nbind * -::*\n" + files),
            "bind = \"0.0.0.0\"\nport = 6380\n\n[tls]\nauth_clients = \"no\"\n"
            "ca_cert_file = \"/ca\"\ncert_file = \"/c\"\nkey_file = \"/k\"\n");
  EXPECT_EQ(TomlOf("port 1\n" + files), "port = 1\n");
}

TEST_F(RedisImportTest, NeverOpensMoreThanRedisDid) {
  for (const std::string line :
       {"aclfile users.acl", "rename-command CONFIG hidden", "port 0", "user default off",
        "user default on >hidden ~* &* +@all -flushall", "user default on >hidden ~app:* &* +@all",
        "user default on ~* &* +@all", "user default on #0123 ~* &* +@all"}) {
    const Result<RedisImport> imported = ImportRedisConf(Save(".conf", line), "password");

    ASSERT_FALSE(imported.has_value()) << line;
    EXPECT_THAT(imported.error().message(), testing::HasSubstr("more open"));
    EXPECT_THAT(imported.error().message(), testing::Not(testing::HasSubstr("hidden")));
  }
}

TEST_F(RedisImportTest, ADefaultUserWithAllPermissionsIsImported) {
  EXPECT_EQ(Import("user default on >abc allkeys allchannels +@ALL").password, "abc");
  // As CONFIG REWRITE writes it.
  EXPECT_EQ(Import("user default on nopass sanitize-payload ~* &* +@all").password, "");
  EXPECT_EQ(Import("requirepass abc\nuser default on ~* &* +@all "
                   "#ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad")
                .toml,
            Import("requirepass abc").toml);
}

TEST_F(RedisImportTest, ImportantDifferencesGetAdviceWithoutAnyPassword) {
  for (const std::string line :
       {"maxmemory-policy allkeys-lru", "replicaof h 6379", "appendonly no", "user ada on >hidden",
        "tls-key-file-pass hidden"}) {
    const RedisImport imported = Import("bind ::1\nrequirepass hidden\nmasterauth hidden\n" + line);

    EXPECT_THAT(imported.advice,
                testing::ElementsAre(testing::AllOf(
                    testing::StartsWith(line.substr(0, line.find(' '))),
                    testing::HasSubstr(".conf:4"), testing::Not(testing::HasSubstr("hidden")))));
    EXPECT_THAT(imported.left_out,
                testing::ElementsAre(
                    testing::Pair(testing::HasSubstr("Raft"), testing::ElementsAre("masterauth"))));
    EXPECT_THAT(imported.toml, testing::Not(testing::HasSubstr("hidden")));
    EXPECT_EQ(imported.password, "hidden");
  }
}

TEST_F(RedisImportTest, ABadLineIsNamedButNotQuoted) {
  const std::pair<std::string, std::string> cases[] = {
      {"requirepass \"hidden", ":1: unbalanced quotes"},
      {"requirepass my hidden", "one value"},
      {"requirepass \"hidden\\n\"", "line break"},
      {"requirepass\u00a0hidden", "no-break space"},
      {"\nhidden", ":2: expected a directive"},
      {"", "no directives"},
      {"port = 1", "expected a directive"},
      {"port 1 # hidden", "one value"},
      {"maxmemory \u201c1gb\u201d", "typographic quotes"},
      {"tls-port 1", "tls-cert-file"},
      {"dir \"\\xff\"", "TOML"},
      {"include /nonexistent", "/nonexistent"},
      {"include " + Save(".conf", ""), "include itself"}};
  for (const auto& [text, message] : cases) {
    const Result<RedisImport> imported = ImportRedisConf(Save(".conf", text), "password");

    ASSERT_FALSE(imported.has_value()) << text;
    EXPECT_THAT(
        imported.error().message(),
        testing::AllOf(testing::HasSubstr(message), testing::Not(testing::HasSubstr("hidden"))));
  }
}

}  // namespace
}  // namespace seshat
