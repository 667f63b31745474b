// REPLCONF and SYNC, as far as `redis-cli --rdb` needs them. A node has no stream of commands that
// a Redis replica could follow.
#include <fmt/format.h>

#include <cstddef>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "handlers/node_commands.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/hmac.h"
#include "seshat/keyspace/error_replies.h"
#include "seshat/scripting/script_text.h"

namespace seshat {
namespace {

Reply ConfigureReplica(Session& session, Arguments arguments) {
  if (arguments.size() % 2 == 0) return SyntaxError();
  ReplicaOptions options = session.replica;
  for (std::size_t i = 1; i < arguments.size(); i += 2) {
    const auto is = [&](std::string_view name) { return EqualsIgnoringCase(arguments[i], name); };
    const std::string_view value = arguments[i + 1];
    if (is("capa")) {
      options.takes_end_mark |= EqualsIgnoringCase(value, "eof");
    } else if (is("rdb-only")) {
      if (value != "0" && value != "1") return NotAnInteger();
      options.only_file = value == "1";
    } else if (is("rdb-filter-only")) {
      if (!EqualsIgnoringCase(value, "functions"))
        return Reply::Error("ERR rdb-filter-only supports only 'functions'");
      options.only_functions = true;
    } else if (!is("listening-port") && !is("ip-address") && !is("version")) {
      return ErrorQuoting(fmt::format("ERR Unrecognized REPLCONF option: {}",
                                      QuotableText(arguments[i].substr(0, 128))));
    }
  }
  session.replica = options;
  return Reply::Ok();
}

std::optional<Reply> RefuseSync(Session& session, Arguments /*arguments*/) {
  if (!session.replica.only_file || !session.replica.takes_end_mark ||
      !session.node->env.ports.export_to_client) {
    return Reply::Error(
        "ERR Seshat cannot have Redis replicas; use redis-cli --rdb (6.2 or later) or seshat "
        "export");
  }
  if (session.IsSubscribed() || session.tracking || session.is_monitor) {
    return Reply::Error("ERR SYNC is not allowed on a connection that receives messages");
  }
  return std::nullopt;
}

Future<Reply> Sync(const AsyncCall& call) {
  // It announces the file and ends it, so no client may be able to store it in a key.
  const std::string mark = Sha1Hex(UnpredictableBytes(20));
  // It is sent with the first bytes, so that an export that cannot begin is an ordinary error.
  const auto announcement = std::make_shared<std::string>("$EOF:" + mark + "\r\n");
  ClientExport client;
  client.only_functions = call.replica.only_functions;
  client.send = [inbox = call.inbox, announcement](std::string_view bytes,
                                                   UniqueFunction<void()> sent) {
    inbox->PutRaw(std::exchange(*announcement, {}).append(bytes), std::move(sent));
  };
  const Future<Status> exported;
  call.node->env.ports.export_to_client(std::move(client),
                                        call.calls.lane().Bind(PromiseOf(exported)));
  const Status status = co_await exported;
  if (!status && !announcement->empty()) co_return Reply::Error("ERR " + status.error().message());
  if (status) call.inbox->PutRaw(mark, [] {});
  call.inbox->Put(ClientOrder::kClose);
  Reply nothing;
  nothing.type = Reply::Type::kNone;
  if (!status) nothing.text = "ERR";  // for the audit log
  co_return nothing;
}

}  // namespace

std::span<const CommandSpec> SyncCommands() {
  constexpr auto kAdmin = CommandFlag::kAdmin | CommandFlag::kNoScript;
  static constexpr CommandSpec kCommands[] = {
      NodeCommand("replconf", -1, kAdmin | kAnyTime | CommandFlag::kAllowBusy, {},
                  ConfigureReplica),
      NodeCommand("sync", 1,
                  kAdmin | CommandFlag::kNoAsyncLoading | CommandFlag::kNoMulti |
                      CommandFlag::kAlone | CommandFlag::kAudited,
                  {}, nullptr, {.answer_locally = RefuseSync, .serve_async = Sync}),
  };
  return kCommands;
}

}  // namespace seshat
