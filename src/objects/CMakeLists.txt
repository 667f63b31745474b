seshat_layer(objects
  SOURCES
    envelope.cc folder_store.cc memory_object_store.cc open_store.cc
    s3_credentials.cc s3_errors.cc s3_options.cc s3_signature.cc s3_store.cc secret_texts.cc
  PUBLIC seshat::base seshat::ports
  PRIVATE
    seshat::net absl::strings Boost::headers fmt::fmt nlohmann_json::nlohmann_json OpenSSL::SSL
    PkgConfig::libzstd PkgConfig::pugixml PkgConfig::xxhash Threads::Threads
  TESTS envelope_test.cc object_store_test.cc s3_options_test.cc)
