#include "db/hash_memtable.h"

#include <rocksdb/memtablerep.h>
#include <xxhash.h>

#include <algorithm>
#include <array>
#include <atomic>
#include <bit>
#include <cstdint>
#include <cstdlib>
#include <cstring>
#include <iterator>
#include <new>
#include <random>
#include <string_view>
#include <utility>
#include <vector>

#include "seshat/base/check.h"
#include "seshat/base/mutex.h"

namespace seshat {
namespace {

// One version of a row, as RocksDB encodes it: the length of the internal key (varint32), the
// internal key, the value. An internal key is the user's key and a tag of 8 bytes: sequence number
// and kind of change. The newer the version, the higher its tag.
using Version = const char*;

constexpr std::size_t kTagBytes = 8;
// In front of a version is the address of the one before it, or null.
constexpr std::size_t kOlderBytes = sizeof(Version);
// Sorted at once, while they are in the processor's cache.
constexpr std::size_t kRunRows = 1024;
constexpr std::size_t kBytesPerBucket = 256;
// A memtable begins with a small table, as a node has hundreds of them. It gets the large one when
// its rows, which count against the write buffers, take about as much memory as that.
constexpr std::size_t kSmallBuckets = 8192;
constexpr std::size_t kSmallRowsMax = 3 * kSmallBuckets;

struct InternalKey {
  explicit InternalKey(const rocksdb::Slice& bytes) : key(bytes.data(), bytes.size() - kTagBytes) {
    std::memcpy(&tag, key.data() + key.size(), kTagBytes);
  }

  std::string_view key;
  std::uint64_t tag = 0;
};

InternalKey KeyOf(Version version) {
  std::size_t size = 0;
  int shift = 0;
  unsigned char byte = 0;
  do {
    byte = static_cast<unsigned char>(*version++);
    size |= std::size_t{byte & 0x7fU} << shift;
    shift += 7;
  } while (byte >= 0x80);
  return InternalKey(rocksdb::Slice(version, size));
}

Version Older(Version version) {
  Version older = nullptr;
  std::memcpy(static_cast<void*>(&older), version - kOlderBytes, kOlderBytes);
  return older;
}

struct Row {
  std::string_view key() const { return KeyOf(newest.load(std::memory_order_acquire)).key; }

  std::array<Row*, 2> next = {};  // in its bucket of the small table, and of the large one
  const std::uint64_t hash;
  std::atomic<Version> newest;
};

using Run = std::vector<const Row*>;  // in ascending order of keys

void Sort(Run& run) {
  std::ranges::sort(run, {}, &Row::key);
}

class HashMemtable;

// What a look-up of one key sees: the row's versions, from new to old.
// Threads: owned by its user.
class RowVersions final : public rocksdb::MemTableRep::Iterator {
 public:
  void Use(const HashMemtable& table) { table_ = &table; }

  bool Valid() const override { return version_ != nullptr; }
  const char* key() const override { return version_; }
  void Next() override { version_ = Older(version_); }
  void Seek(const rocksdb::Slice& internal_key, const char* memtable_key) override;

  // Look-ups do none of these.
  void Prev() override { SESHAT_CHECK(false); }
  void SeekForPrev(const rocksdb::Slice& /*internal_key*/, const char* /*memtable_key*/) override {
    SESHAT_CHECK(false);
  }
  void SeekToFirst() override { SESHAT_CHECK(false); }
  void SeekToLast() override { SESHAT_CHECK(false); }

 private:
  const HashMemtable* table_ = nullptr;
  Version version_ = nullptr;
};

// Frees an iterator. Where RocksDB has an arena for iterators it ends them without freeing them;
// arenas are not in its public headers, so the memory is from the heap all the same. This has to be
// the first base: the last to be destroyed.
class FreedAtItsEnd {
 public:
  FreedAtItsEnd(const FreedAtItsEnd&) = delete;
  FreedAtItsEnd& operator=(const FreedAtItsEnd&) = delete;
  void operator delete(void* /*memory*/) {}

 protected:
  explicit FreedAtItsEnd(void* memory) : memory_(memory) {}
  ~FreedAtItsEnd() { ::operator delete(memory_); }

