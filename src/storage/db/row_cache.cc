#include "db/row_cache.h"

#include <xxhash.h>

#include <algorithm>
#include <cstring>
#include <new>
#include <random>
#include <ranges>
#include <utility>

#include "seshat/base/check.h"

namespace seshat {
namespace {

constexpr std::size_t kFirstBuckets = 16;
constexpr std::size_t kBucketsSearched = 64;  // for room, at a time
constexpr std::size_t kAgingSteps = 32;       // once around

}  // namespace

RowMemory::RowMemory(std::size_t bytes_max)
    : bytes_max_(bytes_max),
      hash_seed_((std::uint64_t{std::random_device()()} << 32) | std::random_device()()) {}

// Key and value lie behind it, in the same allocation.
struct RowCache::Row {
  static Row* New(std::uint64_t hash, std::string_view key, std::optional<std::string_view> value) {
    const std::size_t value_size = value ? value->size() : 0;
    void* const room = ::operator new(sizeof(Row) + key.size() + value_size);
    Row* const row = new (room) Row{.hash = hash,
                                    .key_size = static_cast<std::uint32_t>(key.size()),
                                    .value_size = static_cast<std::uint32_t>(value_size),
                                    .exists = value.has_value()};
    std::memcpy(row->bytes(), key.data(), key.size());
    if (value_size > 0) std::memcpy(row->bytes() + key.size(), value->data(), value_size);
    return row;
  }
  static void Delete(Row* row) { ::operator delete(row); }

  char* bytes() { return reinterpret_cast<char*>(this + 1); }
  std::string_view key() { return {bytes(), key_size}; }
  std::string_view value() { return {bytes() + key_size, value_size}; }
  std::size_t memory() const { return sizeof(Row) + sizeof(Row*) + key_size + value_size; }

