// A stopped node's RocksDB, or a snapshot's, opened read-only, and its families by group.
//
// Not for a running node (database.h): it takes what is there, writes nothing, and says what does
// not fit together instead of stopping at it.
#pragma once

#include <rocksdb/db.h>

#include <array>
#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "db/family_layout.h"
#include "db/rocks_options.h"
#include "seshat/base/error.h"
#include "seshat/base/ids.h"
#include "seshat/storage/storage_options.h"

namespace seshat {

// Threads: immutable after FindGroups.
class ReadOnlyDatabase {
 public:
  struct MappedFamily {
    rocksdb::ColumnFamilyHandle* handle = nullptr;
    std::uint64_t generation = 0;
  };
  using Families = std::array<MappedFamily, kFamilyKinds.size()>;

  enum class Source {
    kNode,      // all families; the write-ahead log is replayed into memory up to the first damage
    kSnapshot,  // only the kv families
  };

  // Errors: kCorruption, kIo.
  static Result<std::unique_ptr<ReadOnlyDatabase>> Open(const RocksOptions& options,
                                                        const std::filesystem::path& rocksdb_dir,
                                                        Source source);
  ~ReadOnlyDatabase();
  ReadOnlyDatabase(const ReadOnlyDatabase&) = delete;
  ReadOnlyDatabase& operator=(const ReadOnlyDatabase&) = delete;

  // Fills groups() from the family map. Groups that lack a family are left out, and reported.
  // Errors: kCorruption, kIo: the map cannot be read.
  Status FindGroups(DirectoryFindings& findings);

  rocksdb::DB& rocks() const { return *rocks_; }
  const std::map<GroupId, Families>& groups() const { return groups_; }
  // Pre: the group is one of groups().
  rocksdb::ColumnFamilyHandle* handle(GroupId group, FamilyKind kind) const {
    return groups_.at(group)[static_cast<std::size_t>(kind)].handle;
  }

 private:
  explicit ReadOnlyDatabase(Source source) : source_(source) {}
  bool Opens(FamilyKind kind) const { return source_ == Source::kNode || kind == FamilyKind::kKv; }

  const Source source_;
  std::unique_ptr<rocksdb::DB> rocks_;
  std::vector<rocksdb::ColumnFamilyHandle*> handles_;
  std::map<GroupId, Families> groups_;
};

// Compares the checksums of every block of the table file. Errors: kCorruption, kIo, naming it.
Status CheckTable(const RocksOptions& options, const std::filesystem::path& path);
// The same of every table file in the folder.
void CheckTablesIn(const RocksOptions& options, const std::filesystem::path& folder,
                   DirectoryFindings& findings);

}  // namespace seshat
