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
  kFailed,   // as kReplay, but a command failed unchecked, so the target differs from the source
};

struct ImportCheckpoint {
  std::uint64_t owner = 0;     // random for each run
  std::uint64_t sequence = 0;  // counts the run's transactions
  ImportPhase phase = ImportPhase::kCopy;
  std::uint64_t key_count = 0;                  // copied from snapshots
  std::vector<FollowedPrimary> primaries = {};  // none for files
  std::set<std::string> replicas = {};          // that the source has had, as HOST:PORT
  bool has_groups = false;                      // a stream has had a consumer group
  bool may_have_inexact_streams = false;        // see key_repair.h
  bool has_json_commands = false;               // likewise
  std::string filter = {};                      // ImportFilter::Flags

  // Only earlier releases set these. Such a copy can be kept as it is, or be erased.
  bool shifts_times = false;  // instead of holding expiry; see held_expiry.h
  bool has_shifted_keys = false;
  bool has_shifted_fields = false;
  bool is_unchecked = false;  // without SESHAT.ATOMIC, a command may have failed unnoticed

  bool CanResume() const;
  bool IsWithinTransaction() const;
  bool operator==(const ImportCheckpoint&) const = default;
};

std::string EncodeCheckpoint(const ImportCheckpoint& checkpoint);
std::optional<ImportCheckpoint> DecodeCheckpoint(std::string text);

}  // namespace seshat
