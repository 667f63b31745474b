#include "status_output.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "seshat/admin/operator_output.h"

namespace seshat {
namespace {

using ::testing::AllOf;
using ::testing::HasSubstr;
using ::testing::StartsWith;

v1::StatusReport TwoNodeReport() {
  v1::StatusReport report;
  report.set_node_id(1);
  report.set_healthy(true);
  v1::MemberReport& member = *report.add_nodes();
  member.set_node_id(2);
  member.set_state("leaving");
  member.set_client_address("i:1");
  v1::GroupReport& group = *report.add_groups();
  group.set_group_id(1);
  group.set_name("data");
  group.set_role("leader");
  group.set_leader(1);
  group.set_term(3);
  group.set_commit(12);
  group.set_applied(11);
  group.set_lag_entries(1);
  group.set_snapshot(8);
  group.set_fetching_snapshot(20);
  group.set_has_quorum(true);
  group.add_voters(1);
  group.add_voters(2);
  return report;
}

TEST(StatusCommandTest, JsonHasEveryFieldAlsoThoseWithoutAValue) {
  const std::string json = ToJson(TwoNodeReport());

  EXPECT_THAT(json, StartsWith("{\n  \"node_id\": 1,\n  \"version\": \"\",\n  \"healthy\": true,"));
  EXPECT_THAT(json, AllOf(HasSubstr("\"removed_nodes\": []"), HasSubstr("\"commit\": 12,"),
                          HasSubstr("\"voters\": [\n        1,\n        2\n      ]"),
                          HasSubstr("\"is_connected\": false")));
}

TEST(StatusCommandTest, TableNamesGroupsLeaderAndEveryProblem) {
  v1::StatusReport report = TwoNodeReport();
  EXPECT_THAT(ToTable(report), HasSubstr("\nhealthy\n"));
  report.mutable_nodes(0)->set_problem("not connected");
  report.mutable_groups(0)->set_problem("no quorum");
  report.add_problems("disk almost full");

  const std::string table = ToTable(report);

  EXPECT_THAT(table, HasSubstr("data   leader  1       3     12      11       1    yes"));
  EXPECT_THAT(table, HasSubstr("node 2: not connected"));
  EXPECT_THAT(table, HasSubstr("group data: no quorum"));
  EXPECT_THAT(table, HasSubstr("disk almost full"));
}

TEST(StatusCommandTest, ShowsZonesAndFaultToleranceIfTheNodeReportsThem) {
  v1::StatusReport report = TwoNodeReport();
  EXPECT_THAT(ToTable(report), HasSubstr("LINK\n"));

  report.mutable_nodes(0)->set_zone("east");
  report.mutable_fault_tolerance()->set_summary("Survives.");
  report.mutable_fault_tolerance()->set_nodes(1);

  EXPECT_THAT(ToTable(report), AllOf(HasSubstr("  ZONE\n"), HasSubstr("not connected  east\n"),
                                     HasSubstr("\nSurvives.\n\nhealthy\n")));
  EXPECT_THAT(ToJson(report), HasSubstr("\"fault_tolerance\": {\n    \"summary\": \"Survives.\",\n"
                                        "    \"nodes\": 1,\n    \"zones\": 0,"));
}

TEST(StatusCommandTest, SaysWhatLimitsTheClusterOnceThatIsKnown) {
  v1::StatusReport report = TwoNodeReport();
  EXPECT_THAT(ToTable(report), testing::Not(HasSubstr("what limits")));

  v1::LimitReport& limit = *report.mutable_limit();
  limit.set_kind("key");
  limit.set_summary("One key.");
  limit.add_busy_keys("a");
  limit.add_busy_keys("{a}b");
  limit.set_cluster_mode_helps(true);

  EXPECT_THAT(
      ToTable(report),
      HasSubstr("what limits the cluster:\n  One key.\n  Its busiest keys: \"a\", \"{a}b\"\n"
                "  More nodes would not help. The mode `cluster` would help.\n"));
}

TEST(StatusCommandTest, TableShowsTheSnapshotAndWhichOneIsBeingFetched) {
  v1::StatusReport report = TwoNodeReport();
  EXPECT_THAT(ToTable(report), HasSubstr("yes     8 (fetching 20)\n"));

  report.mutable_groups(0)->set_fetching_snapshot(0);
  EXPECT_THAT(ToTable(report), HasSubstr("yes     8\n"));

  report.mutable_groups(0)->set_snapshot(0);
  EXPECT_THAT(ToTable(report), HasSubstr("yes     -\n"));
}

}  // namespace
}  // namespace seshat
