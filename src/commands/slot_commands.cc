// The subcommands of CLUSTER that read keys. Source: Redis 7.0.15, cluster.c.
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_groups.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

bool IsSlotNumber(std::int64_t number) {
  return number >= 0 && std::cmp_less(number, kSlotCount);
}

// Until `visit` returns false.
void VisitKeysInSlot(Transaction& txn, std::int64_t number,
                     const std::function<bool(std::string_view key)>& visit) {
  const Slot slot(static_cast<std::uint16_t>(number));
  const RowRange rows = RowsOfSlots(RowKind::kValue, txn.place(), {slot, slot});
  txn.ScanKeys(rows.first, rows.end, [&](std::string_view row_key, std::string_view bytes) {
    return ReadHead(bytes).IsDue(txn.now()) || visit(UserKeyOf(row_key));
  });
}

Reply CountKeysInSlot(Transaction& txn, Arguments args) {
  const std::int64_t slot = ToInteger(args[2]);
  if (!IsSlotNumber(slot)) return Reply::Error("ERR Invalid slot");
  std::int64_t count = 0;
  VisitKeysInSlot(txn, slot, [&](std::string_view /*key*/) {
    ++count;
    return true;
  });
  return Reply::Integer(count);
}

Reply GetKeysInSlot(Transaction& txn, Arguments args) {
  const std::int64_t slot = ToInteger(args[2]);
  const std::int64_t count = ToInteger(args[3]);
  if (!IsSlotNumber(slot) || count < 0) return Reply::Error("ERR Invalid slot or number of keys");
  std::vector<Reply> keys;
  VisitKeysInSlot(txn, slot, [&](std::string_view key) {
    if (std::cmp_equal(keys.size(), count)) return false;
    txn.CountReply(key.size());
    keys.push_back(Reply::Bulk(std::string(key)));
    return true;
  });
  return Reply::Array(std::move(keys));
}

}  // namespace

std::span<const CommandSpec> SlotCommands() {
  static constexpr CommandSpec kSubcommands[] = {
      {"cluster|countkeysinslot", 3, CommandFlag::kStale, {}, {}, CountKeysInSlot},
      {"cluster|getkeysinslot", 4, CommandFlag::kStale, {}, {}, GetKeysInSlot},
  };
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "cluster", .arity = -2, .subcommands = kSubcommands},
  };
  return kCommands;
}

}  // namespace seshat
