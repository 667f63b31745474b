#include "seshat/commands/expiry_hold.h"

#include "seshat/base/ascii_case.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {

Reply ControlExpiry(Transaction& txn, Arguments args) {
  Keyspace& rows = txn.rows();
  if (EqualsIgnoringCase(args[1], "status")) {
    return Reply::Simple(rows.applied().holds_expiry ? "held" : "active");
  }
  const bool holds = EqualsIgnoringCase(args[1], "hold");
  if (!holds && !EqualsIgnoringCase(args[1], "release")) ThrowSyntaxError();
  rows.HoldExpiry(holds);
  return Reply::Ok();
}

Reply RaiseRevisions(Transaction& txn, Arguments /*args*/) {
  Keyspace& rows = txn.rows();
  rows.RaiseRevisionToClock(txn.ToWall(txn.now()));
  rows.NoteChangeOfAllDatabases();
  return Reply::Ok();
}

std::span<const CommandSpec> ExpiryHoldCommands() {
  constexpr DataPolicy kPolicy{.slots = [](Arguments) { return SlotSet::All(); }};
  static constexpr CommandSpec kCommands[] = {
      {.full_name = "seshat.expiry",
       .arity = 2,
       .flags = CommandFlag::kWrite | CommandFlag::kNoScript,
       .categories = AclCategory::kKeyspace | AclCategory::kDangerous,
       .run = ControlExpiry,
       .data = kPolicy,
       .level = kFeatureLevelResilient},
      {.full_name = "seshat.raiserevisions",
       .arity = 1,
       .flags = CommandFlag::kWrite | CommandFlag::kNoScript,
       .categories = AclCategory::kKeyspace,
       .run = RaiseRevisions,
       .data = kPolicy,
       .level = kFeatureLevelKeptReplies},
  };
  return kCommands;
}

}  // namespace seshat