 private:
  void* const memory_;
};

// All rows that were there when it was made, and all their versions.
// Threads: owned by its user.
class RowsInOrder final : private FreedAtItsEnd, public rocksdb::MemTableRep::Iterator {
 public:
  static RowsInOrder* New(std::vector<std::shared_ptr<const Run>> runs) {
    void* const memory = ::operator new(sizeof(RowsInOrder));
    return new (memory) RowsInOrder(memory, std::move(runs));
  }
  using FreedAtItsEnd::operator delete;

  bool Valid() const override { return version_ != nullptr; }
  const char* key() const override { return version_; }

  void Next() override {
    version_ = Older(version_);
    if (version_ != nullptr) return;
    ++places_[current_];
    EnterLeast();
  }

  void Prev() override {
    const Row& row = *RowAt(current_);
    const Version at = version_;
    version_ = row.newest.load(std::memory_order_acquire);
    if (version_ == at) return EnterLastBefore(row.key());
    while (Older(version_) != at) version_ = Older(version_);
  }

  void Seek(const rocksdb::Slice& internal_key, const char* memtable_key) override {
    const InternalKey wanted =
        memtable_key != nullptr ? KeyOf(memtable_key) : InternalKey(internal_key);
    Place(wanted.key);
    EnterLeast();
    if (!Valid() || KeyOf(version_).key != wanted.key) return;
    while (KeyOf(version_).tag > wanted.tag) {
      version_ = Older(version_);
      if (version_ != nullptr) continue;
      ++places_[current_];
      return EnterLeast();
    }
  }

  void SeekForPrev(const rocksdb::Slice& internal_key, const char* memtable_key) override {
    Seek(internal_key, memtable_key);
    const InternalKey wanted =
        memtable_key != nullptr ? KeyOf(memtable_key) : InternalKey(internal_key);
    if (!Valid()) return SeekToLast();
    const InternalKey found = KeyOf(version_);
    if (found.key != wanted.key || found.tag != wanted.tag) Prev();
  }

  void SeekToFirst() override {
    std::ranges::fill(places_, 0);
    EnterLeast();
  }

  void SeekToLast() override {
    version_ = nullptr;
    const Row* last = nullptr;
    for (const std::shared_ptr<const Run>& run : runs_) {
      if (last == nullptr || last->key() < run->back()->key()) last = run->back();
    }
    if (last != nullptr) EnterOldest(*last);
  }

 private:
  RowsInOrder(void* memory, std::vector<std::shared_ptr<const Run>> runs)
      : FreedAtItsEnd(memory), runs_(std::move(runs)), places_(runs_.size()) {}

  const Row* RowAt(std::size_t run) const { return (*runs_[run])[places_[run]]; }

  // In each run, at the first row that is not below `key`.
  void Place(std::string_view key) {
    for (std::size_t i = 0; i < runs_.size(); ++i) {
      const auto found = std::ranges::lower_bound(*runs_[i], key, {}, &Row::key);
      places_[i] = static_cast<std::size_t>(found - runs_[i]->begin());
    }
  }

  void EnterLeast() {
    version_ = nullptr;
    std::string_view least;
    for (std::size_t i = 0; i < runs_.size(); ++i) {
      if (places_[i] == runs_[i]->size()) continue;
      const Version newest = RowAt(i)->newest.load(std::memory_order_acquire);
      const std::string_view key = KeyOf(newest).key;
      if (version_ != nullptr && key >= least) continue;
      least = key;
      version_ = newest;
      current_ = i;
    }
  }

  void EnterLastBefore(std::string_view key) {
    Place(key);
    version_ = nullptr;
    const Row* last = nullptr;
    for (std::size_t i = 0; i < runs_.size(); ++i) {
      if (places_[i] == 0) continue;
      const Row* const row = (*runs_[i])[places_[i] - 1];
      if (last == nullptr || last->key() < row->key()) last = row;
    }
    if (last != nullptr) EnterOldest(*last);
  }

  void EnterOldest(const Row& row) {
    Place(row.key());
    EnterLeast();
    while (Older(version_) != nullptr) version_ = Older(version_);
  }

  const std::vector<std::shared_ptr<const Run>> runs_;
  std::vector<std::size_t> places_;  // in each run
  std::size_t current_ = 0;          // the run whose row it is at
  Version version_ = nullptr;
};

// Threads: one changes it, others read meanwhile.
class HashMemtable final : public rocksdb::MemTableRep {
 public:
  HashMemtable(rocksdb::Allocator* allocator, std::size_t buckets, std::uint64_t seed)
      : rocksdb::MemTableRep(allocator), seed_(seed), large_buckets_(buckets) {
    tables_[0] = Table(std::min(buckets, kSmallBuckets));
  }
  HashMemtable(const HashMemtable&) = delete;
  HashMemtable& operator=(const HashMemtable&) = delete;

