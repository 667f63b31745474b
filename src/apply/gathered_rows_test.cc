#include "seshat/apply/gathered_rows.h"

#include <gtest/gtest.h>

#include <array>
#include <string>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/script_round.h"
#include "seshat/v1/shard.pb.h"
#include "test_shard.h"

namespace seshat {
namespace {

// A shard on another node, which counts the round trips to it.
class RemoteShard final : public ShardAccess {
 public:
  GroupId ShardOf(Slot /*slot*/) const override { return kTestGroup; }
  const ChangeTable* ChangesOf(GroupId /*shard*/) const override { return nullptr; }
  bool Fetch(GroupId /*shard*/, const v1::FetchRequest& request, v1::FetchReply& reply) override {
    ++fetches;
    // Nothing changes meanwhile, and the shard keeps no table of changes to prove it.
    v1::FetchRequest unchecked = request;
    unchecked.clear_validate();
    const Reply fetched = shard.Run({std::string(kFetch), unchecked.SerializeAsString()});
    if (!reply.ParseFromString(fetched.text)) return false;
    reply.set_is_valid(true);
    return true;
  }

  Reply Get(std::string_view key) {
    GatheredRows rows(shard.store(), *this, {});
    const std::array<std::string_view, 2> arguments{"GET", key};
    const auto round = ScriptRound::Begin(shard.store(), rows, {}, kFeatureLevelMax);
    return round->Call(*DataCommandTable().Find("get"), 0, arguments).value();
  }

  TestShard shard;
  std::size_t fetches = 0;
};

TEST(GatheredRowsTest, TheHolesOfASparseStringCostNoRoundTrips) {
  constexpr std::size_t kBytes = 16 << 20;
  for (const std::size_t distance : {kBytes, std::size_t{100'000}, std::size_t{20'000}}) {
    RemoteShard remote;
    for (std::size_t offset = 0; offset <= kBytes; offset += distance) {
      remote.shard.Run({"SETRANGE", "sparse", std::to_string(offset), std::to_string(offset)});
    }

    const Reply reply = remote.Get("sparse");

    EXPECT_TRUE(reply == remote.shard.RunLine("GET sparse")) << ToText(reply).substr(0, 100);
    EXPECT_LT(remote.fetches, 100U) << distance;
  }
}

}  // namespace
}  // namespace seshat
