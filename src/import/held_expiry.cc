#include "held_expiry.h"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string>
#include <vector>

#include "import_failure.h"
#include "key_reader.h"

namespace seshat {
namespace {

constexpr std::int64_t kHoldMs = 15'000'000'000'000;  // 475 years

bool IsHeld(UnixMillis time) {
  return time.value >= kHoldMs && time.value < 2 * kHoldMs;
}

UnixMillis ReleasedTime(UnixMillis time) {
  return {time.value - kHoldMs};
}

// Threads: owned by its user.
class FieldReleaser final : public RdbVisitor {
 public:
  FieldReleaser(ServerClient& target, std::uint64_t database)
      : target_(target), database_(database) {}

  void OnKey(const RdbKey& key) override { key_ = key.name; }
  void OnField(std::string_view field, std::string_view /*value*/, UnixMillis time) override {
    if (!IsHeld(time)) return;
    const std::string released = std::to_string(ReleasedTime(time).value);
    commands_.Add({"HPEXPIREAT", key_, released, "FIELDS", "1", field});
    if (commands_.size() == 1000) Flush();
  }
  void Flush() {
    if (!commands_.empty()) target_.Call(database_, commands_);
    commands_ = {};
  }

 private:
  ServerClient& target_;
  const std::uint64_t database_;
  std::string key_;
  CommandList commands_;
};

void ReleaseKeys(ServerClient& target, std::uint64_t database, const CommandWords& names) {
  const std::vector<Reply> times = target.CallForEach(database, "PEXPIRETIME", names);
  CommandList commands;
  for (std::size_t i = 0; i < names.size(); ++i) {
    const UnixMillis time{times[i].integer};
    if (!IsHeld(time)) continue;
    commands.Add({"PEXPIREAT", names[i], std::to_string(ReleasedTime(time).value)});
  }
  if (!commands.empty()) target.Call(database, commands);
}

void ReleaseFields(ServerClient& target, std::uint64_t database, const CommandWords& names) {
  const std::vector<Reply> types = target.CallForEach(database, "TYPE", names);
  CommandWords hashes;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (types[i].text == "hash") hashes.push_back(names[i]);
  }
  FieldReleaser releaser(target, database);
  ReadKeys(target, database, hashes, releaser);
  releaser.Flush();
}

void ReleaseShiftedTimes(ServerClient& target, const ImportCheckpoint& checkpoint,
                         ImportReport& report) {
  if (!checkpoint.has_shifted_keys && !checkpoint.has_shifted_fields) return;
  std::uint64_t count = 0;
  target.ScanKeys([&](std::uint64_t database, const CommandWords& names) {
    if (checkpoint.has_shifted_fields) ReleaseFields(target, database, names);
    if (checkpoint.has_shifted_keys) ReleaseKeys(target, database, names);
    count += names.size();
    report.Progress("restoring TTLs: " + Counted(count, "key"));
  });
}

}  // namespace

bool IsExpiryHeld(ServerClient& target) {
  const Reply status = target.Try(0, {kExpiryCommand, "STATUS"});
  if (!status.IsError()) return status.text == "held";
  return InfoField(target.Try(0, {"INFO", "stats"}), "expiry_held") == "1";
}

void RequireHeldExpiry(ImportTarget& target) {
  const ImportCheckpoint& checkpoint = target.checkpoint().value();
  if (checkpoint.phase != ImportPhase::kReplay ||
      target.client().Call(0, {kExpiryCommand, "STATUS"}).text == "held") {
    return;
  }
  FailImport(ErrorCode::kFailedPrecondition,
             "expiry was released in the target during the import, so keys may have expired "
             "early; copy again with --resync");
}

void ReleaseExpiry(ImportTarget& target, ImportReport& report) {
  ImportCheckpoint checkpoint = target.checkpoint().value();
  checkpoint.phase = ImportPhase::kCutover;
  if (checkpoint.shifts_times) {
    target.Store(checkpoint);
    return ReleaseShiftedTimes(target.client(), checkpoint, report);
  }
  CommandList release;
  release.Add({kExpiryCommand, "RELEASE"});
  target.Store(checkpoint, release);
}

UnixMillis WallClockNow() {
  const auto since_epoch = std::chrono::system_clock::now().time_since_epoch();
  return UnixMillis{std::chrono::duration_cast<std::chrono::milliseconds>(since_epoch).count()};
}

}  // namespace seshat
