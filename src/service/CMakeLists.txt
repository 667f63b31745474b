seshat_layer(service
  SOURCES
    connection/admission.cc connection/async_stage.cc connection/blocked_command.cc
    connection/client_connection.cc connection/command_sampling.cc
    connection/connection_audit.cc connection/dispatcher.cc
    connection/login_gate.cc connection/multi_state.cc connection/preparation.cc
    connection/queued_transaction.cc connection/redirection.cc connection/reply_writer.cc
    connection/served_reply_stage.cc connection/session.cc credential_sync.cc
    handlers/acl_commands.cc handlers/client_commands.cc handlers/client_control.cc
    handlers/cluster_report.cc handlers/config_report.cc handlers/connection_commands.cc
    handlers/debug_commands.cc handlers/info_report.cc handlers/leader_commands.cc
    handlers/memory_commands.cc handlers/migrate_command.cc handlers/object_commands.cc
    handlers/observation_commands.cc handlers/pubsub_commands.cc handlers/replication_report.cc
    handlers/script_commands.cc handlers/sentinel_commands.cc handlers/server_commands.cc
    handlers/shared_settings.cc handlers/slot_stats.cc handlers/sync_commands.cc service.cc
  PUBLIC
    seshat::clients
  PRIVATE
    seshat::cross_shard fmt::fmt
  TESTS
    access_test.cc connection/command_sampling_test.cc connection/connection_audit_test.cc
    connection/connection_pipeline_test.cc
    connection/mixed_pipelines_test.cc connection/option_words_test.cc
    connection/reply_delivery_test.cc connection/transactions_test.cc driver_integration_test.cc
    handlers/cluster_report_test.cc handlers/config_report_test.cc handlers/leader_commands_test.cc
    handlers/node_commands_test.cc handlers/observation_test.cc handlers/sentinel_commands_test.cc
    handlers/session_commands_test.cc handlers/shared_settings_test.cc service_threads_test.cc
    users_test.cc
  TEST_LIBRARIES seshat_test_node seshat_test_shard)
