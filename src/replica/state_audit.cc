#include "seshat/replica/state_audit.h"

#include <fmt/format.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/keyspace/applied_state.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"

namespace seshat {
namespace {

class RowAudit final : public StateAudit {
 public:
  explicit RowAudit(AuditedRows rows) : rows_(rows) {}

  void Add(std::string_view key, std::string_view value) override {
    if (key == kAppliedRowKey) {
      applied_row_ = std::string(value);
    } else if (rows_ == AuditedRows::kSystem) {
      ++count_;
      digest_ += HashRow(key, value);
    } else if (CountsForDigest(key)) {
      if (static_cast<RowKind>(key[0]) == RowKind::kValue) ++count_;
      digest_ += HashRow(key, value);
    }
  }

  Result<StateFacts> Finish() override {
    if (!applied_row_) return MakeError(ErrorCode::kCorruption, "the row applied is missing");
    const Result<AppliedState> applied = DecodeAppliedState(*applied_row_);
    if (!applied) return std::unexpected(applied.error());
    const bool is_data = rows_ == AuditedRows::kData;
    count_ -= std::min(count_, applied->garbage.KeyCount());
    if (is_data) digest_ += applied->places.Digest();
    if (is_data && (applied->KeyCount() != count_ || applied->Digest() != digest_)) {
      return MakeError(
          ErrorCode::kCorruption,
          fmt::format("the row applied tells of {} keys with the digest {:016x}, there "
                      "are {} with {:016x}",
                      applied->KeyCount(), applied->Digest(), count_, digest_));
    }
    return StateFacts{
        .index = applied->index, .term = applied->term, .key_count = count_, .digest = digest_};
  }

 private:
  const AuditedRows rows_;
  std::optional<std::string> applied_row_;
  std::uint64_t count_ = 0;
  std::uint64_t digest_ = 0;
};

}  // namespace

std::unique_ptr<StateAudit> MakeStateAudit(AuditedRows rows) {
  return std::make_unique<RowAudit>(rows);
}

Result<StateFacts> AuditView(AuditedRows rows, const StateView& view) {
  RowAudit audit(rows);
  const Status scanned = view.Scan("", kRowsEnd, [&](std::string_view key, std::string_view value) {
    audit.Add(key, value);
    return true;
  });
  if (!scanned) return std::unexpected(scanned.error());
  return audit.Finish();
}

}  // namespace seshat
