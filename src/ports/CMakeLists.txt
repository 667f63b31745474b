seshat_layer(ports
  SOURCES completion_batch.cc turn.cc
  PUBLIC seshat::base
  TESTS completion_batch_test.cc turn_test.cc)
