seshat_layer(clients
  SOURCES
    acl/user_rules.cc acl/users.cc state/client_audit.cc state/client_registry.cc
    state/command_watch.cc state/cpu_meter.cc state/key_frequencies.cc state/key_tracking.cc
    state/local_clients.cc state/message_copies.cc state/parameter_layers.cc state/parameter_table.cc
    state/parameters.cc state/process_usage.cc
    state/request_metrics.cc state/running_script.cc state/sampled_traffic.cc state/subscriptions.cc
  PUBLIC
    seshat::cluster
  PRIVATE
    seshat::proto fmt::fmt PkgConfig::xxhash
  TESTS
    state/memory_limit_test.cc state/sampled_traffic_test.cc
  TEST_LIBRARIES seshat_test_node)
