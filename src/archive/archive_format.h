// The names of an archive's objects, and how manifests add up. Source: docs/formats.md#the-archive.
#pragma once

#include <chrono>
#include <cstdint>
#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/v1/archive.pb.h"

namespace seshat {

inline constexpr std::uint32_t kArchiveVersion = 1;
inline constexpr char kArchiveCallMark = 6;

inline constexpr std::string_view kManifestFolder = "manifests/";
inline constexpr std::string_view kVolumeFolder = "volumes/";
inline constexpr std::string_view kSegmentFolder = "segments/";
inline constexpr std::string_view kBaseFolder = "bases/";

// Names sort as their numbers do.
std::string NumberedName(std::string_view folder, std::uint64_t number);
std::string PartName(std::string_view name, std::uint64_t part);
std::string NameOfManifest(const v1::ArchiveManifest& manifest);
// False for stray files. `name` includes its folder, such as kManifestFolder.
bool IsNumberedName(std::string_view name);

// The lowest position of a cut that can start from `base`.
std::uint64_t FirstUsableIndex(const v1::ArchivedBase& base);

// Appends `cut`, or extends the last one. Rows that have not changed are left out.
void AppendCut(v1::ArchiveHistory& history, v1::ArchivedCut cut);
// The cut at `position`, with its rows.
v1::ArchivedCut CutWithRows(const v1::ArchiveHistory& history, int position);
// Pre: `next` is complete, or adds to `head`.
void MergeManifest(v1::ArchiveManifest& head, const v1::ArchiveManifest& next);
// Pre: `head` has a cut.
UnixMillis OldestMoment(const v1::ArchiveManifest& head);

inline bool IsLostObject(const Error& why) {
  return why.code() == ErrorCode::kNotFound || why.code() == ErrorCode::kCorruption;
}

constexpr std::int64_t WholeMs(Duration span) {
  return span / std::chrono::milliseconds(1);
}

}  // namespace seshat
