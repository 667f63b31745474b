seshat_layer(balance
  SOURCES
    balancer.cc distribution.cc planner.cc survey.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::cluster seshat::proto fmt::fmt
  TESTS
    leader_move_test.cc planner_test.cc survey_test.cc)
