seshat_layer(objects
  SOURCES memory_object_store.cc
  PUBLIC seshat::base seshat::ports)
