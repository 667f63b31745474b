seshat_layer(node
  SOURCES
    membership/cluster_steward.cc membership/joining.cc membership/link_log.cc
    membership/listener_options.cc membership/member_dialer.cc membership/peer_admission.cc
    membership/peer_dispatch.cc node.cc
  PUBLIC
    seshat::admin seshat::runtime
  PRIVATE
    seshat::operations seshat::protocol fmt::fmt
  TESTS
    membership/cluster_steward_test.cc membership/join_test.cc membership/member_dialer_test.cc
    membership/peer_admission_test.cc node_test.cc
  TEST_LIBRARIES seshat::net seshat::test_support)
target_compile_definitions(seshat_node PRIVATE SESHAT_VERSION="${PROJECT_VERSION}")