  rocksdb::KeyHandle Allocate(std::size_t size, char** bytes) override {
    char* memory = nullptr;
    rocksdb::MemTableRep::Allocate(kOlderBytes + size, &memory);
    *bytes = memory + kOlderBytes;
    return *bytes;
  }

  void Insert(rocksdb::KeyHandle handle) override {
    char* const version = static_cast<char*>(handle);
    const InternalKey added = KeyOf(version);
    const std::uint64_t hash = HashOf(added.key);
    Row* const row = Find(hash, added.key);
    const Version older = row == nullptr ? nullptr : row->newest.load(std::memory_order_relaxed);
    SESHAT_CHECK_MSG(older == nullptr || KeyOf(older).tag < added.tag,
                     "a row's versions come in the order of their sequence numbers");
    std::memcpy(version - kOlderBytes, static_cast<const void*>(&older), kOlderBytes);
    if (row != nullptr) return row->newest.store(version, std::memory_order_release);
    AddRow(hash, version);
  }

  void InsertConcurrently(rocksdb::KeyHandle handle) override {
    const MutexLock one_at_a_time(insert_mutex_);
    Insert(handle);
  }

  bool Contains(const char* version) const override {
    const InternalKey wanted = KeyOf(version);
    const Version found = FindVersion(wanted);
    return found != nullptr && KeyOf(found).tag == wanted.tag;
  }

  // The newest that is not newer than `wanted`, or null.
  Version FindVersion(const InternalKey& wanted) const {
    const Row* const row = Find(HashOf(wanted.key), wanted.key);
    if (row == nullptr) return nullptr;
    Version version = row->newest.load(std::memory_order_acquire);
    while (version != nullptr && KeyOf(version).tag > wanted.tag) version = Older(version);
    return version;
  }

  Iterator* GetIterator(rocksdb::Arena* /*arena*/) override {
    return RowsInOrder::New(SortedRuns());
  }

  // MemTableRep::Get asks for one, uses it and never frees it.
  Iterator* GetDynamicPrefixIterator(rocksdb::Arena* arena) override {
    if (arena != nullptr) return GetIterator(arena);
    thread_local RowVersions versions;
    versions.Use(*this);
    return &versions;
  }

  void MarkReadOnly() override { is_read_only_.store(true); }
  std::size_t ApproximateMemoryUsage() override {
    return sizeof *this + tables_[level_.load(std::memory_order_acquire)].size() * sizeof(Row*) +
           row_count_.load(std::memory_order_relaxed) * sizeof(const Row*);
  }
  bool IsMergeOperatorSupported() const override { return false; }

 private:
  using Table = std::vector<std::atomic<Row*>>;

  std::uint64_t HashOf(std::string_view key) const {
    return XXH3_64bits_withSeed(key.data(), key.size(), seed_);
  }

  Row* Find(std::uint64_t hash, std::string_view key) const {
    const std::size_t level = level_.load(std::memory_order_acquire);
    Row* row = tables_[level][hash % tables_[level].size()].load(std::memory_order_acquire);
    while (row != nullptr && (row->hash != hash || row->key() != key)) row = row->next[level];
    return row;
  }

  void Link(Row& row, std::size_t level) {
    std::atomic<Row*>& bucket = tables_[level][row.hash % tables_[level].size()];
    row.next[level] = bucket.load(std::memory_order_relaxed);
    bucket.store(&row, std::memory_order_release);
  }

  // The small table stays as it is, for those who are reading it.
  void Grow() {
    tables_[1] = Table(large_buckets_);
    for (const std::atomic<Row*>& bucket : tables_[0]) {
      for (Row* row = bucket.load(); row != nullptr; row = row->next[0]) Link(*row, 1);
    }
    level_.store(1, std::memory_order_release);
  }

