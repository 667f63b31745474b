seshat_layer(routing
  SOURCES
    core/broadcast.cc core/call_result.cc core/forward_receiver.cc core/gather_memory.cc
    core/io_lane.cc core/leader_client.cc core/leader_directory.cc core/master_map.cc
    core/node_calls.cc core/peer_messages.cc core/pinned_views.cc core/proposal_gate.cc
    core/read_stage.cc core/redirected_invalidations.cc
    core/request_traces.cc core/router.cc core/routing.cc core/script_lease.cc core/shard_calls.cc
    core/stage.cc core/stage_messages.cc core/subscriber_directory.cc core/write_stage.cc
    events/blocked_clients.cc events/event_feeds.cc events/event_pages.cc events/sentinel_watch.cc
    events/shard_feed.cc flow/absent_nodes.cc flow/credit_queue.cc flow/number_window.cc
    flow/space_check.cc scripts/script_runner.cc
  PUBLIC
    seshat::clients seshat::proto seshat::scripting
  PRIVATE
    fmt::fmt
  TESTS
    core/broadcast_test.cc core/forward_receiver_test.cc core/gather_memory_test.cc
    core/master_map_test.cc core/peer_messages_test.cc core/proposal_gate_test.cc core/reads_test.cc
    core/write_outcomes_test.cc events/blocked_clients_test.cc events/event_feeds_test.cc
    flow/credit_queue_test.cc flow/future_test.cc scripts/scripts_test.cc
  TEST_LIBRARIES seshat_test_node)

seshat_fuzzer(peer_messages_fuzz
  SOURCES events/peer_messages_fuzz.cc
  LIBRARIES seshat::routing seshat::test_support)