  Row* next = nullptr;  // in its bucket
  std::uint64_t hash = 0;
  std::uint32_t key_size = 0;
  std::uint32_t value_size = 0;
  bool exists = false;  // false: the family has no such row
  bool is_changing = false;
  bool is_used = true;  // since room was looked for
};

RowCache::RowCache(std::shared_ptr<RowMemory> memory) : memory_(std::move(memory)) {}

RowCache::~RowCache() {
  for (Part& part : parts_) {
    const MutexLock lock(part.mutex);
    for (Row*& bucket : part.buckets) {
      while (bucket != nullptr) Remove(part, &bucket);
    }
  }
}

std::uint64_t RowCache::HashOf(std::string_view key) const {
  return XXH3_64bits_withSeed(key.data(), key.size(), memory_->hash_seed());
}

RowCache::Row** RowCache::Seek(Part& part, std::uint64_t hash, std::string_view key) {
  Row** place = &part.buckets[(hash / kParts) & (part.buckets.size() - 1)];
  while (*place != nullptr && ((*place)->hash != hash || (*place)->key() != key)) {
    place = &(*place)->next;
  }
  return place;
}

std::optional<Lookup> RowCache::Find(std::string_view key, std::uint64_t& ticket) {
  ticket = changes_.load();
  const std::uint64_t hash = HashOf(key);
  Part& part = PartOf(hash);
  const MutexLock lock(part.mutex);
  if (part.buckets.empty()) return std::nullopt;
  Row* const row = *Seek(part, hash, key);
  if (row == nullptr || row->is_changing) return std::nullopt;
  row->is_used = true;
  if (!row->exists) return Lookup();
  return Lookup{.outcome = Lookup::Outcome::kFound, .value = std::string(row->value())};
}

void RowCache::Add(std::string_view key, const Lookup& row, std::uint64_t ticket) {
  if (ticket % 2 != 0 || row.value.size() > kValueBytesMax) return;
  // Counted before the look at `changes_`: a change that finds no such rows has begun before it.
  std::atomic<std::size_t>& count = CountOf(key);
  count.fetch_add(1);
  const std::uint64_t hash = HashOf(key);
  Part& part = PartOf(hash);
  {
    const MutexLock lock(part.mutex);
    // Under the lock: a change that begins now will find the row.
    const bool is_new = part.buckets.empty() || *Seek(part, hash, key) == nullptr;
    if (is_new && changes_.load() == ticket) {
      const bool exists = row.outcome == Lookup::Outcome::kFound;
      const std::optional<std::string_view> value =
          exists ? std::optional<std::string_view>(row.value) : std::nullopt;
      Insert(part, Row::New(hash, key, value));
    }
  }
  count.fetch_sub(1);
}

void RowCache::Insert(Part& part, Row* row) {
  if (part.row_count >= part.buckets.size()) {
    std::vector<Row*> before(std::max(kFirstBuckets, 2 * part.buckets.size()));
    before.swap(part.buckets);
    for (Row* next : before) {
      while (next != nullptr) {
        Row* const moved = std::exchange(next, next->next);
        Row*& bucket = part.buckets[(moved->hash / kParts) & (part.buckets.size() - 1)];
        moved->next = std::exchange(bucket, moved);
      }
    }
  }
  Row*& bucket = part.buckets[(row->hash / kParts) & (part.buckets.size() - 1)];
  row->next = std::exchange(bucket, row);
  ++part.row_count;
  CountOf(row->key()).fetch_add(1);
  memory_->Add(row->memory());
  // Once around at most, or a row that is used would go.
  MakeRoom(part, std::min(kBucketsSearched, part.buckets.size()));
}

void RowCache::Remove(Part& part, Row** place) {
  Row* const row = std::exchange(*place, (*place)->next);
  --part.row_count;
  CountOf(row->key()).fetch_sub(1);
  memory_->Remove(row->memory());
  Row::Delete(row);
}

// A clock: a row goes when the hand comes by and it was not used since the last time.
void RowCache::AdvanceHand(Part& part) {
  part.hand = (part.hand + 1) & (part.buckets.size() - 1);
  for (Row** place = &part.buckets[part.hand]; *place != nullptr;) {
    if ((*place)->is_changing || std::exchange((*place)->is_used, false)) {
      place = &(*place)->next;
    } else {
      Remove(part, place);
    }
  }
}

void RowCache::MakeRoom(Part& part, std::size_t buckets_searched) {
  for (std::size_t i = 0; memory_->IsFull() && i < buckets_searched; ++i) AdvanceHand(part);
}

void RowCache::Age() {
  for (Part& part : parts_) {
    const MutexLock lock(part.mutex);
    for (std::size_t i = 0; i < part.buckets.size(); i += kAgingSteps) AdvanceHand(part);
  }
}

void RowCache::MakeRoom() {
  for (Part& part : parts_) {
    const MutexLock lock(part.mutex);
    MakeRoom(part, 2 * part.buckets.size());  // the first time around, rows that were used stay
  }
}

void RowCache::RemovePrefix(std::string_view prefix) {
  if (!prefix.empty() && !MayHave(prefix)) return;
  for (Part& part : parts_) {
    const MutexLock lock(part.mutex);
    for (Row*& bucket : part.buckets) {
      for (Row** place = &bucket; *place != nullptr;) {
        if ((*place)->key().starts_with(prefix)) {
          Remove(part, place);
        } else {
          place = &(*place)->next;
        }
      }
    }
  }
}

void RowCache::BeginChange(const StateBatch& batch) {
  SESHAT_CHECK(changes_.fetch_add(1) % 2 == 0);
  for (const std::string& prefix : batch.erased_prefixes) RemovePrefix(prefix);
  // From the end: of several operations on a row the last one counts.
  for (const StateOp& op : std::views::reverse(batch.ops)) {
    if (!MayHave(op.key)) continue;
    const std::uint64_t hash = HashOf(op.key);
    Part& part = PartOf(hash);
    const MutexLock lock(part.mutex);
    if (part.buckets.empty()) continue;
    Row* const row = *Seek(part, hash, op.key);
    if (row == nullptr || std::exchange(row->is_changing, true)) continue;
    changing_.push_back({row, &op});
  }
}

void RowCache::EndChange() {
  for (const auto& [row, op] : changing_) {
    Part& part = PartOf(row->hash);
    const MutexLock lock(part.mutex);
    if (op->value && row->exists && op->value->size() == row->value_size) {
      std::memcpy(row->bytes() + row->key_size, op->value->data(), op->value->size());
      row->is_changing = false;
      continue;
    }
    const std::uint64_t hash = row->hash;
    Remove(part, Seek(part, hash, op->key));
    if (op->value && op->value->size() > kValueBytesMax) continue;
    Insert(part, Row::New(hash, op->key, op->value));
  }
  changing_.clear();
  changes_.fetch_add(1);
}

}  // namespace seshat
