// TableFiles: sorted rows and deletions, written to table files that a kv family then takes in.
#pragma once

#include <rocksdb/sst_file_writer.h>

#include <filesystem>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "db/database.h"
#include "seshat/base/error.h"

namespace seshat {

// Errors of all methods: kResourceExhausted for a full disk; kIo. None of them stops the node.
// Threads: owned by one thread at a time.
class TableFiles {
 public:
  // `folder`: made by the caller, who also removes it.
  TableFiles(Database& database, const std::filesystem::path& folder);
  // The files are for `family`, and are made in the database's folder. What a failure leaves there
  // is removed at the next start, by RemoveLeftovers.
  TableFiles(Database& database, const Family& family);

  static Status RemoveLeftovers(const std::filesystem::path& rocksdb_dir);

  // Without `value` it is a deletion. Pre: keys strictly ascending.
  Status Add(std::string_view key, std::optional<std::string_view> value);
  // Ends the current file; a later Add begins another. Durability: all are synced at return.
  Status Finish();
  // Moves the files into `family`, all or none. `is_in_use`: views of it may be open, and must not
  // see them.
  // Pre:        finished; nothing of `family` is in a memtable, and nobody writes it meanwhile.
  // Durability: synced at return.
  // Errors:     also kCancelled if `family` was dropped meanwhile. The files are removed then.
  Status IngestInto(const Family& family, bool is_in_use);

 private:
  TableFiles(Database& database, const std::filesystem::path& folder, const std::string& prefix);

  Database& database_;
  const std::string path_prefix_;
  rocksdb::SstFileWriter writer_;
  std::vector<std::string> files_;
  bool file_is_open_ = false;
  const Family* unsliced_ = nullptr;       // until the first deletion
  std::vector<std::string> slice_starts_;  // that no key has reached, descending
};

}  // namespace seshat
