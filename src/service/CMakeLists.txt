seshat_layer(service
  SOURCES
    acl/user_rules.cc acl/users.cc
    clients/client_registry.cc clients/command_watch.cc clients/key_tracking.cc
    clients/local_clients.cc clients/process_usage.cc clients/request_metrics.cc
    clients/running_script.cc clients/subscriptions.cc clients/message_copies.cc
    clients/parameter_layers.cc clients/parameters.cc
    clients/key_frequencies.cc clients/sampled_traffic.cc
    flow/absent_nodes.cc flow/credit_queue.cc flow/number_window.cc flow/space_check.cc
    routing/broadcast.cc routing/forward_receiver.cc routing/io_lane.cc routing/leader_client.cc
    routing/leader_directory.cc routing/master_map.cc routing/node_calls.cc
    routing/peer_messages.cc routing/gather_memory.cc
    routing/proposal_gate.cc routing/read_stage.cc routing/remote_scripts.cc
    routing/request_traces.cc routing/router.cc routing/routing.cc routing/shard_calls.cc
    routing/call_result.cc routing/script_lease.cc routing/stage.cc
    routing/subscriber_directory.cc routing/write_stage.cc routing/stage_messages.cc
    routing/pinned_views.cc routing/redirected_invalidations.cc
    scripts/script_runner.cc
    events/blocked_clients.cc events/event_feeds.cc events/event_pages.cc events/shard_feed.cc
    events/sentinel_watch.cc
    cross_shard/batch.cc cross_shard/batch_run.cc cross_shard/coordinator.cc
    cross_shard/fan_out_stage.cc cross_shard/obstacles.cc cross_shard/routing_stage.cc
    cross_shard/scattered_reads.cc cross_shard/shard_reader.cc cross_shard/shard_transaction.cc
    cross_shard/shard_upkeep.cc cross_shard/slot_mover.cc cross_shard/spanning_read_stage.cc
    cross_shard/gathered_writes.cc cross_shard/shard_preload.cc cross_shard/waiting_task.cc
    cross_shard/clock_upkeep.cc cross_shard/census_walk.cc cross_shard/key_scanner.cc
    cross_shard/shard_views.cc
    connection/admission.cc connection/blocked_command.cc connection/client_connection.cc
    connection/dispatcher.cc connection/login_gate.cc connection/multi_state.cc
    connection/preparation.cc connection/queued_transaction.cc connection/redirection.cc
    connection/reply_writer.cc connection/session.cc connection/async_stage.cc
    clients/client_audit.cc connection/connection_audit.cc connection/served_reply_stage.cc
    handlers/acl_commands.cc handlers/client_commands.cc handlers/cluster_report.cc
    handlers/config_report.cc handlers/connection_commands.cc handlers/debug_commands.cc
    handlers/info_report.cc handlers/leader_commands.cc handlers/memory_commands.cc
    handlers/observation_commands.cc handlers/pubsub_commands.cc handlers/script_commands.cc
    handlers/replication_report.cc handlers/sentinel_commands.cc handlers/server_commands.cc
    handlers/migrate_command.cc handlers/object_commands.cc handlers/sync_commands.cc
    handlers/slot_stats.cc handlers/client_control.cc
    handlers/shared_settings.cc
    credential_sync.cc service.cc
  PUBLIC seshat::cluster
  PRIVATE seshat::proto seshat::scripting absl::strings OpenSSL::Crypto fmt::fmt PkgConfig::xxhash
  TESTS
    acl/access_test.cc acl/users_test.cc
    clients/memory_limit_test.cc clients/sampled_traffic_test.cc flow/credit_queue_test.cc
    routing/forward_receiver_test.cc flow/future_test.cc routing/master_map_test.cc
    routing/broadcast_test.cc routing/gather_memory_test.cc routing/peer_messages_test.cc
    routing/proposal_gate_test.cc routing/reads_test.cc routing/write_outcomes_test.cc
    scripts/scripts_test.cc
    events/blocked_clients_test.cc events/event_feeds_test.cc
    connection/connection_pipeline_test.cc connection/option_words_test.cc
    connection/transactions_test.cc connection/connection_audit_test.cc
    handlers/cluster_report_test.cc handlers/config_report_test.cc handlers/leader_commands_test.cc
    handlers/node_commands_test.cc handlers/observation_test.cc handlers/session_commands_test.cc
    handlers/sentinel_commands_test.cc handlers/shared_settings_test.cc
    driver_integration_test.cc service_threads_test.cc
  TEST_LIBRARIES seshat_test_node)

if(SESHAT_TESTS)
  seshat_test(shards_test
    SOURCES cross_shard/batches_test.cc cross_shard/move_clocks_test.cc cross_shard/shards_test.cc
      cross_shard/spanning_reads_test.cc cross_shard/chunk_window_test.cc
      cross_shard/script_leases_test.cc connection/mixed_pipelines_test.cc
      connection/reply_delivery_test.cc
    LIBRARIES seshat_test_node seshat_test_shard)
endif()

seshat_fuzzer(peer_messages_fuzz
  SOURCES events/peer_messages_fuzz.cc
  LIBRARIES seshat::service seshat::proto seshat::test_support)
