#include "db/table_counts.h"

#include <rocksdb/table_properties.h>

#include <string>
#include <utility>

namespace seshat {
namespace {

constexpr int kTableLoadsPerCallMax = 256;

void LoadTableCounts(rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family,
                     rocksdb::SstFileMetaData& file) {
  const std::string limit = file.smallestkey + '\0';
  const rocksdb::Range first_row(file.smallestkey, limit);
  rocksdb::TablePropertiesCollection tables;
  rocks.GetPropertiesOfTablesInRange(family, &first_row, 1, &tables).PermitUncheckedError();
  for (const auto& [path, properties] : tables) {
    if (!path.ends_with("/" + file.relative_filename)) continue;
    file.num_entries = properties->num_entries;
    file.num_deletions = properties->num_deletions;
  }
}

}  // namespace

std::vector<TableCounts::Level> TableCounts::ListLevels(rocksdb::DB& rocks,
                                                        rocksdb::ColumnFamilyHandle* family) {
  rocksdb::ColumnFamilyMetaData tables;
  rocks.GetColumnFamilyMetaData(family, &tables);
  const std::map<std::uint64_t, Counts> before = std::exchange(loaded_, {});
  std::vector<Level> levels;
  int loads = 0;
  for (const rocksdb::LevelMetaData& level : tables.levels) {
    for (rocksdb::SstFileMetaData& file : levels.emplace_back(level.files)) {
      if (file.num_entries != 0) continue;
      if (const auto known = before.find(file.file_number); known != before.end()) {
        file.num_entries = known->second.entries;
        file.num_deletions = known->second.deletions;
      } else if (++loads <= kTableLoadsPerCallMax) {
        LoadTableCounts(rocks, family, file);
      }
      if (file.num_entries == 0) continue;
      loaded_[file.file_number] = {.entries = file.num_entries, .deletions = file.num_deletions};
    }
  }
  return levels;
}

}  // namespace seshat
