// The settings of the archive, and of the object store that holds it or a backup.
#pragma once

#include <cstdint>
#include <string>

namespace seshat {

struct ObjectStoreSettings {
  std::string url = {};       // a folder, or s3://BUCKET/PREFIX
  std::string key_file = {};  // empty: objects are not encrypted
  // Empty: taken from the AWS_ variables.
  std::string s3_endpoint = {};
  std::string s3_region = {};
  std::string s3_ca_cert_file = {};
  std::string s3_credentials_file = {};
};

struct ArchiveSettings {
  ObjectStoreSettings store;
  std::uint64_t retention_seconds = 604'800;
  std::uint64_t interval_ms = 5'000;  // between uploads
  // Of one node: log that is kept only because it is not archived yet.
  std::uint64_t held_log_bytes_max = std::uint64_t{4} << 30;

  bool IsEnabled() const { return !store.url.empty(); }
};

}  // namespace seshat