  void AddRow(std::uint64_t hash, Version version) {
    char* memory = nullptr;
    rocksdb::MemTableRep::Allocate(sizeof(Row) + alignof(Row) - 1, &memory);
    void* place = memory;
    std::size_t room = sizeof(Row) + alignof(Row) - 1;
    std::align(alignof(Row), sizeof(Row), place, room);
    Row* const row = new (place) Row{.next = {}, .hash = hash, .newest = version};
    Link(*row, level_.load(std::memory_order_relaxed));
    if (row_count_.fetch_add(1, std::memory_order_relaxed) == kSmallRowsMax) Grow();

    const MutexLock lock(added_mutex_);
    if (added_.empty() || added_.back().size() == kRunRows) added_.emplace_back().reserve(kRunRows);
    added_.back().push_back(row);
    if (added_.back().size() == kRunRows) Sort(added_.back());
  }

  // All rows in few runs.
  std::vector<std::shared_ptr<const Run>> SortedRuns() {
    const MutexLock lock(runs_mutex_);
    std::vector<Run> added;
    {
      const MutexLock writer(added_mutex_);
      added.swap(added_);
    }
    const bool is_read_only = is_read_only_.load();
    for (Run& run : added) {
      if (run.size() < kRunRows) Sort(run);
      AddRun(std::move(run));
    }
    // Who reads all of it, as the flush does, then compares nothing.
    while (is_read_only && runs_.size() > 1) {
      const std::shared_ptr<const Run> last = std::move(runs_.back());
      runs_.pop_back();
      runs_.back() = Merge(*runs_.back(), *last);
    }
    return runs_;
  }

  // Each run is at least twice as long as the next: so there are few, and a row is seldom moved.
  void AddRun(Run run) SESHAT_REQUIRES(runs_mutex_) {
    auto last = std::make_shared<const Run>(std::move(run));
    while (!runs_.empty() && runs_.back()->size() < 2 * last->size()) {
      last = Merge(*runs_.back(), *last);
      runs_.pop_back();
    }
    runs_.push_back(std::move(last));
  }

  static std::shared_ptr<const Run> Merge(const Run& one, const Run& other) {
    auto merged = std::make_shared<Run>();
    merged->reserve(one.size() + other.size());
    std::ranges::merge(one, other, std::back_inserter(*merged), {}, &Row::key, &Row::key);
    return merged;
  }

  const std::uint64_t seed_;
  const std::size_t large_buckets_;
  std::array<Table, 2> tables_;        // the small one and the large one
  std::atomic<std::size_t> level_{0};  // which of them has all rows
  std::atomic<std::size_t> row_count_{0};
  std::atomic<bool> is_read_only_{false};
  Mutex insert_mutex_;

  Mutex runs_mutex_;
  std::vector<std::shared_ptr<const Run>> runs_ SESHAT_GUARDED_BY(runs_mutex_);
  Mutex added_mutex_;  // held for a moment, so that the writer does not wait for who reads
  std::vector<Run> added_ SESHAT_GUARDED_BY(added_mutex_);  // not in runs_ yet; full ones sorted
};

void RowVersions::Seek(const rocksdb::Slice& internal_key, const char* /*memtable_key*/) {
  version_ = table_->FindVersion(InternalKey(internal_key));
}

// Threads: immutable.
class HashMemtableFactory final : public rocksdb::MemTableRepFactory {
 public:
  explicit HashMemtableFactory(std::size_t buckets) : buckets_(buckets) {}

  using rocksdb::MemTableRepFactory::CreateMemTableRep;
  rocksdb::MemTableRep* CreateMemTableRep(const rocksdb::MemTableRep::KeyComparator& /*compare*/,
                                          rocksdb::Allocator* allocator,
                                          const rocksdb::SliceTransform* /*prefix*/,
                                          rocksdb::Logger* /*logger*/) override {
    return new HashMemtable(allocator, buckets_, seed_);
  }
  const char* Name() const override { return "SeshatHashMemtableFactory"; }
  bool IsInsertConcurrentlySupported() const override { return true; }

 private:
  const std::size_t buckets_;
  // Random, so that no client can make up keys that all lie in one place.
  const std::uint64_t seed_ =
      (std::uint64_t{std::random_device()()} << 32) | std::random_device()();
};

}  // namespace

std::shared_ptr<rocksdb::MemTableRepFactory> MakeHashMemtableFactory(
    std::size_t write_buffer_bytes) {
  return std::make_shared<HashMemtableFactory>(
      std::bit_ceil(std::max<std::size_t>(write_buffer_bytes / kBytesPerBucket, 1)));
}

}  // namespace seshat
