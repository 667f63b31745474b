// MEMORY: what this node's allocator, clients and keys take. Source: Redis 7.0.15, object.c, for
// the names of the fields and what they mean.
#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "handlers/node_commands.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/clients/process_usage.h"

namespace seshat {
namespace {

// Bytes, but for `keys`.
struct MemoryPicture {
  ProcessUsage process;
  std::int64_t peak = 0;
  std::int64_t total = 0;
  std::int64_t at_start = 0;
  std::int64_t clients = 0;  // commands that wait for others of their connection
  std::int64_t keys = 0;
  std::vector<int> databases = {};  // that have keys

  // All but the data and what is held for it: caches, rows in memory, replies on their way.
  std::int64_t overhead() const { return std::min(at_start + clients, total); }
};

MemoryPicture TakePicture(const Subsystems& node) {
  MemoryPicture picture{.process = ReadProcessUsage()};
  const auto allocated = static_cast<std::int64_t>(picture.process.allocated_bytes);
  // The allocator remembers no peak; the operating system does.
  picture.peak = std::max(allocated, static_cast<std::int64_t>(picture.process.resident_bytes_max));
  picture.total = allocated;
  picture.at_start = static_cast<std::int64_t>(node.env.allocated_at_start);
  for (const auto& client : node.clients.registry.All()) {
    picture.clients += static_cast<std::int64_t>(client->memory.usage().total());
  }
  for (int i = 0; i < kDatabaseCount; ++i) {
    std::uint64_t keys = 0;
    for (const auto& [group, replica] : node.routing->router.Replicas()) {
      keys += replica.info->databases[static_cast<std::size_t>(i)].key_count.load();
    }
    if (keys > 0) picture.databases.push_back(i);
    picture.keys += static_cast<std::int64_t>(keys);
  }
  return picture;
}

double Ratio(std::uint64_t part, std::uint64_t whole) {
  return static_cast<double>(part) / static_cast<double>(std::max<std::uint64_t>(whole, 1));
}

std::int64_t Difference(std::uint64_t more, std::uint64_t less) {
  return static_cast<std::int64_t>(more) - static_cast<std::int64_t>(less);
}

// Some of Redis's fields are for what there is none of here: they are 0.
Reply Stats(Session& session, Arguments /*arguments*/) {
  const MemoryPicture picture = TakePicture(*session.node);
  const ProcessUsage& process = picture.process;
  std::vector<Reply> fields;
  const auto add = [&](std::string name, Reply value) {
    fields.push_back(Reply::Bulk(std::move(name)));
    fields.push_back(std::move(value));
  };
  const auto count = [&](std::string name, std::int64_t value) {
    add(std::move(name), Reply::Integer(value));
  };
  const auto compare = [&](const std::string& name, std::uint64_t more, std::uint64_t less,
                           std::string_view ratio = ".ratio") {
    add(name + std::string(ratio), Reply::Double(Ratio(more, less)));
    count(name + ".bytes", Difference(more, less));
  };
  count("peak.allocated", picture.peak);
  count("total.allocated", picture.total);
  count("startup.allocated", picture.at_start);
  count("replication.backlog", 0);
  count("clients.slaves", 0);
  count("clients.normal", picture.clients);
  for (const char* none : {"cluster.links", "aof.buffer", "lua.caches", "functions.caches"}) {
    count(none, 0);
  }
  for (int database : picture.databases) {
    std::vector<Reply> tables;
    for (const char* table : {"main", "expires", "slot-to-keys"}) {
      tables.push_back(Reply::Bulk(fmt::format("overhead.hashtable.{}", table)));
      tables.push_back(Reply::Integer(0));
    }
    add(fmt::format("db.{}", database), Reply::Map(std::move(tables)));
  }
  const std::int64_t since_start = std::max<std::int64_t>(picture.total - picture.at_start, 0);
  const std::int64_t data = picture.total - picture.overhead();
  count("overhead.total", picture.overhead());
  count("keys.count", picture.keys);
  count("keys.bytes-per-key", picture.keys == 0 ? 0 : since_start / picture.keys);
  count("dataset.bytes", data);
  const auto percent = [](std::int64_t part, std::int64_t whole) {
    return Reply::Double(
        100 * Ratio(static_cast<std::uint64_t>(part), static_cast<std::uint64_t>(whole)));
  };
  add("dataset.percentage", percent(data, since_start));
  add("peak.percentage", percent(picture.total, picture.peak));
  count("allocator.allocated", picture.total);
  count("allocator.active", static_cast<std::int64_t>(process.active_bytes));
  count("allocator.resident", static_cast<std::int64_t>(process.held_bytes));
  compare("allocator-fragmentation", process.active_bytes, process.allocated_bytes);
  compare("allocator-rss", process.held_bytes, process.active_bytes);
  compare("rss-overhead", process.resident_bytes, process.held_bytes);
  compare("fragmentation", process.resident_bytes, process.allocated_bytes, "");
  return Reply::Map(std::move(fields));
}

// Limits of Redis's doctor, below which nothing is worth a word.
Reply Doctor(Session& session, Arguments /*arguments*/) {
  constexpr std::int64_t kLittle = 5 << 20;
  constexpr std::int64_t kNotable = 10 << 20;
  constexpr std::int64_t kClientBytes = 200 << 10;
  const MemoryPicture picture = TakePicture(*session.node);
  const ProcessUsage& process = picture.process;
  if (picture.total < kLittle) {
    return Reply::Verbatim("The node uses too little memory to say anything about it.\n");
  }
  std::string report;
  if (process.resident_bytes_max > process.resident_bytes / 2 * 3) {
    report += fmt::format(
        "* The process once took {} MiB, more than 1.5 times what it uses now ({} MiB). MEMORY "
        "PURGE gives back what is unused.\n",
        process.resident_bytes_max >> 20, process.resident_bytes >> 20);
  }
  const std::int64_t unused = Difference(process.held_bytes, process.allocated_bytes);
  if (unused > kNotable && Ratio(process.held_bytes, process.allocated_bytes) > 1.4) {
    report += fmt::format(
        "* The allocator holds {} MiB beyond what is in use. MEMORY MALLOC-STATS "
        "shows by what; MEMORY PURGE gives back what it can.\n",
        unused >> 20);
  }
  const auto clients =
      static_cast<std::int64_t>(std::max<std::size_t>(session.node->clients.registry.size(), 1));
  if (picture.clients / clients > kClientBytes) {
    report +=
        "* Clients have more than 200 KiB of commands waiting, on average. CLIENT LIST shows "
        "whose.\n";
  }
  return Reply::Verbatim(report.empty() ? "Nothing is odd about this node's use of memory.\n"
                                        : std::move(report));
}

Reply MallocStats(Session& /*session*/, Arguments /*arguments*/) {
  std::string statistics = ReadAllocatorStatistics();
  return statistics.empty() ? Reply::Bulk("Stats not supported for the current allocator")
                            : Reply::Verbatim(std::move(statistics));
}

// Redis's clients wait for that. It may take long, so here nobody does.
Reply Purge(Session& session, Arguments /*arguments*/) {
  session.node->env.ports.background->Post(ReturnUnusedMemory);
  return Reply::Ok();
}

}  // namespace

std::span<const CommandSpec> MemoryCommands() {
  static const CommandSpec kSubcommands[] = {
      NodeCommand("memory|doctor", 2, {}, {}, Doctor),
      NodeCommand("memory|help", 2, kAnyTime, {}, TellHelp),
      NodeCommand("memory|malloc-stats", 2, {}, {}, MallocStats),
      NodeCommand("memory|purge", 2, {}, {}, Purge),
      NodeCommand("memory|stats", 2, {}, {}, Stats),
      *DataCommandTable().FindByFullName("memory|usage"),
  };
  static const CommandSpec kCommands[] = {
      {.full_name = "memory", .arity = -2, .subcommands = kSubcommands},
  };
  return kCommands;
}

}  // namespace seshat
