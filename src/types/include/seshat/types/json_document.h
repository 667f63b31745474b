// JsonDocument: the JSON value of a key. Its encoding (json_value.h) is stored as a string is: in
// the key's row, or in pages, of which a change writes only those that differ.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/transaction.h"
#include "seshat/types/json_edit.h"
#include "seshat/types/json_path.h"

namespace seshat {

// Changes stay in memory until Save, so a command can still fail after them. Each one ends the
// lifetime of the document's JsonValues.
// Threads: as its Transaction. Lifetime: until somebody else changes the key.
class JsonDocument {
 public:
  // Throws WRONGTYPE when the key has another type.
  JsonDocument(Transaction& txn, std::string_view key, JsonWork& work)
      : JsonDocument(txn, key, txn.Find(key, ValueType::kJson), work) {}
  // The same for a row that was found already; null: there is none.
  JsonDocument(Transaction& txn, std::string_view key, Row* row, JsonWork& work)
      : txn_(txn), key_(key), row_(row), work_(work) {}
  ~JsonDocument() { work_.Release(bytes_.size()); }
  JsonDocument(const JsonDocument&) = delete;
  JsonDocument& operator=(const JsonDocument&) = delete;

  bool exists() const { return row_ != nullptr || change_ != Change::kNone; }
  // Creates the document, or replaces it and keeps its TTL.
  void Replace(std::string encoded);
  // Does nothing without a change.
  void Save();

  // Pre, of each of the following: it exists.
  std::uint64_t StoredBytes();  // reads no page
  JsonValue Root();
  std::vector<JsonValue> Select(const JsonPath& path) {
    return SelectJson(Root(), path.selectors, work_);
  }
  // See EditJson. Does nothing without targets.
  void Edit(std::span<const JsonValue> targets, int depth, const JsonEdit& edit);

 private:
  enum class Change { kNone, kEdited, kReplaced };

  void Keep(std::string bytes);

  Transaction& txn_;
  const std::string_view key_;
  Row* row_;
  JsonWork& work_;
  std::string bytes_;  // the changed document, or a copy of its pages; otherwise empty
  Change change_ = Change::kNone;
};

}  // namespace seshat
