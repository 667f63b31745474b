// Verification: compares each key of the source with the target, then looks for keys that only the
// target has. A running source may have changed meanwhile, so its differences are read again.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "held_expiry.h"
#include "import_run.h"
#include "key_digest.h"
#include "source_primaries.h"

namespace seshat {

// Differences are findings of the run's report. Every call throws ImportFailure.
// Threads: owned by its user. Lifetime: the run outlives it.
class Verification {
 public:
  // Without `primaries`, the source is the run's file.
  Verification(ImportRun& run, std::vector<SourcePrimary> primaries);

  // Returns the number of the source's keys.
  std::uint64_t Run();
  // Instead of Run, for a target that may have keys and libraries of its own.
  void CompareKeysOfSource();

  // Instead of Run, for a cutover. Begin reads all keys while the source takes writes. `keep_up` is
  // called between pages, and `catch_up` brings the target to where the source is.
  void Begin(std::function<void()> keep_up, std::function<void()> catch_up);
  // Decides on the keys that have differed. Pre: writes are stopped, and the target has them all.
  void End();

 private:
  using DigestsByName = std::map<std::string, KeyDigest>;
  struct Suspect {
    std::optional<KeyDigest> in_source = {};
    std::string difference = {};
    bool has_changed = false;  // in the source, between the last two reads
    bool has_same_type = false;
  };
  using Suspects = std::map<std::uint64_t, std::map<std::string, Suspect>>;  // by database and name

  // Returns the source's libraries.
  std::map<std::string, std::string> CompareKeys();
  void ReadSource(KeyDigester& digester);
  bool IsSkipped(const KeyDigest& digest) const;
  void Add(KeyDigest digest);
  void ComparePage();
  // As DescribeDifference, with a remark on what does not count as one.
  std::string Compare(const std::optional<KeyDigest>& source,
                      const std::optional<KeyDigest>& target);
  void FindExtraKeys();
  void CompareLibraries(const std::map<std::string, std::string>& source);
  void AddSuspect(std::uint64_t database, const std::string& name, Suspect suspect);
  void SettleSuspects();
  // Leaves it to End. False: it is a finding.
  bool Defer(std::uint64_t database, const std::string& name, const Suspect& suspect);
  void Reread(std::uint64_t database, std::map<std::string, Suspect>& suspects, Duration pause);
  void ReadDigests(ServerClient& client, std::uint64_t database, const CommandWords& names,
                   UnixMillis now, DigestsByName& digests);

  ImportRun& run_;
  const std::vector<SourcePrimary> primaries_;
  const bool times_are_held_;
  const UnixMillis began_at_ = WallClockNow();
  int rereads_;
  std::function<void()> keep_up_ = [] {};
  std::function<void()> catch_up_;  // only during Begin
  std::vector<KeyDigest> page_;     // of one database
  std::deque<std::size_t> seen_;    // by HashOfName
  Suspects suspects_;
  std::size_t suspect_count_ = 0;
  Suspects deferred_;
  std::size_t steady_count_ = 0;      // of deferred keys that were not changing
  std::uint64_t changing_bytes_ = 0;  // of the others
  std::int64_t tolerance_ms_ = 0;
};

}  // namespace seshat
