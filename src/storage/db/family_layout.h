// The column families of a Raft group: the one place that spells their names, and the keys of the
// rows that this layer knows in the log and state families.
#pragma once

#include <array>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <system_error>

#include "seshat/base/error.h"
#include "seshat/base/ids.h"

namespace seshat {

enum class FamilyKind : std::size_t { kLog, kState, kKv };
inline constexpr std::array kFamilyKinds{FamilyKind::kLog, FamilyKind::kState, FamilyKind::kKv};

struct FamilyRole {
  GroupId group;
  FamilyKind kind = FamilyKind::kLog;

  bool operator==(const FamilyRole&) const = default;
};

// The logical name: `system_raft_log`, `data_raft_state`, `shard_7_kv`, ...
std::string FamilyName(FamilyRole role);

// The inverse; empty for any other name.
std::optional<FamilyRole> ParseFamilyName(std::string_view name);

// The family on disk: the name itself for generation 0, else `<name>.<generation>`.
std::string PhysicalFamilyName(std::string_view name, std::uint64_t generation);

// What a family on disk is for, whatever its generation; empty for a name that is none of ours.
std::optional<FamilyRole> RoleOfPhysicalFamily(std::string_view name);

// The rows of a state family.
inline constexpr std::string_view kStateRow = "state";
inline constexpr std::string_view kSnapshotRow = "snapshot";
inline constexpr std::string_view kLogStartRow = "log_start";  // the first index of the group's log

std::string EncodeLogStart(LogIndex first_index);
// Errors: kCorruption, without a place: "the row log_start does not decode".
Result<LogIndex> DecodeLogStart(std::string_view row);

// The key of a record in a log family: `log:` and 20 digits, so that byte order is index order.
// Made for every record written, so it does not allocate.
// Threads: immutable.
class LogKey {
 public:
  explicit LogKey(LogIndex index) {
    std::uint64_t rest = index.value();
    for (std::size_t i = kBytes; i-- > kPrefix.size();) {
      bytes_[i] = static_cast<char>('0' + rest % 10);
      rest /= 10;
    }
    kPrefix.copy(bytes_.data(), kPrefix.size());
  }

  std::string_view view() const { return {bytes_.data(), bytes_.size()}; }

  // Empty for a key that is none.
  static std::optional<LogIndex> Parse(std::string_view key) {
    if (key.size() != kBytes || !key.starts_with(kPrefix)) return std::nullopt;
    std::uint64_t index = 0;
    const char* const last = key.data() + key.size();
    const auto [rest, error] = std::from_chars(key.data() + kPrefix.size(), last, index);
    if (error != std::errc() || rest != last) return std::nullopt;
    return LogIndex(index);
  }

 private:
  static constexpr std::string_view kPrefix = "log:";
  static constexpr std::size_t kBytes = 24;
  std::array<char, kBytes> bytes_;
};

}  // namespace seshat
