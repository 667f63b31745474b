// What is special about a command comes from its row and its function, not from its name.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/commands/argument_reading.h"
#include "seshat/commands/command_inspection.h"
#include "seshat/commands/key_events.h"
#include "seshat/types/list.h"
#include "test_shard.h"
#include "waiting/wait_conditions.h"

namespace seshat {
namespace {

using Call = std::vector<std::string_view>;

// ENQUEUE key [URGENT] [BLOCK] element, a command that no table has.
Reply Enqueue(Transaction& txn, Arguments args) {
  if (OptionCursor(args, 2).Take("urgent", 1)) txn.event_names().name = "urgent";
  List(txn, args[1]).Insert({ListEnd::kRight, 0}, args.back());
  return Reply::Ok();
}

constexpr DataPolicy kEnqueuePolicy{
    .event = "queued",
    .slots = [](Arguments) { return SlotsOfPrefix("{index}"); },
    .blocks = [](Arguments args) { return args[2] == "BLOCK" ? Blocks::kAlways : Blocks::kNo; },
    .lesser_use = [](Arguments) { return std::optional(KeyUse{.changes = true}); }};
constexpr CommandSpec kEnqueue{"enqueue", -3, CommandFlag::kWrite, AclCategory::kList, {1, 1, 1},
                               Enqueue,   {}, kEnqueuePolicy};

const CommandSpec& RowOf(const Call& call) {
  return *DataCommandTable().Resolve(call).value();
}

class CommandRowsTest : public testing::Test {
 protected:
  CommandRowsTest() {
    store_.AddGroup(kTestGroup);
    rows_.ReportKeys(true);
  }

  // As "key:<class><event>", with blanks between them.
  std::string EventsOf(const CommandSpec& spec, const Call& call) {
    std::vector<KeyChange>& changes = rows_.events().changes;
    changes.clear();
    rows_.BeginCommand();
    Transaction txn(rows_, {.may_write = true});
    spec.run(txn, call);
    NameEvents(spec, call, txn.event_names(), changes);
    std::string text;
    for (const KeyChange& change : changes) {
      for (const KeyEvent& event : change.events) {
        text += (text.empty() ? "" : " ") + change.key + ":" + event.kind + event.name;
      }
    }
    return text;
  }
  std::string EventsOf(const Call& call) { return EventsOf(RowOf(call), call); }

