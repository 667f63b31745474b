# Two targets: `resp`, the pure parser, encoder and reply values, which commands and service may
# use too, and `protocol`, the TCP sessions on Asio (docs/design.md#resp).
seshat_layer(resp
  SOURCES reply.cc reply_decoder.cc reply_encoder.cc request_parser.cc memory_account.cc
    command_client.cc outcome_replies.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE fmt::fmt
  TESTS reply_decoder_test.cc reply_encoder_test.cc request_parser_test.cc resp_golden_test.cc
    memory_account_test.cc outcome_replies_test.cc
  TEST_LIBRARIES seshat_test_support rapidcheck rapidcheck_gtest)
seshat_fuzzer(request_parser_fuzz SOURCES request_parser_fuzz.cc LIBRARIES seshat::resp)
seshat_fuzzer(reply_decoder_fuzz SOURCES reply_decoder_fuzz.cc LIBRARIES seshat::resp)

seshat_layer(protocol
  SOURCES
    connection_buffers.cc io_executor.cc tcp_server.cc tcp_session.cc
  PUBLIC seshat::base seshat::ports seshat::resp
  PRIVATE seshat::net fmt::fmt
  TESTS connection_buffers_test.cc io_executor_test.cc tcp_server_test.cc
  TEST_LIBRARIES rapidcheck rapidcheck_gtest)
