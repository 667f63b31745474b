#include "seshat/keyspace/absent_keys.h"

#include <cstddef>
#include <cstdint>
#include <cstring>
#include <optional>
#include <string>

#include "seshat/base/big_endian.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"

namespace seshat {
namespace {

// A record is the hash of database and key, then a revision.
constexpr std::size_t kAbsenceFieldBytes = 8;
constexpr std::size_t kAbsenceBytes = 2 * kAbsenceFieldBytes;
constexpr std::size_t kHeadAbsencesMax = 256;
// 8 MiB when full. The chance that 250,000 keys overflow a bucket is below 1e-9.
constexpr std::uint64_t kAbsenceBuckets = 4096;
constexpr std::size_t kBucketAbsencesMax = 128;

struct Absence {
  std::size_t offset = 0;
  Revision since = {};
};

std::string AbsenceHash(int place, std::string_view key) {
  std::string hash;
  AppendBigEndian64(hash, HashRow(ValueRowKey(RowKind::kValue, BaseOfPlace(place), key), {}));
  return hash;
}

std::string AbsenceBucketKey(std::string_view hash) {
  std::string row_key(kWatchedRowKey);
  AppendBigEndian16(row_key, static_cast<std::uint16_t>(ReadBigEndian64(hash) % kAbsenceBuckets));
  return row_key;
}

std::optional<Absence> FindAbsence(std::string_view records, std::string_view hash) {
  for (std::size_t at = 0; at + kAbsenceBytes <= records.size(); at += kAbsenceBytes) {
    if (std::memcmp(records.data() + at, hash.data(), kAbsenceFieldBytes) != 0) continue;
    return Absence{at, Revision(ReadBigEndian64(records.substr(at + kAbsenceFieldBytes)))};
  }
  return std::nullopt;
}

void AppendAbsence(std::string& records, std::size_t records_max, std::string_view hash,
                   Revision since) {
  if (records.size() >= records_max * kAbsenceBytes) records.erase(0, kAbsenceBytes);
  records += hash;
  AppendBigEndian64(records, since.value());
}

// Returns the revision that the record had.
std::optional<Revision> RemoveAbsence(Keyspace& rows, Row& row, std::string_view hash) {
  const std::optional<Absence> found = FindAbsence(row.bytes, hash);
  if (!found) return std::nullopt;
  rows.Edit(row).erase(found->offset, kAbsenceBytes);
  return found->since;
}

}  // namespace

AbsentKeys::AbsentKeys(Keyspace& rows) : rows_(rows), head_(rows.Find(kWatchedRowKey)) {}

Revision AbsentKeys::Watch(int place, std::string_view key) {
  const std::string hash = AbsenceHash(place, key);
  if (const std::optional<Absence> found = FindAbsence(head_.bytes, hash)) return found->since;
  const Revision now = rows_.applied().revision;
  if (!HasBuckets()) {
    if (!rows_.AtLevel(kFeatureLevelBounded)) {
      AppendAbsence(rows_.Edit(head_), kHeadAbsencesMax, hash, now);
      return now;
    }
    AppendBigEndian64(rows_.Edit(head_), now.value());
  }
  // A record that is watched again moves to the end, so the least recently watched makes room.
  Row& bucket = rows_.Find(AbsenceBucketKey(hash));
  const std::optional<Revision> before = RemoveAbsence(rows_, bucket, hash);
  const Revision since = before && *before >= ValidFrom() ? *before : now;
  AppendAbsence(rows_.Edit(bucket), kBucketAbsencesMax, hash, since);
  return since;
}

bool AbsentKeys::IsAbsentSince(int place, std::string_view key, Revision watched) {
  const std::string hash = AbsenceHash(place, key);
  std::optional<Absence> found = FindAbsence(head_.bytes, hash);
  if (!found && HasBuckets() && watched >= ValidFrom()) {
    found = FindAbsence(rows_.Find(AbsenceBucketKey(hash)).bytes, hash);
  }
  return found && found->since == watched;
}

void AbsentKeys::Forget(int place, std::string_view key) {
  if (!head_.exists()) return;
  const std::string hash = AbsenceHash(place, key);
  RemoveAbsence(rows_, head_, hash);
  if (HasBuckets()) RemoveAbsence(rows_, rows_.Find(AbsenceBucketKey(hash)), hash);
}

void AbsentKeys::ForgetAll() {
  rows_.Edit(head_).clear();
}

bool AbsentKeys::HasBuckets() const {
  return head_.bytes.size() % kAbsenceBytes == kAbsenceFieldBytes;
}

Revision AbsentKeys::ValidFrom() const {
  const std::string_view head = head_.bytes;
  return Revision(ReadBigEndian64(head.substr(head.size() - kAbsenceFieldBytes)));
}

}  // namespace seshat
