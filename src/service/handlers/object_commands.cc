// OBJECT as clients call it. Accesses are not replicated, so IDLETIME and FREQ ask every node.
#include <algorithm>
#include <span>
#include <string_view>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/cross_shard/routing_stage.h"
#include "seshat/routing/node_calls.h"

namespace seshat {
namespace {

Reply IdleTimeOnNode(Routing& routing, Arguments arguments) {
  return Reply::Integer(routing.clients.access_times.IdleSeconds(arguments[2], routing.env.Now()));
}

Reply ShortestIdleTime(std::span<const Reply> replies) {
  return Reply::Integer(std::ranges::min_element(replies, {}, &Reply::integer)->integer);
}

Future<Reply> ObjectExists(const AsyncCall& call) {
  const std::vector<std::string_view> exists = {"exists", call.command.arguments.view()[2]};
  return RouteCommand(call.calls, call.client, call.database, exists);
}

Future<Reply> IdleTime(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  Reply found = co_await ObjectExists(call);
  if (found.IsError()) co_return found;
  if (found.integer == 0) co_return Reply::Null();
  co_return co_await AskAllNodes(call.calls, *call.command.spec, arguments);
}

Reply FrequenciesOnNode(Routing& routing, Arguments /*arguments*/) {
  return Reply::Bulk(routing.clients.traffic.frequencies().Encode(routing.env.Now()));
}

Reply FrequenciesOfOthers(std::span<const Reply> replies) {
  Reply tables = Reply::Bulk("");
  for (const Reply& reply : replies.subspan(1)) {
    if (!reply.IsError()) tables.text += reply.text;
  }
  return tables;
}

Future<Reply> Frequency(const AsyncCall& call) {
  const Arguments arguments = call.command.arguments.view();
  Reply found = co_await ObjectExists(call);
  if (found.IsError()) co_return found;
  if (found.integer == 0) co_return Reply::Null();
  if (call.node->env.settings.samples_per_second == 0)
    co_return Reply::Error("ERR access frequency not tracked: traffic-samples-per-second is 0");
  KeyFrequencies& frequencies = call.node->clients.traffic.frequencies();
  if (!frequencies.KnowsOthers(call.calls.Now())) {
    const Reply tables = co_await AskAllNodes(call.calls, *call.command.spec, arguments);
    frequencies.SetOthers(tables.text, call.calls.Now());
  }
  co_return Reply::Integer(
      frequencies.CounterOf(HashOfKey(call.database, arguments[2]), call.calls.Now()));
}

std::vector<CommandSpec> ObjectSubcommands() {
  const std::span<const CommandSpec> of_data = DataCommandTable().Find("object")->subcommands;
  std::vector<CommandSpec> rows(of_data.begin(), of_data.end());
  const auto serve = [&](std::string_view name, const NodePolicy& policy) {
    CommandSpec& row = *std::ranges::find(rows, name, &CommandSpec::Name);
    row.flags = row.flags | CommandFlag::kAlone;
    row.node = policy;
  };
  serve("freq", {.serve_async = Frequency,
                 .on_each_node = FrequenciesOnNode,
                 .combine = FrequenciesOfOthers});
  serve("idletime",
        {.serve_async = IdleTime, .on_each_node = IdleTimeOnNode, .combine = ShortestIdleTime});
  return rows;
}

}  // namespace

std::span<const CommandSpec> ObjectCommands() {
  static const std::vector<CommandSpec> kSubcommands = ObjectSubcommands();
  static const CommandSpec kObject{.full_name = "object", .arity = -2, .subcommands = kSubcommands};
  return {&kObject, 1};
}

}  // namespace seshat
