#include "seshat/operations/node_health.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

GroupStatus Behind(std::uint64_t entries) {
  GroupStatus status;
  status.group = kFirstDataGroup;
  status.core.leader = NodeId(2);
  status.has_quorum = true;
  status.applied_index = LogIndex(50);
  status.known_commit = LogIndex(50 + entries);
  status.snapshot_index = LogIndex(40);
  return status;
}

TEST(GroupReportTest, ALagIsExplainedByTheSnapshotThatIsBeingFetched) {
  GroupStatus status = Behind(1000);
  EXPECT_EQ(ReportOf(status).problem(), "1000 entries behind");
  EXPECT_EQ(ReportOf(status).snapshot(), 40);
  EXPECT_EQ(ReportOf(status).fetching_snapshot(), 0);

  status.fetching =
      FetchStatus{.index = LogIndex(900), .keys = 30, .rows_received = 31, .bytes_received = 500};

  EXPECT_EQ(ReportOf(status).problem(), "1000 entries behind: fetching a snapshot from the leader");
  EXPECT_EQ(ReportOf(status).fetching_snapshot(), 900);
  EXPECT_EQ(ReportOf(status).fetching_keys(), 30);
  EXPECT_EQ(ReportOf(status).keys_fetched(), 30);
  EXPECT_EQ(ReportOf(status).bytes_fetched(), 500);
}

TEST(GroupReportTest, AHundredEntriesBehindIsNotReady) {
  EXPECT_EQ(ReportOf(Behind(99)).problem(), "");
  EXPECT_EQ(ReportOf(Behind(100)).problem(), "100 entries behind");
}

TEST(GroupReportTest, WhoFetchesASnapshotIsNotReadyHoweverFewEntriesItLacks) {
  GroupStatus status = Behind(3);
  EXPECT_EQ(ReportOf(status).problem(), "");

  status.fetching = FetchStatus{.index = LogIndex(52)};

  EXPECT_EQ(ReportOf(status).problem(), "3 entries behind: fetching a snapshot from the leader");
}

TEST(GroupReportTest, WhoHasNotCaughtUpSinceItsStartIsNotReadyHoweverFewEntriesItLacks) {
  GroupStatus status = Behind(3);
  status.commit_at_start = LogIndex(52);
  EXPECT_EQ(ReportOf(status).problem(), "3 entries behind");

  status.applied_index = LogIndex(52);

  EXPECT_EQ(ReportOf(status).problem(), "");
}

}  // namespace
}  // namespace seshat
