seshat_layer(balance
  SOURCES
    balancer.cc distribution.cc planner.cc survey.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::cluster seshat::proto fmt::fmt
  TESTS
    planner_test.cc survey_test.cc)
