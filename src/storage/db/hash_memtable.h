// HashMemtable: what RocksDB keeps of a kv family in memory, found by hash.
//
// RocksDB's own memtable keeps rows in order, in a skip list. Each write finds its place there by
// some twenty comparisons, and each of them waits for memory. Here a write finds its row at once.
// Rows are put in order when somebody asks for it: a scan, or the flush.
#pragma once

#include <cstddef>
#include <memory>

namespace rocksdb {
class MemTableRepFactory;
}  // namespace rocksdb

namespace seshat {

// For families whose keys are in byte order and which take no merges. `write_buffer_bytes`: what a
// memtable may hold.
std::shared_ptr<rocksdb::MemTableRepFactory> MakeHashMemtableFactory(
    std::size_t write_buffer_bytes);

}  // namespace seshat