 private:
  MemoryStateStore store_;
  const std::unique_ptr<RowSource> source_ = MakeStoreRows(store_, kTestGroup);
  Keyspace rows_{*source_, AppliedState()};
};

TEST_F(CommandRowsTest, ANewRowAndItsFunctionNameTheEvents) {
  EXPECT_EQ(EventsOf(kEnqueue, {"ENQUEUE", "q", "a"}), "q:nnew q:lqueued");
  EXPECT_EQ(EventsOf(kEnqueue, {"ENQUEUE", "q", "URGENT", "b"}), "q:lurgent");
}

TEST_F(CommandRowsTest, ANewRowSetsScopeBlockingAndKeyUse) {
  const Call call = {"ENQUEUE", "q", "a"};
  SlotSet slots;
  slots.Add(SlotOf("q"));
  slots.Add(SlotOf("index"));

  EXPECT_EQ(ScopeOf(kEnqueue, call).slots, slots);
  EXPECT_FALSE(UsedKeysOf(kEnqueue, call).at(0).use.reads);
  EXPECT_FALSE(AsksToBlock(kEnqueue, call));
  EXPECT_TRUE(IsSureToBlock(kEnqueue, Call{"ENQUEUE", "q", "BLOCK", "a"}));
}

TEST_F(CommandRowsTest, MovesAndStoresHaveRedissEvents) {
  EventsOf({"RPUSH", "a", "1"});

  EXPECT_EQ(EventsOf({"LMOVE", "a", "a", "LEFT", "RIGHT"}), "a:lrpush a:llpop");
  EXPECT_EQ(EventsOf({"RPOPLPUSH", "a", "b"}), "b:nnew b:llpush a:lrpop a:gdel");
  EXPECT_EQ(EventsOf({"RENAME", "b", "c"}), "b:grename_from c:nnew c:grename_to");
  EXPECT_EQ(EventsOf({"SUNIONSTORE", "c", "none"}), "c:gdel");
}

TEST_F(CommandRowsTest, JsonChangesAreModuleEvents) {
  EXPECT_EQ(EventsOf({"JSON.SET", "j", "$", "[1,[]]"}), "j:nnew j:djson.set");
  EXPECT_EQ(EventsOf({"JSON.NUMINCRBY", "j", "$.*", "1"}), "j:djson.numincrby");
  EXPECT_EQ(EventsOf({"JSON.ARRPOP", "j", "$.*"}), "");
  EXPECT_EQ(EventsOf({"JSON.FORGET", "j"}), "j:djson.del j:gdel");
}

TEST_F(CommandRowsTest, OnlyTheBlockOptionAsksToBlock) {
  const auto blocks = [](const Call& call) { return RowOf(call).data.blocks(call); };
  const Call pop = {"BLPOP", "a", "0"};

  EXPECT_EQ(blocks({"XREAD", "STREAMS", "block", "0"}), Blocks::kNo);
  EXPECT_EQ(blocks({"XREADGROUP", "GROUP", "block", "c", "STREAMS", "s", ">"}), Blocks::kNo);
  EXPECT_EQ(blocks({"XREAD", "BLOCK", "0", "STREAMS", "s", "t", "0", "$"}), Blocks::kIfEmpty);
  EXPECT_EQ(blocks({"XREAD", "COUNT", "1", "BLOCK", "0", "STREAMS", "s", "$"}), Blocks::kAlways);
  EXPECT_FALSE(AsksToBlock(RowOf(pop), pop));
}

TEST_F(CommandRowsTest, ABlockedClientWaitsForTheKeysOfItsRow) {
  const auto count = [](const Call& call) { return WaitConditionsOf({.arguments = call}).size(); };

  EXPECT_EQ(count({"BLPOP", "a", "b", "0"}), 2);
  EXPECT_EQ(count({"BLMOVE", "a", "b", "LEFT", "LEFT", "0"}), 1);
}

TEST_F(CommandRowsTest, RowsSayWhenACallReadsOtherKeys) {
  const auto error = [](const Call& call) {
    return std::string(RowOf(call).data.other_keys_error(call));
  };

  EXPECT_EQ(error({"SORT", "k", "BY", "nosort", "STORE", "get", "ALPHA"}), "");
  EXPECT_THAT(error({"SORT_RO", "k", "BY", "w*", "GET", "#"}), testing::StartsWith("ERR BY "));
  EXPECT_THAT(error({"SORT", "k", "GET", "#"}), testing::StartsWith("ERR GET "));
  EXPECT_THAT(error({"SESHAT.RANGE", "p"}), testing::StartsWith("NOPERM "));
}

// The executor gives a budget to exactly these.
TEST_F(CommandRowsTest, EveryCommandOfAClientHasACategoryOrSubcommands) {
  for (const auto rows : DataCommands()) {
    for (const CommandSpec& spec : rows) {
      EXPECT_TRUE(spec.categories != AclCategory::kNone || !spec.subcommands.empty())
          << spec.full_name;
    }
  }
}

TEST(OptionCursorTest, AKeywordWithoutItsValuesIsNotTaken) {
  const Call call = {"CMD", "Nx", "ch", "LIMIT", "1"};
  OptionCursor cursor(call, 1);
  bool if_absent = false;
  bool counts = false;

  EXPECT_TRUE(cursor.TakeFlags({{"ch", &counts}, {"nx", &if_absent}}));
  EXPECT_TRUE(if_absent && counts);
  EXPECT_FALSE(cursor.Take("limit", 2));
  EXPECT_THROW(cursor.Next(3), CommandError);
  cursor.Skip({{"limit", 2}});
  EXPECT_TRUE(cursor.empty());
}

}  // namespace
}  // namespace seshat
