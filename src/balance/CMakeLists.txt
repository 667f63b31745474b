seshat_layer(balance
  HEADERS
    include/seshat/balance/balance_options.h
    include/seshat/balance/balancer.h
    include/seshat/balance/shard_figures.h
  SOURCES balancer.cc distribution.cc planner.cc reports.cc survey.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE seshat::proto seshat::raft seshat::service fmt::fmt
  TESTS planner_test.cc survey_test.cc)
