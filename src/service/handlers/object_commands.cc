// OBJECT as clients call it. Access times are not replicated, so IDLETIME asks every node.
#include <algorithm>
#include <span>
#include <string_view>
#include <vector>

#include "cross_shard/routing_stage.h"
#include "handlers/node_commands.h"
#include "routing/node_calls.h"
#include "seshat/apply/data_command_table.h"

namespace seshat {
namespace {

Reply IdleTimeOnNode(Routing& routing, Arguments arguments) {
  return Reply::Integer(routing.clients.access_times.IdleSeconds(arguments[2], routing.env.Now()));
}

Reply ShortestIdleTime(std::span<const Reply> replies) {
  return Reply::Integer(std::ranges::min_element(replies, {}, &Reply::integer)->integer);
}

Future<Reply> IdleTime(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  std::vector<std::string_view> exists(1, "exists");
  exists.push_back(arguments[2]);
  Reply found = co_await RouteCommand(call.calls, call.client, call.database, exists);
  if (found.IsError()) co_return found;
  if (found.integer == 0) co_return Reply::Null();
  co_return co_await AskAllNodes(call.calls, *call.command.spec, arguments);
}

std::vector<CommandSpec> ObjectSubcommands() {
  const std::span<const CommandSpec> of_data = DataCommandTable().Find("object")->subcommands;
  std::vector<CommandSpec> rows(of_data.begin(), of_data.end());
  CommandSpec& idle_time =
      *std::ranges::find(rows, std::string_view("idletime"), &CommandSpec::Name);
  idle_time.flags = idle_time.flags | CommandFlag::kAlone;
  idle_time.node = {
      .serve_async = IdleTime, .on_each_node = IdleTimeOnNode, .combine = ShortestIdleTime};
  return rows;
}

}  // namespace

std::span<const CommandSpec> ObjectCommands() {
  static const std::vector<CommandSpec> kSubcommands = ObjectSubcommands();
  static const CommandSpec kObject{.full_name = "object", .arity = -2, .subcommands = kSubcommands};
  return {&kObject, 1};
}

}  // namespace seshat
