// MIGRATE. Redis blocks all clients while it talks to the target. Here the keys are watched
// instead, and deleted only if they have not changed since they were read. Keys that have changed
// are sent again.
#include <fmt/format.h>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/cross_shard/routing_stage.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

constexpr std::size_t kMigrateAttemptsMax = 5;
constexpr std::size_t kMigrateOptionsAt = 6;
constexpr std::int64_t kMigrateTimeoutMaxMs = 3'600'000;

struct MigrateOptions {
  ServerCall target = {};  // without commands
  std::vector<std::string_view> keys = {};
  bool copies = false;
  bool replaces = false;
};

// Throws error replies.
MigrateOptions ParseMigrate(Arguments arguments) {
  MigrateOptions options;
  options.keys = {arguments[3]};
  for (OptionCursor cursor(arguments, kMigrateOptionsAt); !cursor.empty();) {
    if (cursor.TakeFlags({{"copy", &options.copies}, {"replace", &options.replaces}})) continue;
    if (const bool has_user = cursor.Take("auth2", 2); has_user || cursor.Take("auth", 1)) {
      const Arguments credentials = cursor.Next(has_user ? 2 : 1);
      options.target.setup = {{"AUTH"}};
      options.target.setup[0].insert(options.target.setup[0].end(), credentials.begin(),
                                     credentials.end());
      continue;
    }
    cursor.Expect("keys");
    if (!arguments[3].empty()) {
      ThrowError(
          "ERR When using MIGRATE KEYS option, the key argument must be set to the empty string");
    }
    const Arguments keys = cursor.Next(cursor.rest().size());
    options.keys.assign(keys.begin(), keys.end());
  }
  const std::int64_t timeout_ms = std::min(ToInteger(arguments[5]), kMigrateTimeoutMaxMs);
  options.target.timeout = std::chrono::milliseconds(timeout_ms > 0 ? timeout_ms : 1000);
  options.target.setup.push_back({"SELECT", std::to_string(ToInteger(arguments[4]))});
  const std::int64_t port = ToInteger(arguments[2]);
  if (port < 1 || port > UINT16_MAX) ThrowError(kNotAnIntegerText);
  options.target.host = arguments[1];
  options.target.port = static_cast<std::uint16_t>(port);
  return options;
}

std::vector<std::string_view> KeysOfMigrate(Arguments arguments) {
  for (OptionCursor cursor(arguments, kMigrateOptionsAt); !cursor.empty();) {
    if (cursor.Take("keys")) return {cursor.rest().begin(), cursor.rest().end()};
    cursor.Skip({{"auth", 1}, {"auth2", 2}});
  }
  return {arguments[3]};
}

bool IsMigrateSecret(Arguments arguments, std::size_t position) {
  for (OptionCursor cursor(arguments, kMigrateOptionsAt); !cursor.empty();) {
    if (cursor.Take("keys")) break;
    const std::size_t keyword = arguments.size() - cursor.rest().size();
    cursor.Skip({{"auth", 1}, {"auth2", 2}});
    if (position > keyword && position < arguments.size() - cursor.rest().size()) return true;
  }
  return false;
}

std::optional<Reply> CheckMigrate(Arguments arguments) {
  try {
    ParseMigrate(arguments);
    return std::nullopt;
  } catch (CommandError& error) {
    return std::move(error.reply);
  }
}

// Threads: owned by the lane's executor. Lifetime: must not outlive `call`.
class Migration {
 public:
  explicit Migration(const AsyncCall& call)
      : call_(call), options_(ParseMigrate(call.command.arguments.view())) {
    std::ranges::sort(options_.keys);
    const auto repeated = std::ranges::unique(options_.keys);
    options_.keys.erase(repeated.begin(), repeated.end());
    for (const std::string_view name : options_.keys) keys_.push_back({.name = name});
  }

  Future<Reply> Run() {
    for (std::size_t attempt = 0; attempt < kMigrateAttemptsMax; ++attempt) {
      SESHAT_CO_TRY(co_await Read());
      const bool has_keys = std::ranges::any_of(keys_, &Key::exists);
      SESHAT_CO_TRY(co_await Send());
      if (!has_keys && attempt == 0) co_return Reply::Simple("NOKEY");
      if (!has_keys) co_return outcome_;
      const Reply deleted = co_await DeleteIfUnchanged();
      if (deleted.IsError()) co_return deleted;
      if (!deleted.IsNull()) co_return outcome_;
    }
    co_return Reply::Error(
        "ERR the keys kept changing during MIGRATE; they are still here, and the target has older "
        "copies");
  }

 private:
  struct Key {
    std::string_view name = {};
    Revision revision = {};
    bool exists = false;
    std::int64_t ttl_ms = 0;  // 0: none
    std::string payload = {};
    bool is_on_target = false;  // put there by this command
  };

  Stage::Answer Unsent(std::string_view name, std::string encoded, ForwardKind kind) const {
    Stage::Answer answer;
    answer.spec = call_.node->env.commands.Find(name);
    answer.unsent =
        std::make_unique<UnsentCommand>(UnsentCommand{.encoded = std::move(encoded), .kind = kind});
    return answer;
  }

  Stage::Answer UnsentRead(Arguments arguments) const {
    return Unsent(arguments[0], EncodeClientCommand(call_.database, arguments),
                  ForwardKind::kReads);
  }

