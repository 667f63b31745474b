#include "seshat/config/node_config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <set>

#include "seshat/config/config_rewrite.h"

namespace seshat {
namespace {

using ::testing::AllOf;
using ::testing::ElementsAre;
using ::testing::HasSubstr;
using ::testing::IsEmpty;
using ::testing::Pair;

// Writes a file under the test's own folder and returns its path.
std::string WriteFile(const std::string& name, const std::string& text) {
  const std::string path =
      testing::TempDir() + testing::UnitTest::GetInstance()->current_test_info()->name() + name;
  std::ofstream(path) << text;
  std::filesystem::permissions(path, std::filesystem::perms::owner_all);
  return path;
}

NodeConfig Load(const ConfigSources& sources) {
  Result<LoadedConfig> loaded = LoadNodeConfig(sources);
  if (!loaded) {
    ADD_FAILURE() << loaded.error().message();
    return {};
  }
  return loaded->config;
}

// The error of sources that must not load.
std::string LoadError(const ConfigSources& sources) {
  const Result<LoadedConfig> loaded = LoadNodeConfig(sources);
  if (loaded) {
    ADD_FAILURE() << "loaded";
    return "";
  }
  return loaded.error().message();
}

std::string FlagError(const std::string& flag, const std::string& value) {
  return LoadError({.file = "", .flags = {{flag, value}}, .variables = {}});
}

std::string FileError(const std::string& text) {
  return LoadError({.file = WriteFile(".toml", text), .flags = {}, .variables = {}});
}

TEST(NodeConfigTest, NothingGivenIsAClusterOfOneOnLoopback) {
  const NodeConfig config = Load({});

  EXPECT_EQ(config.node_id, NodeId(1));
  EXPECT_EQ(config.data_dir, "./seshat-data");
  EXPECT_EQ(config.client_addr.ToString(), "127.0.0.1:6379");
  EXPECT_EQ(config.internal_addr.ToString(), "127.0.0.1:7379");
  EXPECT_EQ(config.admin_addr.ToString(), "127.0.0.1:9090");
  EXPECT_THAT(config.FoundingMembers(),
              ElementsAre(FoundingMember{NodeId(1), Endpoint{"127.0.0.1", 7379}}));
}

TEST(NodeConfigTest, AFlagBeatsTheEnvironmentBeatsTheFile) {
  const std::string file = WriteFile(".toml",
                                     "node_id = 2\ndata_dir = '/file'\ncluster_name = 'file'\n"
                                     "[limits]\nclients_max = 5\n");

  const NodeConfig config =
      Load({.file = file,
            .flags = {{"--data-dir", "/flag"}},
            .variables = {{"SESHAT_DATA_DIR", "/env"}, {"SESHAT_CLUSTER_NAME", "env"}}});

  EXPECT_EQ(config.node_id, NodeId(2));
  EXPECT_EQ(config.limits.clients_max, 5u);
  EXPECT_EQ(config.cluster_name, "env");
  EXPECT_EQ(config.data_dir, "/flag");
}

TEST(NodeConfigTest, TheFileMayBeNamedByTheEnvironment) {
  const std::string file = WriteFile(".toml", "node_id = 9\n");

  EXPECT_EQ(Load({.file = "", .flags = {}, .variables = {{"SESHAT_CONFIG", file}}}).node_id,
            NodeId(9));
}

TEST(NodeConfigTest, EveryFieldHasItsOwnKeyAndVariable) {
  std::set<std::string_view> names;

  for (const ConfigField& field : ConfigFields()) {
    std::string variable = "SESHAT_" + std::string(field.key);
    for (char& c : variable) c = c == '.' ? '_' : static_cast<char>(std::toupper(c));
    EXPECT_EQ(field.variable, field.key == "dir" ? "" : variable);
    EXPECT_TRUE(names.insert(field.key).second) << field.key;
    EXPECT_FALSE(field.meaning.empty()) << field.key;
  }
}

TEST(NodeConfigTest, EveryFieldStandsInTheOperatorsManual) {
  const std::filesystem::path layer = std::filesystem::path(SESHAT_TESTDATA_DIR).parent_path();
  std::ifstream file(layer / "../../docs/settings.md");
  const std::string manual((std::istreambuf_iterator<char>(file)), {});

  for (const ConfigField& field : ConfigFields()) {
    EXPECT_THAT(manual, HasSubstr("| `" + std::string(field.key) + "` |"));
    EXPECT_THAT(manual, HasSubstr(std::string(field.flag)));
  }
}

TEST(NodeConfigTest, ParametersOfRedisStandInATableOfTheFile) {
  const std::string file =
      WriteFile(".toml", "node_id = 3\n[redis]\nmaxmemory = '1gb'\nslowlog-max-len = 10\n");

  const NodeConfig config = Load({.file = file, .flags = {}, .variables = {}});

  EXPECT_EQ(config.node_id, NodeId(3));
  EXPECT_EQ(config.file, file);
  EXPECT_THAT(config.redis_parameters,
              ElementsAre(Pair("maxmemory", "1073741824"), Pair("slowlog-max-len", "10")));
}

std::string Rewritten(const std::string& text, const RedisParameters& changed) {
  const Result<std::string> rewritten = WithRedisParameters(text, changed);
  return rewritten ? *rewritten : rewritten.error().message();
}

TEST(ConfigRewriteTest, ChangesOnlyWhatWasSet) {
  const std::string before =
      "node_id = 3  # ours\n\n[redis]\n# How much\nmaxmemory = 100 # bytes, \xc3\xa4h\nhz = '10'\n"
      "[limits]\nclients_max = 5";

  EXPECT_EQ(Rewritten(before, {{"maxmemory", "1gb"}, {"slowlog-max-len", "7"}}),
            "node_id = 3  # ours\n\n[redis]\nslowlog-max-len = '7'\n# How much\n"
            "maxmemory = '1gb' # bytes, \xc3\xa4h\nhz = '10'\n[limits]\nclients_max = 5\n");
  EXPECT_EQ(Rewritten(before, {}), before);
  EXPECT_EQ(Rewritten("node_id = 3", {{"save", "a'b\"\n"}, {"hz", "1"}}),
            "node_id = 3\n\n[redis]\nhz = '1'\nsave = '''a'b\"\n'''\n");
  EXPECT_EQ(Rewritten("[redis]", {{"hz", "1"}}), "[redis]\nhz = '1'\n");
  EXPECT_EQ(Rewritten("redis.hz = 1", {{"hz", "2"}}), "redis.hz = '2'");
}

TEST(ConfigRewriteTest, TheLogLevelIsTheNodesOwnSetting) {
  EXPECT_EQ(Rewritten("node_id = 3", {{"hz", "1"}, {"loglevel", "Verbose"}}),
            "node_id = 3\n\n[log]\nlevel = 'debug'\n\n[redis]\nhz = '1'\n");
  EXPECT_EQ(Rewritten("[redis]\n[log]\nformat = 'json'\nlevel = 'info' # ?",
                      {{"hz", "1"}, {"loglevel", "warning"}}),
            "[redis]\nhz = '1'\n[log]\nformat = 'json'\nlevel = 'warn' # ?\n");
  EXPECT_EQ(Rewritten("[log]\nformat = 'json'", {{"loglevel", "notice"}}),
            "[log]\nlevel = 'info'\nformat = 'json'\n");
  EXPECT_EQ(Rewritten("[redis]\nloglevel = 'debug'", {{"loglevel", "notice"}}),
            "[redis]\nloglevel = 'notice'");
}

TEST(ConfigRewriteTest, AFileThatItDoesNotUnderstandStaysAsItIs) {
  for (const char* text : {"redis = {hz = 1}", "redis.hz = 1\nx = 2", "redis = 5", "no toml"}) {
    const std::string file = WriteFile(".toml", text);

    EXPECT_FALSE(RewriteConfigFile(file, {{"save", ""}}).has_value()) << text;

    std::ifstream stream(file);
    EXPECT_EQ(std::string((std::istreambuf_iterator<char>(stream)), {}), text);
  }
}

TEST(NodeConfigTest, InitialMembersMayBeAListInTheFile) {
  const std::string file =
      WriteFile(".toml", "node_id = 1\nbootstrap = true\ninitial_members = ['2=b:1', '1=a:1']\n");

  const NodeConfig config = Load({.file = file, .flags = {}, .variables = {}});

  EXPECT_THAT(config.initial_members, ElementsAre(FoundingMember{NodeId(1), Endpoint{"a", 1}},
                                                  FoundingMember{NodeId(2), Endpoint{"b", 1}}));
  EXPECT_EQ(config.AdvertisedInternal().ToString(), "a:1");
}

TEST(NodeConfigTest, ByteSizesMayCarryAUnit) {
  const NodeConfig config =
      Load({.file = "", .flags = {}, .variables = {{"SESHAT_LIMITS_VALUE_BYTES_MAX", "8 MiB"}}});

  EXPECT_EQ(config.limits.value_bytes_max, 8u << 20);
}

TEST(NodeConfigTest, AnErrorNamesFieldValueOriginAndWhatIsAllowed) {
  EXPECT_EQ(FlagError("--node-id", "0"),
            "node_id = \"0\" (from --node-id): allowed: a whole number from 1 to "
            "18446744073709551615");
}

TEST(NodeConfigTest, BadValuesAreRefusedForEveryKindOfField) {
  const std::pair<const char*, const char*> cases[] = {
      {"--node-id", "x"},
      {"--node-id", "-1"},
      {"--node-id", "18446744073709551616"},
      {"--client-addr", "localhost"},
      {"--client-addr", ":6379"},
      {"--client-addr", "h:65536"},
      {"--client-addr", "h:"},
      {"--client-addr", "::1:6379"},
      {"--internal-addr", "a b:1"},
      {"--data-dir", ""},
      {"--protected-mode", "maybe"},
      {"--bootstrap", "2"},
      {"--initial-members", ""},
      {"--initial-members", "1"},
      {"--initial-members", "0=a:1"},
      {"--initial-members", "1=a:0"},
      {"--initial-members", "1=a:1,1=b:1"},
      {"--initial-members", "1=a:1,2=a:1"},
      {"--initial-members", "1=a:1,"},
      {"--initial-members", "1=a:1,2=b:1,3=c:1,4=d:1,5=e:1,6=f:1,7=g:1,8=h:1"},
  };
  for (const auto& [flag, value] : cases) {
    EXPECT_THAT(FlagError(flag, value),
                AllOf(HasSubstr("\"" + std::string(value) + "\""), HasSubstr("allowed: ")))
        << flag;
  }
}

TEST(NodeConfigTest, ACollectorIsNamedByAUrl) {
  const auto file = [](const std::string& url) {
    return "node_id = 1\n[telemetry]\notlp_endpoint = '" + url + "'\n";
  };
  for (const char* url : {"http://h:4317", "https://h", "http://[::1]:4318", "http://[::1]",
                          "https://h/otlp", "http://h:1/otlp"}) {
    const std::string path = WriteFile(".toml", file(url));
    EXPECT_EQ(Load({.file = path, .flags = {}, .variables = {}}).telemetry.otlp_endpoint, url);
  }
  for (const char* url : {"h:4317", "ftp://h:1", "http://", "http:///x", "http://h:99999",
                          "http://a b:1", "http://h:x"}) {
    EXPECT_THAT(FileError(file(url)), HasSubstr("allowed: http://HOST:PORT, https://HOST:PORT"))
        << url;
  }
}

TEST(NodeConfigTest, AnUnknownFieldInTheFileIsAnErrorWithItsLine) {
  EXPECT_THAT(FileError("node_id = 1\n[limits]\nkey_bytes_mx = 5\n"),
              AllOf(HasSubstr(":3: "), HasSubstr("unknown field \"limits.key_bytes_mx\"")));
}

TEST(NodeConfigTest, AFileThatIsNoTomlIsAnErrorWithItsLine) {
  EXPECT_THAT(FileError("node_id = 1\n= 3\n"), HasSubstr(":2: "));
}

TEST(NodeConfigTest, AValueOfAnotherTomlTypeIsRefused) {
  EXPECT_THAT(FileError("node_id = 1.5\n"), AllOf(HasSubstr("node_id"), HasSubstr("allowed: ")));
  EXPECT_THAT(FileError("initial_members = [1, 2]\n"), HasSubstr("allowed: "));
}

TEST(NodeConfigTest, AMissingFileIsAnErrorThatNamesIt) {
  EXPECT_THAT(LoadError({.file = "/nonexistent.toml", .flags = {}, .variables = {}}),
              HasSubstr("/nonexistent.toml: No such file"));
}

TEST(NodeConfigTest, AnUnknownVariableIsAWarning) {
  const Result<LoadedConfig> loaded =
      LoadNodeConfig({.file = "", .flags = {}, .variables = {{"SESHAT_PORT_6379_TCP", "x"}}});

  ASSERT_TRUE(loaded.has_value());
  EXPECT_THAT(loaded->warnings, ElementsAre(HasSubstr("SESHAT_PORT_6379_TCP")));
}

TEST(NodeConfigTest, ContradictionsNameBothFields) {
  const std::pair<std::string, std::vector<std::string>> cases[] = {
      {"[raft]\nheartbeat_ms = 400\n", {"election_timeout_min_ms = 500", "heartbeat_ms = 400"}},
      {"[raft]\nelection_timeout_max_ms = 500\n",
       {"election_timeout_max_ms = 500", "election_timeout_min_ms = 500"}},
      {"[limits]\nvalue_bytes_max = '64 MiB'\n", {"request_bytes_max", "value_bytes_max"}},
      {"[limits]\nproposal_bytes_max = '32 MiB'\n", {"proposal_bytes_max", "request_bytes_max"}},
      {"[limits]\nforward_bytes_max = '32 MiB'\n", {"forward_bytes_max", "request_bytes_max"}},
      {"[limits]\nlog_memory_bytes_max = '16 MiB'\n",
       {"log_memory_bytes_max", "proposal_bytes_max"}},
      {"[limits]\nclient_output_soft_bytes_max = '65 MiB'\n",
       {"client_output_hard_bytes_max", "client_output_soft_bytes_max"}},
      {"[limits]\nclient_output_soft_bytes_max = '1 MiB'\n"
       "client_output_hard_bytes_max = '2 MiB'\n",
       {"client_output_hard_bytes_max", "value_bytes_max"}},
      {"[storage]\nblock_cache_bytes = 1\n", {"block_cache_bytes", "0, or at least 1048576"}},
      {"[storage]\nwrite_buffer_bytes = 1\n", {"write_buffer_bytes", "0, or at least 8388608"}},
      {"bootstrap = true\n", {"bootstrap", "initial_members"}},
      {"node_id = 4\ninitial_members = '1=a:1'\n", {"node_id = 4", "initial_members"}},
      {"internal_addr = '127.0.0.1:56000'\n", {"peer_port_offset", "up to 55535"}},
      {"client_addr = '127.0.0.1:2'\ninternal_addr = '127.0.0.1:1'\npeer_port_offset = 1\n",
       {"client_addr", "peer_port_offset"}},
      {"initial_members = '1=a:1'\nadvertise_internal_addr = 'b:1'\n",
       {"advertise_internal_addr = \"b:1\"", "\"a:1\""}},
      {"admin_addr = '127.0.0.1:6379'\n", {"client_addr", "admin_addr"}},
      {"join = 'a:1'\nbootstrap = true\n", {"join = \"a:1\"", "bootstrap"}},
      {"join = 'a:1'\ninitial_members = '1=a:1'\n", {"join = \"a:1\"", "initial_members"}},
      {"join = 'a:0'\n", {"join = \"a:0\""}},
  };
  for (const auto& [text, parts] : cases) {
    const std::string error = FileError(text);
    for (const std::string& part : parts) EXPECT_THAT(error, HasSubstr(part)) << text;
    EXPECT_THAT(error, HasSubstr("allowed: ")) << text;
  }
}

TEST(NodeConfigTest, AWildcardAddressIsNeverAdvertised) {
  const auto advertised = [](std::vector<std::pair<std::string, std::string>> flags) {
    flags.insert(flags.begin(), {{"--bind", "0.0.0.0"}, {"--insecure-internal", "yes"}});
    return Load({.file = "", .flags = flags, .variables = {}}).AdvertisedClient();
  };

  EXPECT_EQ(advertised({}).ToString(), "127.0.0.1:6379") << "protected mode serves no other";
  EXPECT_EQ(advertised({{"--advertise-client-addr", "h:1"}}).ToString(), "h:1");
  EXPECT_EQ(advertised({{"--internal-addr", "db1:7379"}}).ToString(), "db1:6379");
  EXPECT_FALSE(advertised({{"--protected-mode", "no"}}).IsWildcard());
  EXPECT_THAT(FlagError("--advertise-client-addr", "0.0.0.0:1"), HasSubstr("others can reach"));
  EXPECT_THAT(FileError("internal_addr = '0.0.0.0:7379'\ninsecure_internal = true"),
              HasSubstr("advertise_internal_addr"));
}

NodeConfig LoadText(const std::string& text) {
  return Load({.file = WriteFile(".toml", text), .flags = {}, .variables = {}});
}

TEST(NodeConfigTest, ASentinelNameMustFitIntoAnEvent) {
  const NodeConfig config = LoadText("redis_mode = 'sentinel'\nsentinel_name = 'orders.eu-1'\n");
  EXPECT_EQ(config.redis_mode, RedisMode::kSentinel);
  EXPECT_EQ(config.sentinel_name, "orders.eu-1");

  for (const char* name : {"", "two words"}) {
    EXPECT_FALSE(
        LoadNodeConfig({.file = "", .flags = {{"--sentinel-name", name}}, .variables = {}}));
  }
}

TEST(NodeConfigTest, ValuesAreTakenAsPeopleTypeThem) {
  const NodeConfig config = LoadText(
      "protected_mode = 'OFF'\nenable_debug_command = 'On'\nread_mode = 'Quorum'\n"
      "unix_socket_mode = 0o770\n[log]\nlevel = 'WARNING'\n[raft]\nrpc_timeout_ms = '2.5s'\n"
      "[shards]\nrest_seconds = '2m'\nsplit_bytes = '1gb'\n[redis]\nmaxmemory = '1 GiB'\n"
      "busy-reply-threshold = '5s'\nslowlog-log-slower-than = '10ms'\ncluster-redirect = 'on'\n"
      "loglevel = 'Info'\nrequirepass = 'on'\n");

  EXPECT_FALSE(config.protected_mode);
  EXPECT_EQ(config.enable_debug_command, DebugAccess::kYes);
  EXPECT_EQ(config.read_mode, ReadMode::kQuorum);
  EXPECT_EQ(config.unix_socket_mode, 0770u);
  EXPECT_EQ(config.log_level, LogLevel::kWarn);
  EXPECT_EQ(config.rpc_timeout_ms, 2500u);
  EXPECT_EQ(config.shards.rest_seconds, 120u);
  EXPECT_EQ(config.shards.split_bytes, 1u << 30);
  EXPECT_THAT(config.redis_parameters,
              ElementsAre(Pair("busy-reply-threshold", "5000"), Pair("cluster-redirect", "yes"),
                          Pair("loglevel", "notice"), Pair("maxmemory", "1073741824"),
                          Pair("requirepass", "on"), Pair("slowlog-log-slower-than", "10000")));
}

TEST(NodeConfigTest, EveryDurationIsReadInTheUnitThatItsNameSays) {
  for (const ConfigField& field : ConfigFields()) {
    const bool is_in_ms = field.key.contains("_ms");
    if (!is_in_ms && !field.key.ends_with("_seconds")) continue;
    EXPECT_THAT(
        LoadError({.file = "",
                   .flags = {},
                   .variables = {{std::string(field.variable), is_in_ms ? "1.5ms" : "1500ms"}}}),
        HasSubstr(is_in_ms ? "whole number of milliseconds" : "whole number of seconds"));
  }
}

TEST(NodeConfigTest, RedisNamesChangeTheirSettingUnlessItsSourceIsStronger) {
  const std::string file = WriteFile(
      ".toml", "client_addr = '127.0.0.2:1'\nport = 2\ndir = 'file'\n[redis]\nloglevel = 'debug'");
  const auto load = [&](std::vector<std::pair<std::string, std::string>> flags) {
    return Load({.file = file,
                 .flags = std::move(flags),
                 .variables = {{"SESHAT_PORT", "tcp://10.0.0.1:6379"}, {"SESHAT_DIR", "/opt"}}});
  };

  EXPECT_EQ(load({}).client_addr.ToString(), "127.0.0.2:2");
  EXPECT_EQ(load({{"--bind", "::1 -::2"}}).client_addr.ToString(), "[::1]:2");
  EXPECT_EQ(load({{"--client-addr", "127.0.0.3:3"}}).client_addr.ToString(), "127.0.0.3:3");
  EXPECT_EQ(load({}).data_dir, "file");
  EXPECT_EQ(load({{"--data-dir", "flag"}}).data_dir, "flag");
  EXPECT_THAT(load({{"--log-level", "error"}}).redis_parameters, IsEmpty());
  EXPECT_THAT(FileError("dir = 'a'\ndata_dir = 'b'"), HasSubstr("contradicts"));
  for (const char* host : {"", "h:6379", "10.0.0.1 10.0.0.2"}) {
    EXPECT_THAT(FlagError("--bind", host), HasSubstr("one address")) << host;
  }
}

TEST(NodeConfigTest, AMistakeInTheFileIsNamed) {
  const std::pair<std::string, std::string> cases[] = {
      {"# Redis\nbind 127.0.0.1\nport 6379\n", "seshat config import"},
      {"data_dir = \u201cx\u201d\n", "typographic quotes"},
      {"[redis]\nmaxmemory = 1gb\n", "needs quotes"},
      {"[redis]\nmaxmemory = 'lots'\n", ".toml:2): allowed: a size"},
      {"maxmemory = '1gb'\n", "[redis]"},
      {"[log]\ndata-dir = 'x'\n", "use data_dir, above"},
      {"log_level = 'info'\n", "use level in [log]"},
      {std::string("a\0=\0001\0", 6), "UTF-16"}};
  for (const auto& [text, advice] : cases) EXPECT_THAT(FileError(text), HasSubstr(advice));
}

TEST(NodeConfigTest, TheFileIsReadAndRewrittenHoweverItWasSaved) {
  const std::string plain = "redis.hz = 1\r\nnode_id = 7\r\n";
  std::string utf16 = "\xff\xfe";
  for (const char c : plain) utf16 += {c, '\0'};
  for (const std::string& saved : {plain, "\xef\xbb\xbf" + plain, utf16}) {
    const std::string file = WriteFile(".toml", saved);

    ASSERT_TRUE(RewriteConfigFile(file, {{"hz", "2"}}).has_value());

    EXPECT_THAT(Load({.file = file, .flags = {}, .variables = {}}).redis_parameters,
                ElementsAre(Pair("hz", "2")));
    EXPECT_EQ(LoadText(saved).node_id, NodeId(7));
  }
}

TEST(NodeConfigTest, AWarningNamesWhatIsInvisibleInASecretFile) {
  const std::string secret(32, 's');
  const std::pair<std::string, std::string> cases[] = {
      {"\xef\xbb\xbf" + secret, "has a UTF-8 byte order mark (BOM);"},
      {secret + " \r\n", "has trailing spaces or tabs;"},
      {"\t" + secret + " ", "has leading spaces or tabs and trailing spaces or tabs;"}};
  for (const char* flag : {"--password-file", "--cluster-secret-file"}) {
    for (const auto& [saved, named] : cases) {
      const Result<LoadedConfig> loaded =
          LoadNodeConfig({.file = "", .flags = {{flag, WriteFile(".s", saved)}}, .variables = {}});
      ASSERT_TRUE(loaded.has_value());
      EXPECT_THAT(loaded->warnings, ElementsAre(AllOf(HasSubstr(named), Not(HasSubstr(secret)))));
    }
  }
}

LoadedConfig LoadWithOtel(const std::string& telemetry,
                          std::vector<std::pair<std::string, std::string>> variables) {
  return LoadNodeConfig({.file = WriteFile(".toml", "[telemetry]\n" + telemetry),
                         .flags = {},
                         .variables = {},
                         .otel_variables = std::move(variables)})
      .value();
}

std::vector<std::string> DestinationsOf(const LoadedConfig& loaded) {
  std::vector<std::string> texts;
  for (const OtlpDestination& each : loaded.config.telemetry.destinations) {
    const char* const protocol = each.protocol == OtlpProtocol::kGrpc ? "grpc " : "http ";
    texts.push_back(each.url.empty() ? "" : protocol + each.url);
  }
  return texts;
}

TEST(OtelVariablesTest, AreDefaultsBelowTheSettings) {
  const std::vector<std::pair<std::string, std::string>> variables = {
      {"OTEL_EXPORTER_OTLP_ENDPOINT", "http://all:4318/"},
      {"OTEL_EXPORTER_OTLP_PROTOCOL", "http/protobuf"},
      {"OTEL_EXPORTER_OTLP_TRACES_ENDPOINT", "http://traces/path"},
      {"OTEL_EXPORTER_OTLP_TIMEOUT", "500"},
      {"OTEL_LOGS_EXPORTER", "none"},
      {"OTEL_METRIC_EXPORT_INTERVAL", "60000"}};

  const LoadedConfig standard = LoadWithOtel("trace_one_in = 1", variables);
  const LoadedConfig own =
      LoadWithOtel("otlp_endpoint = 'http://own:1'\nmetrics_interval_seconds = 3", variables);

  EXPECT_THAT(DestinationsOf(standard),
              ElementsAre("http http://all:4318/v1/metrics", "http http://traces/path", ""));
  EXPECT_EQ(standard.config.telemetry.destinations[0].timeout.count(), 500);
  EXPECT_EQ(standard.config.telemetry.metrics_interval_seconds, 60u);
  EXPECT_THAT(DestinationsOf(own), ElementsAre("grpc http://own:1", "grpc http://own:1", ""));
  EXPECT_EQ(own.config.telemetry.metrics_interval_seconds, 3u);
  EXPECT_EQ(DestinationsOf(LoadWithOtel("", {{"OTEL_EXPORTER_OTLP_ENDPOINT", "c:4317"}}))[0],
            "grpc https://c:4317");
}

TEST(OtelVariablesTest, SdkDisabledTurnsOffEvenAConfiguredCollector) {
  const LoadedConfig loaded = LoadWithOtel("otlp_endpoint = 'http://own:1'\ntrace_one_in = 1",
                                           {{"OTEL_SDK_DISABLED", "TRUE"}});

  EXPECT_EQ(loaded.config.telemetry.otlp_endpoint, "");
  EXPECT_THAT(loaded.warnings, ElementsAre(HasSubstr("OTEL_SDK_DISABLED")));
}

TEST(OtelVariablesTest, AnUnusableValueIsOneWarningThatDoesNotQuoteIt) {
  for (const char* name :
       {"OTEL_SDK_DISABLED", "OTEL_EXPORTER_OTLP_ENDPOINT", "OTEL_EXPORTER_OTLP_PROTOCOL",
        "OTEL_EXPORTER_OTLP_TIMEOUT", "OTEL_METRIC_EXPORT_INTERVAL", "OTEL_TRACES_EXPORTER"}) {
    const LoadedConfig loaded =
        LoadWithOtel("", {{name, "hidden"}, {"OTEL_EXPORTER_OTLP_LOGS_ENDPOINT", "http://c"}});

    EXPECT_THAT(loaded.warnings, ElementsAre(AllOf(HasSubstr(name), Not(HasSubstr("hidden")))));
  }
}

TEST(NodeConfigTest, TheInternalPortBeyondLoopbackNeedsASecret) {
  EXPECT_THAT(FlagError("--internal-addr", "10.0.0.1:7379"),
              AllOf(HasSubstr("--cluster-secret-file"), HasSubstr("--insecure-internal")));
}

TEST(NodeConfigTest, InsecureInternalOpensTheInternalPortWithAWarning) {
  const Result<LoadedConfig> loaded = LoadNodeConfig(
      {.file = "",
       .flags = {{"--internal-addr", "10.0.0.1:7379"}, {"--insecure-internal", "yes"}},
       .variables = {}});

  ASSERT_TRUE(loaded.has_value()) << loaded.error().message();
  EXPECT_THAT(loaded->warnings, ElementsAre(HasSubstr("insecure_internal")));
}

TEST(NodeConfigTest, ASecretIsReadWithoutItsFinalNewline) {
  const std::string secret(32, 's');
  const std::string file = WriteFile(".secret", secret + "\n");

  const Result<LoadedConfig> loaded = LoadNodeConfig(
      {.file = "",
       .flags = {{"--internal-addr", "10.0.0.1:7379"}, {"--cluster-secret-file", file}},
       .variables = {}});

  ASSERT_TRUE(loaded.has_value()) << loaded.error().message();
  EXPECT_EQ(loaded->config.cluster_secret, secret);
  EXPECT_THAT(loaded->warnings, IsEmpty());
}

TEST(NodeConfigTest, AShortSecretIsRefusedWithoutShowingIt) {
  const std::string file = WriteFile(".secret", "short-secret\n");

  EXPECT_THAT(FlagError("--cluster-secret-file", file),
              AllOf(HasSubstr("at least 32"), Not(HasSubstr("short-secret"))));
}

// It may have the environment of a server, on another machine, and less rights than the server.
TEST(NodeConfigTest, WhoAsksANodeNeedsItsAddressAndSecretAlone) {
  const std::string secret(32, 's');

  const Result<NodeConfig> config = LoadOperatorConfig(
      {.file = "",
       .flags = {{"--internal-addr", "10.0.0.1:7379"}},
       .variables = {{"SESHAT_INTERNAL_ADDR", "127.0.0.1:1"},
                     {"SESHAT_CLUSTER_SECRET_FILE", WriteFile(".secret", secret)},
                     {"SESHAT_PASSWORD_FILE", "/nonexistent"},
                     {"SESHAT_BOOTSTRAP", "yes"}}});

  ASSERT_TRUE(config.has_value()) << config.error().message();
  EXPECT_EQ(config->internal_addr.ToString(), "10.0.0.1:7379");
  EXPECT_EQ(config->cluster_secret, secret);
}

TEST(NodeConfigTest, AnEmptyOrMissingPasswordFileIsRefused) {
  EXPECT_THAT(FlagError("--password-file", WriteFile(".password", "\n")),
              HasSubstr("password_file"));
  EXPECT_THAT(FlagError("--password-file", "/nonexistent"), HasSubstr("/nonexistent"));
}

TEST(NodeConfigTest, APasswordFileIsReadAsAnEditorShowsIt) {
  for (const std::string& saved :
       std::vector<std::string>{"p w", "p w\r\n\r\n", "\xef\xbb\xbfp w\n", "\n p w \t\r\n",
                                std::string("\xff\xfep\0 \0w\0\r\0\n\0", 12),
                                std::string("\xfe\xff\0p\0 \0w\0\n", 10)}) {
    const std::string file = WriteFile(".password", saved);
    EXPECT_EQ(Load({.file = "", .flags = {{"--password-file", file}}, .variables = {}}).password,
              "p w");
  }
  for (const char* blank : {"\xef\xbb\xbf\r\n", " \n", "\xff\xfe"}) {
    EXPECT_THAT(FlagError("--password-file", WriteFile(".password", blank)), HasSubstr("blank"));
  }
}

TEST(NodeConfigTest, ASecretKeepsItsByteOrderMarkWithAWarning) {
  const std::string secret = "\xef\xbb\xbf" + std::string(32, 's');
  const std::string file = WriteFile(".secret", secret + "\r\n");
  std::filesystem::permissions(file, std::filesystem::perms::all);

  const Result<LoadedConfig> loaded =
      LoadNodeConfig({.file = "", .flags = {{"--cluster-secret-file", file}}, .variables = {}});

  ASSERT_TRUE(loaded.has_value());
  EXPECT_EQ(loaded->config.cluster_secret, secret);
  EXPECT_THAT(loaded->warnings, ElementsAre(HasSubstr("chmod"), HasSubstr("byte order mark")));
}

TEST(NodeConfigTest, AVariableThatIsUnsafeToIgnoreIsRefused) {
  const auto load = [](const char* name) {
    return LoadNodeConfig({.file = "", .flags = {}, .variables = {{name, "tcp://me:hidden@host"}}});
  };
  for (const char* name :
       {"SESHAT_PASSWORD", "SESHAT_REQUIREPASS", "SESHAT_CLUSTER_SECRET", "SESHAT_TLS_CERT",
        "SESHAT_DATADIR", "SESHAT_CONFIG_FILE", "SESHAT_TELEMETRY_OTLP_ENDPOINT"}) {
    ASSERT_FALSE(load(name).has_value()) << name;
    EXPECT_THAT(load(name).error().message(),
                testing::AllOf(HasSubstr(name), testing::Not(HasSubstr("hidden"))));
  }
  for (const char* name : {"SESHAT_PORT", "SESHAT_SERVICE_PORT_TLS", "SESHAT_AUTH_SERVICE_HOST",
                           "SESHAT_AUTH_PORT", "SESHAT_TLS_PORT_6380_TCP_ADDR", "SESHAT_BINARY"}) {
    EXPECT_TRUE(load(name).has_value()) << name;
  }
}

TEST(NodeConfigTest, ClientsBeyondLoopbackWithoutAPasswordAreAWarning) {
  const Result<LoadedConfig> loaded =
      LoadNodeConfig({.file = "", .flags = {{"--client-addr", "10.0.0.1:6379"}}, .variables = {}});

  ASSERT_TRUE(loaded.has_value());
  EXPECT_THAT(loaded->warnings, ElementsAre(HasSubstr("protected mode")));
}

TEST(EndpointTest, LoopbackIsKnownInEveryForm) {
  for (const char* host : {"127.0.0.1", "127.9.9.9", "::1", "localhost"}) {
    EXPECT_TRUE((Endpoint{host, 1}.IsLoopback())) << host;
  }
  for (const char* host : {"128.0.0.1", "0.0.0.0", "::", "example.org", "127.0.0.1.example.org"}) {
    EXPECT_FALSE((Endpoint{host, 1}.IsLoopback())) << host;
  }
}

TEST(EndpointTest, AnIpv6AddressKeepsItsBrackets) {
  const Result<Endpoint> endpoint = ParseEndpoint("[::1]:6379");

  ASSERT_TRUE(endpoint.has_value());
  EXPECT_EQ(endpoint->host, "::1");
  EXPECT_EQ(endpoint->ToString(), "[::1]:6379");
}

}  // namespace
}  // namespace seshat
