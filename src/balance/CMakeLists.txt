seshat_layer(balance
  SOURCES
    balancer.cc distribution.cc limit_finder.cc load_rules.cc planner.cc survey.cc
  PUBLIC seshat::base seshat::cluster seshat::ports
  PRIVATE seshat::proto fmt::fmt
  TESTS
    leader_move_test.cc limit_finder_test.cc planner_splits_test.cc planner_test.cc
    survey_test.cc)