  // Gives an array of their replies, or the first error.
  Future<Reply> Route(std::vector<Stage::Answer> commands) const {
    StageSetup setup = call_.calls.setup();
    setup.client = call_.client;
    setup.started_at = call_.calls.Now();
    const auto stage =
        std::make_shared<RoutingStage>(std::move(setup), std::move(commands), std::nullopt);
    const Future<std::vector<Stage::Answer>> answered;
    stage->Launch(PromiseOf(answered));
    std::vector<Stage::Answer> answers = co_await answered;
    std::vector<Reply> replies;
    for (Stage::Answer& answer : answers) {
      replies.push_back(answer.encoded.empty() ? std::move(answer.reply) : answer.Decoded());
      if (replies.back().IsError()) co_return std::move(replies.back());
    }
    co_return Reply::Array(std::move(replies));
  }

  Future<Reply> Read() {
    std::size_t bytes = 0;
    for (Key& key : keys_) {
      std::vector<Stage::Answer> reads;
      for (const std::string_view name : {"watch", "pttl", "dump"})
        reads.push_back(UnsentRead(std::array{name, key.name}));
      Reply read = co_await Route(std::move(reads));
      if (read.IsError()) co_return read;
      key.revision = Revision(static_cast<std::uint64_t>(read.items[0].items.at(0).integer));
      const std::int64_t ttl_ms = read.items[1].integer;
      key.ttl_ms = ttl_ms < 0 ? 0 : std::max<std::int64_t>(ttl_ms, 1);
      key.exists = !read.items[2].IsNull();
      key.payload = std::move(read.items[2].text);
      bytes += key.payload.size();
      if (bytes > call_.node->env.options.reply_bytes_max)
        co_return Reply::Error("ERR the values are too large for one MIGRATE; name fewer keys");
      charge_.Set(bytes);
    }
    co_return Reply::Ok();
  }

  // Keeps only the keys that are on the target afterwards.
  Future<Reply> Send() {
    std::erase_if(keys_, [](const Key& key) { return !key.exists && !key.is_on_target; });
    if (keys_.empty()) co_return Reply::Ok();
    ServerCall call = options_.target;
    for (Key& key : keys_) call.commands.push_back(CommandFor(key));
    const Future<Result<std::vector<Reply>>> called;
    call_.node->env.ports.call_server(std::move(call), call_.calls.lane().Bind(PromiseOf(called)));
    const Result<std::vector<Reply>> replies = co_await called;
    if (!replies) co_return ErrorQuoting("IOERR " + replies.error().message());
    for (std::size_t i = 0; i < keys_.size(); ++i) {
      const Reply& reply = replies->at(i);
      keys_[i].is_on_target = keys_[i].exists && !reply.IsError();
      if (reply.IsError() && !outcome_.IsError())
        outcome_ = ErrorQuoting("ERR Target instance replied with error: " + reply.text);
    }
    std::erase_if(keys_, [](const Key& key) { return !key.is_on_target; });
    co_return Reply::Ok();
  }

  ServerCall::Command CommandFor(Key& key) const {
    if (!key.exists) return {"DEL", std::string(key.name)};
    ServerCall::Command restore = {"RESTORE", std::string(key.name), std::to_string(key.ttl_ms)};
    restore.push_back(std::move(key.payload));
    if (options_.replaces || key.is_on_target) restore.emplace_back("REPLACE");
    return restore;
  }

  // Null: a key has changed. With COPY it only checks that.
  Future<Reply> DeleteIfUnchanged() const {
    if (keys_.empty()) co_return Reply::Ok();
    std::vector<WatchedKey> watched;
    std::vector<std::string_view> words = {options_.copies ? "exists" : "del"};
    for (const Key& key : keys_) {
      watched.push_back({.database = call_.database, .key = key.name, .revision = key.revision});
      words.push_back(key.name);
    }
    const std::array commands = {EncodeClientCommand(call_.database, words)};
    std::vector<Stage::Answer> transaction;
    transaction.push_back(
        Unsent("exec", EncodeTransaction(watched, commands), ForwardKind::kWrites));
    Reply reply = co_await Route(std::move(transaction));
    if (reply.IsError()) co_return reply;
    const Reply& executed = reply.items.at(0);
    co_return executed.IsNull() ? Reply::Null() : executed.items.at(0);
  }

  const AsyncCall& call_;
  MigrateOptions options_;
  std::vector<Key> keys_;
  Reply outcome_ = Reply::Ok();  // or the target's first error
  MemoryCharge charge_{&call_.client->memory, MemoryUse::kReads};
};

Future<Reply> Migrate(const AsyncCall& call) {
  if (!call.node->env.ports.call_server)
    co_return Reply::Error("ERR this node cannot migrate keys");
  Migration migration(call);
  co_return co_await migration.Run();
}

std::string AuditedTarget(const AuditedCall& call) {
  if (CheckMigrate(call.arguments)) return {};
  return fmt::format("{}:{}", call.arguments[1], call.arguments[2]);
}

}  // namespace

std::span<const CommandSpec> MigrateCommands() {
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "migrate",
       .arity = -6,
       .flags = CommandFlag::kWrite | CommandFlag::kNoScript | CommandFlag::kNoMulti |
                CommandFlag::kMovableKeys | CommandFlag::kAlone | CommandFlag::kAudited,
       .categories = AclCategory::kKeyspace | AclCategory::kDangerous,
       .keys = {3, 3, 1},
       .find_keys = KeysOfMigrate,
       .node = {.is_secret = IsMigrateSecret,
                .check = CheckMigrate,
                .serve_async = Migrate,
                .audited_object = AuditedTarget}},
  };
  return kCommands;
}

}  // namespace seshat
