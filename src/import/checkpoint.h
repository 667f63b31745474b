// ImportCheckpoint: how far an import is. It is a key in the target, and changes in the same
// transaction as the data.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

namespace seshat {

// In database 0. Other keys of the import begin with it.
inline constexpr std::string_view kCheckpointKey = "seshat:import";

// A place between two commands of a replication stream, outside MULTI.
struct StreamPosition {
  std::string replication_id = {};
  std::uint64_t offset = 0;  // of the last byte
  std::uint64_t database = 0;
  // Of the next transaction, if that takes several in the target: how many of its translated
  // commands the target has. SELECT does not count.
  std::uint64_t applied_count = 0;

  bool operator==(const StreamPosition&) const = default;
};

struct FollowedPrimary {
  std::string slots = {};  // "0-5460,6000-6000", or "all"
  // None: the target has a part of a snapshot, so the stream cannot resume.
  std::optional<StreamPosition> position = {};

  bool operator==(const FollowedPrimary&) const = default;
};

enum class ImportPhase {
  kCopy,     // keys get their real TTLs, and the target may have other keys
  kReplay,   // TTLs are held (held_expiry.h), and all keys are the import's
  kCutover,  // TTLs are being released
  kFailed,   // as kReplay, but a command failed, so the target differs from the source
};

// How a replay keeps the target from expiring keys (held_expiry.h).
enum class HoldMethod { kShift, kCommand };

// Whether a command can have failed unnoticed, in a transaction whose replies were lost.
enum class ErrorRecord {
  kChecked,  // no: all transactions had SESHAT.ATOMIC
  kUnchecked,
  kOfOldImporter,  // as kUnchecked; and within a long transaction, a complete copy has no position
};

struct ImportCheckpoint {
  std::uint64_t owner = 0;     // random for each run
  std::uint64_t sequence = 0;  // counts the run's transactions
  ImportPhase phase = ImportPhase::kCopy;
  HoldMethod hold_method = HoldMethod::kShift;
  ErrorRecord errors = ErrorRecord::kChecked;
  std::uint64_t key_count = 0;  // copied from snapshots
  bool holds_keys = false;      // a key may have a held TTL
  bool holds_fields = false;
  std::vector<FollowedPrimary> primaries = {};  // none for files
  std::set<std::string> replicas = {};          // that the source has had, as HOST:PORT
  bool has_groups = false;                      // a stream has had a consumer group
  bool may_have_inexact_streams = false;        // see key_repair.h
  bool has_json_commands = false;               // likewise
  std::string filter = {};                      // ImportFilter::Flags

  bool CanResume() const;
  bool IsWithinTransaction() const;
  bool operator==(const ImportCheckpoint&) const = default;
};

std::string EncodeCheckpoint(const ImportCheckpoint& checkpoint);
std::optional<ImportCheckpoint> DecodeCheckpoint(const std::string& text);

}  // namespace seshat
