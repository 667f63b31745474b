#include "verify.h"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

#include "files/source_files.h"
#include "held_expiry.h"
#include "import_failure.h"
#include "import_run.h"
#include "key_digest.h"
#include "key_reader.h"
#include "seshat/import/import.h"
#include "seshat/rdb/quoted_text.h"
#include "source_primaries.h"

namespace seshat {
namespace {

constexpr std::size_t kComparedAtOnce = 1000;
constexpr std::size_t kSuspectsMax = 10'000;
constexpr int kRereadsMax = 8;
constexpr int kCutoverRereads = 3;
// What a cutover reads of keys that keep changing, while writes are stopped.
constexpr std::uint64_t kChangingBytesMax = std::uint64_t{4} << 20;
constexpr std::uint64_t kBytesPerKey = 512;

std::size_t HashOfName(std::uint64_t database, const std::string& name) {
  return std::hash<std::string>()(name) + database;
}

std::optional<KeyDigest> FindDigest(const std::map<std::string, KeyDigest>& digests,
                                    const std::string& name) {
  const auto found = digests.find(name);
  return found == digests.end() ? std::nullopt : std::optional(found->second);
}

}  // namespace

// Only a follower can bring the target closer to a source that has not changed.
Verification::Verification(ImportRun& run, std::vector<SourcePrimary> primaries)
    : run_(run),
      primaries_(std::move(primaries)),
      times_are_held_(run.target.checkpoint() &&
                      run.target.checkpoint()->phase != ImportPhase::kCopy),
      rereads_(primaries_.empty() ? 0
               : times_are_held_  ? kRereadsMax
                                  : 1) {}

std::uint64_t Verification::Run() {
  CompareLibraries(CompareKeys());
  return seen_.size();
}

void Verification::CompareKeysOfSource() {
  KeyDigester digester(began_at_, [&](KeyDigest digest) { Add(std::move(digest)); });
  ReadSource(digester);
  ComparePage();
  SettleSuspects();
}

void Verification::Begin(std::function<void()> keep_up, std::function<void()> catch_up) {
  rereads_ = kCutoverRereads;
  keep_up_ = std::move(keep_up);
  catch_up_ = std::move(catch_up);
  CompareKeys();
  catch_up_ = {};
}

void Verification::End() {
  suspects_ = std::exchange(deferred_, {});
  SettleSuspects();
  std::map<std::string, std::string> libraries;
  for (const SourcePrimary& primary : primaries_) {
    libraries.merge(ServerClient({primary.endpoint}, run_.report).Libraries());
  }
  CompareLibraries(libraries);
}

std::map<std::string, std::string> Verification::CompareKeys() {
  KeyDigester digester(began_at_, [&](KeyDigest digest) { Add(std::move(digest)); });
  ReadSource(digester);
  ComparePage();
  FindExtraKeys();
  SettleSuspects();
  return digester.libraries();
}

void Verification::ReadSource(KeyDigester& digester) {
  for (const SourcePrimary& primary : primaries_) {
    ServerClient source({primary.endpoint}, run_.report);
    // Before Redis 7.0, a server tells and replicates only relative times.
    if (source.Try(0, {"PEXPIRETIME", ""}).text.starts_with("ERR")) tolerance_ms_ = 2000;
    ReadServer(source, run_.rules.filter, run_.report, digester, keep_up_);
  }
  if (!primaries_.empty()) return;
  const auto refuse = [](const CommandWords&) {
    FailImport(ErrorCode::kInvalidArgument,
               "--verify cannot compare with the commands of an AOF; name a server that has loaded "
               "it, or an RDB file");
  };
  SourceFiles files(run_.options.path, run_.report);
  RdbVisitor nobody;  // so that a damaged file gives its error, and no differences
  files.Read(run_.rules.target.BlockBytesMax(), nobody, refuse);
  files.Read(run_.rules.target.BlockBytesMax(), digester, refuse);
}

bool Verification::IsSkipped(const KeyDigest& digest) const {
  return run_.rules.filter.selection.skips_unsupported &&
         (digest.is_unsupported || digest.element_bytes_max > run_.rules.target.value_bytes_max ||
          digest.string_bytes > kImportedStringBytesMax);
}

void Verification::Add(KeyDigest digest) {
  if (!run_.rules.filter.Admit(digest.key.database, digest.key.name, run_.report)) return;
  if (IsSkipped(digest)) {
    return run_.report.LeftOut(digest.key.database, digest.key.name,
                               "has a value that the target cannot take");
  }
  if (!page_.empty() && page_[0].key.database != digest.key.database) ComparePage();
  seen_.push_back(HashOfName(digest.key.database, digest.key.name));
  page_.push_back(std::move(digest));
  if (page_.size() == kComparedAtOnce) ComparePage();
}

void Verification::ReadDigests(ServerClient& client, std::uint64_t database,
                               const CommandWords& names, UnixMillis now, DigestsByName& digests) {
  const bool is_target = &client == &run_.target.client();
  if (is_target && database >= run_.rules.target.database_count) return;
  KeyDigester digester(now, [&](KeyDigest digest) {
    if (!is_target && IsSkipped(digest)) return;
    const std::string name = digest.key.name;
    digests[name] = std::move(digest);
  });
  ReadKeys(client, database, names, digester);
}

std::string Verification::Compare(const std::optional<KeyDigest>& source,
                                  const std::optional<KeyDigest>& target) {
  std::string difference = DescribeDifference(source, target, tolerance_ms_);
  if (difference.empty() && source && source->unreplicated != target->unreplicated) {
    run_.report.Notice(
        fmt::format("remark: {} has other delivery counts or idle consumers in the target; Redis "
                    "does not always replicate these",
                    DescribeKey(source->key.database, source->key.name)));
  }
  return difference;
}

void Verification::ComparePage() {
  if (page_.empty()) return;
  const std::uint64_t database = page_[0].key.database;
  CommandWords names;
  for (const KeyDigest& digest : page_) names.push_back(digest.key.name);
  DigestsByName in_target;
  ReadDigests(run_.target.client(), database, names, began_at_, in_target);
  for (const KeyDigest& digest : page_) {
    const std::optional<KeyDigest> found = FindDigest(in_target, digest.key.name);
    if (!found && digest.key.expires_at && *digest.key.expires_at <= WallClockNow()) continue;
    std::string difference = Compare(digest, found);
    if (!difference.empty()) AddSuspect(database, digest.key.name, {digest, std::move(difference)});
  }
  page_.clear();
  run_.report.Progress("comparing: " + Counted(seen_.size(), "key"));
}

void Verification::FindExtraKeys() {
  std::ranges::sort(seen_);
  ServerClient& target = run_.target.client();
  target.ScanKeys([&](std::uint64_t database, CommandWords names) {
    std::erase_if(names, [&](const std::string& name) {
      return !run_.rules.filter.Includes(database, name) ||
             std::ranges::binary_search(seen_, HashOfName(database, name)) ||
             (database == 0 && name.starts_with(kCheckpointKey) && run_.target.checkpoint());
    });
    DigestsByName extra;  // without those that have expired
    ReadDigests(target, database, names, WallClockNow(), extra);
    for (const auto& [name, digest] : extra) {
      AddSuspect(database, name, {.difference = DescribeDifference(std::nullopt, digest, 0)});
    }
    keep_up_();
    run_.report.Progress("looking for keys that only the target has");
  });
}

void Verification::CompareLibraries(const std::map<std::string, std::string>& source) {
  const std::map<std::string, std::string> target = run_.target.client().Libraries();
  const auto report = [&](const std::string& name, std::string_view difference) {
    run_.report.Finding(fmt::format("library {} {}", QuotedText(name), difference));
  };
  for (const auto& [name, code] : source) {
    if (!target.contains(name)) {
      report(name, "is missing from the target");
    } else if (target.at(name) != code) {
      report(name, "has other code in the target");
    }
  }
  for (const auto& [name, code] : target) {
    if (!source.contains(name)) report(name, "is only in the target");
  }
}

void Verification::AddSuspect(std::uint64_t database, const std::string& name, Suspect suspect) {
  suspects_[database][name] = std::move(suspect);
  if (++suspect_count_ == kSuspectsMax) SettleSuspects();
}

void Verification::SettleSuspects() {
  for (auto& [database, suspects] : suspects_) {
    for (int round = 0; round < rereads_ && !suspects.empty(); ++round) {
      Reread(database, suspects, round * std::chrono::milliseconds(100));
    }
    for (const auto& [name, suspect] : suspects) {
      if (catch_up_ && Defer(database, name, suspect)) continue;
      run_.report.Finding(
          fmt::format("{} {}{}", DescribeKey(database, name), suspect.difference,
                      suspect.has_changed ? ", but is changing in the source" : ""));
    }
  }
  suspects_.clear();
  suspect_count_ = 0;
}

bool Verification::Defer(std::uint64_t database, const std::string& name, const Suspect& suspect) {
  if (suspect.has_changed && suspect.has_same_type) {
    const std::uint64_t bytes =
        kBytesPerKey + suspect.in_source->string_bytes + suspect.in_source->element_bytes;
    if (changing_bytes_ + bytes > kChangingBytesMax) {
      run_.report.Notice(fmt::format("remark: {} keeps changing, so only its type was compared",
                                     DescribeKey(database, name)));
      return true;
    }
    changing_bytes_ += bytes;
  }
  // The cutover may yet repair a stream or a document.
  const bool is_stream = suspect.has_same_type && suspect.in_source->type == RdbType::kStream;
  const bool is_document = suspect.in_source && suspect.in_source->type == RdbType::kJson;
  if (!suspect.has_changed && !is_stream && !is_document && ++steady_count_ > kSuspectsMax) {
    return false;
  }
  deferred_[database][name] = suspect;
  return true;
}

// `pause` lets the source's state reach the target.
void Verification::Reread(std::uint64_t database, std::map<std::string, Suspect>& suspects,
                          Duration pause) {
  const UnixMillis now = WallClockNow();
  CommandWords all;
  DigestsByName in_source;
  for (const SourcePrimary& primary : primaries_) {
    CommandWords names;
    for (const auto& [name, suspect] : suspects) {
      if (primary.has_slot[SlotOf(name).value()]) names.push_back(name);
    }
    ServerClient source({primary.endpoint}, run_.report);
    ReadDigests(source, database, names, now, in_source);
    all.insert(all.end(), names.begin(), names.end());
  }
  catch_up_ ? catch_up_() : std::this_thread::sleep_for(pause);
  DigestsByName in_target;
  ReadDigests(run_.target.client(), database, all, now, in_target);
  for (const std::string& name : all) {
    Suspect& suspect = suspects[name];
    const std::optional<KeyDigest> source = FindDigest(in_source, name);
    suspect.has_changed = !DescribeDifference(source, suspect.in_source, tolerance_ms_).empty();
    suspect.in_source = source;
    const std::optional<KeyDigest> target = FindDigest(in_target, name);
    suspect.has_same_type = source && target && source->type == target->type;
    suspect.difference = Compare(source, target);
    if (suspect.difference.empty()) suspects.erase(name);
  }
}

Result<std::string> VerifyImport(const ImportOptions& options) {
  return RunImport(options, kTargetPatience, [](ImportRun& run) {
    std::vector<SourcePrimary> primaries;
    if (run.options.server) primaries = FindPrimaries({*run.options.server});
    const std::string keys = Counted(Verification(run, std::move(primaries)).Run(), "key");
    if (const std::uint64_t count = run.report.finding_count(); count > 0) {
      FailImport(ErrorCode::kIo, "compared {}, and found {}", keys, Counted(count, "difference"));
    }
    return fmt::format("Compared {}, and found no difference.{}", keys,
                       run.report.LeftOutSummary());
  });
}

}  // namespace seshat
