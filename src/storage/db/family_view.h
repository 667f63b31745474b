// FamilyView: the port StateView on one kv family, of a live or a read-only database.
#pragma once

#include <rocksdb/db.h>

#include <memory>
#include <optional>
#include <string_view>
#include <utility>

#include "files/rocks_status.h"
#include "rows/stored_rows.h"
#include "seshat/base/error.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// Threads: immutable. Lifetime: `stop`, `rocks` and `family` outlive it, or `owner` keeps them.
class FamilyView final : public OpenEndedView {
 public:
  // A failed read calls `stop`, unless that is null. The view releases `snapshot`; without one it
  // reads the latest state.
  FamilyView(StopSwitch* stop, rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family,
             std::shared_ptr<const void> owner = nullptr,
             const rocksdb::Snapshot* snapshot = nullptr)
      : stop_(stop),
        rocks_(rocks),
        family_(family),
        owner_(std::move(owner)),
        snapshot_(snapshot) {}
  ~FamilyView() override {
    if (snapshot_ != nullptr) rocks_.ReleaseSnapshot(snapshot_);
  }
  FamilyView(const FamilyView&) = delete;
  FamilyView& operator=(const FamilyView&) = delete;

  Result<Lookup> Get(std::string_view key, ReadTier tier) const override;
  Status ScanFrom(std::string_view first, std::optional<std::string_view> end,
                  const RowVisitor& visit) const override;

 private:
  std::unexpected<Error> ReadFailed(const rocksdb::Status& status, std::string_view what) const;

  StopSwitch* const stop_;
  rocksdb::DB& rocks_;
  rocksdb::ColumnFamilyHandle* const family_;
  const std::shared_ptr<const void> owner_;
  const rocksdb::Snapshot* const snapshot_;
};

// Threads: immutable. Lifetime: `stop`, `rocks` and `family` outlive it and its views.
class FamilyRows final : public StoredRows {
 public:
  FamilyRows(StopSwitch& stop, rocksdb::DB& rocks, rocksdb::ColumnFamilyHandle* family)
      : stop_(stop), rocks_(rocks), family_(family) {}

  Result<Lookup> Get(std::string_view key, ReadTier tier) const override {
    return FamilyView(&stop_, rocks_, family_).Get(key, tier);
  }
  std::unique_ptr<OpenEndedView> View() const override {
    return std::make_unique<FamilyView>(&stop_, rocks_, family_, nullptr, rocks_.GetSnapshot());
  }
  StoredSize EstimateSize() const override;

 private:
  StopSwitch& stop_;
  rocksdb::DB& rocks_;
  rocksdb::ColumnFamilyHandle* const family_;
};

}  // namespace seshat
