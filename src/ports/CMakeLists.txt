seshat_layer(ports
  SOURCES completion_batch.cc disk_meter.cc read_ahead.cc turn.cc
  PUBLIC seshat::base
  TESTS completion_batch_test.cc disk_meter_test.cc turn_test.cc)
