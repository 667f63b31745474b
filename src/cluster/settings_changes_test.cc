// Cluster settings in the state and the log of the system group.
#include "seshat/cluster/settings_changes.h"

#include <gtest/gtest.h>

#include "seshat/cluster/cluster_records.h"

namespace seshat {
namespace {

ClusterState StateWithSettings() {
  ClusterState state;
  state.feature_level = kFeatureLevelResilient;
  ApplySettingsChange({{"kept", "1"}, {"removed", "2"}}, state);
  return state;
}

TEST(SettingsChangesTest, AnEmptyValueDiffersFromARemoval) {
  ClusterState state = StateWithSettings();
  const Result<SystemCommand> command =
      DecodeSystemCommand(EncodeSettingsChange({{"empty", ""}, {"removed", std::nullopt}}));
  ASSERT_TRUE(command.has_value());

  const Reply reply = ApplySettingsChange(std::get<SettingsChange>(*command), state);

  const ClusterSettings expected{2, {{"empty", {"", 2}}, {"kept", {"1", 1}}}};
  EXPECT_EQ(state.settings, expected);
  EXPECT_NE(state, StateWithSettings());  // or the state machine would not store it
  EXPECT_EQ(DecodeClusterSettings(reply.text), expected);
}

TEST(SettingsChangesTest, ARefusalChangesNothing) {
  ClusterState state = StateWithSettings();

  EXPECT_TRUE(
      ApplySettingsChange({{"kept", "9"}, {"large", std::string(32 << 10, 'x')}}, state).IsError());
  state.feature_level = kFeatureLevelBounded;
  EXPECT_TRUE(ApplySettingsChange({{"kept", "9"}}, state).IsError());

  EXPECT_EQ(state.settings, StateWithSettings().settings);
}

TEST(SettingsChangesTest, TheStoredRowAndARestoredClusterKeepThem) {
  const ClusterState state = StateWithSettings();
  ClusterState read;

  ASSERT_TRUE(DecodeSettingsRow(EncodeSettingsRow(state), read).has_value());

  EXPECT_EQ(RefoundedClusterState(read, "another", {}).settings, state.settings);
}

TEST(SettingsChangesTest, AClusterWithoutThemWritesTheRowOfEarlierReleases) {
  ClusterState state;
  state.feature_level = kFeatureLevelBounded;
  state.limits.key_bytes_max = 5;
  state.limits.value_bytes_max = 6;

  EXPECT_EQ(EncodeSettingsRow(state), "\x08\x01\x10\x03\x18\x05\x20\x06");
}

}  // namespace
}  // namespace seshat
