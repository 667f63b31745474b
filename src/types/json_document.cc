#include "seshat/types/json_document.h"

#include <utility>

#include "seshat/types/string_value.h"

namespace seshat {

std::uint64_t JsonDocument::StoredBytes() {
  return StringValue(txn_, key_, row_).size();
}

JsonValue JsonDocument::Root() {
  if (bytes_.empty()) {
    StringValue stored(txn_, key_, row_);
    if (!stored.has_pages()) return JsonValue(stored.PieceAt(0));
    work_.Require(stored.size());
    work_.SpendOnCopy(2 * stored.size());
    Keep(stored.ReadUncounted(0, stored.size()));
  }
  return JsonValue(bytes_);
}

void JsonDocument::Keep(std::string bytes) {
  work_.Release(std::exchange(bytes_, {}).size());
  work_.Hold(bytes.size());
  bytes_ = std::move(bytes);
}

void JsonDocument::Replace(std::string encoded) {
  txn_.CheckKeySize(key_);
  Keep(std::move(encoded));
  change_ = Change::kReplaced;
}

void JsonDocument::Edit(std::span<const JsonValue> targets, int depth, const JsonEdit& edit) {
  if (targets.empty()) return;
  Keep(EditJson(Root(), targets, depth, edit, work_));
  if (change_ == Change::kNone) change_ = Change::kEdited;
}

void JsonDocument::Save() {
  if (change_ == Change::kNone) return;
  if (std::exchange(change_, Change::kNone) == Change::kReplaced) {
    const UnixMillis expires_at = row_ == nullptr ? UnixMillis() : ReadHead(row_->bytes).expires_at;
    row_ = &txn_.Create(key_, ValueType::kJson, expires_at);
  }
  // The rows are charged twice, which covers this copy: it is gone before the store makes its own.
  const std::string bytes = std::exchange(bytes_, {});
  work_.Release(bytes.size());
  StringValue(txn_, key_, row_).Assign(bytes);
}

}  // namespace seshat
