#include "format1_conversion.h"

#include <fmt/format.h>

#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "directory_rewrite.h"
#include "seshat/apply/executor.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/try.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/raft/group_audit.h"
#include "seshat/v1/format1.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kFormat1SlotBytes = 2;
constexpr std::string_view kFormat1ValuesEnd{"\x40\x00", 2};

using EntryVisitor = std::function<Status(const AuditedEntry&)>;

// A group that has applied nothing has no such row, and gives the defaults.
Result<v1::Format1AppliedState> ReadFormat1Applied(const StateView& rows) {
  SESHAT_TRY_ASSIGN(const Lookup row, rows.Get(kAppliedRowKey, ReadTier::kAnywhere));
  v1::Format1AppliedState applied;
  if (row.outcome == Lookup::Outcome::kNotFound) return applied;
  if (applied.ParseFromString(std::string(row.value)) && applied.version() == 1) return applied;
  return MakeError(ErrorCode::kCorruption, "row \"applied\" does not decode as format 1");
}

// Calls `visit` for each entry that the group has not applied.
Result<Format1Log> ScanFormat1Log(const DirectoryReader& directory, GroupId group,
                                  const EntryVisitor& visit) {
  SESHAT_TRY_ASSIGN(const auto applied, ReadFormat1Applied(*directory.View(group)));
  SESHAT_TRY_ASSIGN(const LogContents contents, directory.Load(group));
  GroupAudit audit(group, contents);
  Format1Log log;
  if (audit.snapshot()) log.configuration = audit.snapshot()->configuration;
  Status visited;
  SESHAT_TRY(directory.ScanLog(group, [&](LogIndex index, std::string_view record) {
    if (index < contents.first_index) return;
    const std::optional<AuditedEntry> entry = audit.Add(index, record);
    if (!entry || !visited) return;
    if (entry->configuration) log.configuration = *entry->configuration;
    if (index.value() > applied.index()) visited = visit(*entry);
  }));
  audit.Finish(
      GroupAudit::Applied{.index = LogIndex(applied.index()), .term = Term(applied.term())});
  if (!audit.problems().empty()) return std::unexpected(DamageError(audit.problems()));
  SESHAT_TRY(visited);
  log.last = {audit.last_term(), audit.last_index()};
  return log;
}

// Builds the data group with today's executor, so that only the executor knows today's rows.
// Threads: owned by its user.
class Format1DataWriter {
 public:
  Format1DataWriter(StateStore& target, const ReplicatedLimits& limits)
      : target_(target),
        limits_(limits),
        source_(MakeStoreRows(target, kFirstDataGroup)),
        keyspace_(*source_) {}

  Status CopyValues(const StateView& rows, const v1::Format1AppliedState& applied);
  Status ApplyEntry(const AuditedEntry& entry);
  void WriteBatch() {
    target_.Write(kFirstDataGroup, keyspace_.TakeBatch(index_, term_).writes);
    batch_bytes_ = 0;
  }

 private:
  static constexpr std::size_t kBatchBytes = std::size_t{4} << 20;

  Status CopyValue(std::string_view row_key, std::string_view bytes);
  Result<bool> TakesEffect(const DataCommand& command, UnixMillis now);
  Result<Reply> Run(std::string_view command, UnixMillis now, const ReplicatedLimits& limits);

  StateStore& target_;
  const ReplicatedLimits limits_;
  const std::unique_ptr<RowSource> source_;
  Keyspace keyspace_;
  DataCommand scratch_;
  LogIndex index_;
  Term term_;
  std::size_t batch_bytes_ = 0;
};

Status Format1DataWriter::CopyValues(const StateView& rows,
                                     const v1::Format1AppliedState& applied) {
  index_ = LogIndex(applied.index());
  term_ = Term(applied.term());
  std::uint64_t digest = 0;
  Status copied;
  SESHAT_TRY(rows.Scan("", kFormat1ValuesEnd, [&](std::string_view key, std::string_view bytes) {
    digest += HashRow(key, bytes);
    copied = CopyValue(key, bytes);
    return copied.has_value();
  }));
  SESHAT_TRY(copied);
  keyspace_.applied().clock = UnixMillis{applied.clock_ms()};
  const std::uint64_t count = keyspace_.applied().KeyCount();
  if (count == applied.key_count() && (!applied.has_digest() || digest == applied.digest())) {
    return {};
  }
  return MakeError(ErrorCode::kCorruption,
                   fmt::format("expected {} keys with digest {:016x}, found {} with {:016x}",
                               applied.key_count(), applied.digest(), count, digest));
}

Status Format1DataWriter::CopyValue(std::string_view row_key, std::string_view bytes) {
  const auto malformed = [&] {
    return MakeError(ErrorCode::kCorruption,
                     fmt::format("row \"{}\" is not a value of format 1", PrintableKey(row_key)));
  };
  v1::Format1Value value;
  if (row_key.size() < kFormat1SlotBytes ||
      !value.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) || value.version() != 1 ||
      value.type() != 1) {
    return malformed();
  }
  const std::string expires_at = std::to_string(value.expires_at_ms());
  std::vector<std::string_view> set = {"set", row_key.substr(kFormat1SlotBytes), value.data()};
  if (value.expires_at_ms() != 0) set.insert(set.end(), {"pxat", expires_at});
  // At time 0 no key has expired, and what is stored is copied whatever its size.
  constexpr std::uint64_t kNoLimit = std::numeric_limits<std::uint64_t>::max();
  SESHAT_TRY_ASSIGN(const Reply reply,
                    Run(EncodeClientCommand(0, set), UnixMillis{0},
                        {.key_bytes_max = kNoLimit, .value_bytes_max = kNoLimit}));
  if (reply.IsError()) return malformed();
  return {};
}

Status Format1DataWriter::ApplyEntry(const AuditedEntry& entry) {
  index_ = entry.index;
  term_ = entry.term;
  if (entry.type != EntryType::kNormal) return {};
  const UnixMillis now = keyspace_.BeginEntry(entry.stamp, entry.term);
  DataCommand command;
  for (const std::string_view bytes : entry.commands) {
    SESHAT_TRY(DecodeDataCommand(bytes, command));
    SESHAT_TRY_ASSIGN(const bool takes_effect, TakesEffect(command, now));
    if (takes_effect) SESHAT_TRY(Run(bytes, now, limits_));
  }
  return {};
}

// The commands of format 1 give the same keys today, with two exceptions.
Result<bool> Format1DataWriter::TakesEffect(const DataCommand& command, UnixMillis now) {
  // An expiry event names a revision, and revisions are not preserved. Its keys have expired, so
  // no command sees them, and the first leader removes them.
  if (command.kind != DataCommand::Kind::kClient) return false;
  // Format 1 refused an APPEND that made the value longer than value_bytes_max.
  if (command.arguments.size() != 3 || !EqualsIgnoringCase(command.arguments[0], "append")) {
    return true;
  }
  const std::vector<std::string_view> query = {"strlen", command.arguments[1]};
  SESHAT_TRY_ASSIGN(const Reply length, Run(EncodeClientCommand(0, query), now, limits_));
  return static_cast<std::uint64_t>(length.integer) + command.arguments[2].size() <=
         limits_.value_bytes_max;
}

Result<Reply> Format1DataWriter::Run(std::string_view command, UnixMillis now,
                                     const ReplicatedLimits& limits) {
  Result<Reply> reply =
      ApplyDataCommand(command, keyspace_, {.entry_time = now, .limits = limits}, scratch_);
  batch_bytes_ += command.size();
  if (reply && batch_bytes_ + keyspace_.changed_bytes() >= kBatchBytes) WriteBatch();
  return reply;
}

}  // namespace

Result<Format1Log> ReadFormat1Log(const DirectoryReader& directory, GroupId group) {
  return ScanFormat1Log(directory, group, [](const AuditedEntry&) { return Status(); });
}

Result<ClusterState> ConvertSystemGroup(const StateView& rows, const DirectoryReader* log,
                                        StateStore& target) {
  SESHAT_TRY_ASSIGN(const auto applied, ReadFormat1Applied(rows));
  SESHAT_TRY_ASSIGN(ClusterState stored, ReadClusterState(rows));
  StateBatch batch;
  if (stored.IsBootstrapped()) batch.ops = ClusterRows(stored);
  batch.ops.push_back({.key = std::string(kAppliedRowKey),
                       .value = EncodeAppliedState({.index = LogIndex(applied.index()),
                                                    .term = Term(applied.term()),
                                                    .clock = UnixMillis{applied.clock_ms()},
                                                    .revision = Revision(applied.revision())})});
  target.Write(kSystemGroup, std::move(batch));
  if (log == nullptr) return stored;

  ClusterStateSource cluster;
  SESHAT_TRY_ASSIGN(const auto machine,
                    SystemStateMachine::Open(target, cluster, [](const StateVerdict&) {}));
  SESHAT_TRY(ScanFormat1Log(*log, kSystemGroup, [&](const AuditedEntry& entry) {
    std::vector<CommittedEntry> entries(1);
    entries[0].term = entry.term;
    entries[0].index = entry.index;
    entries[0].type = entry.type;
    entries[0].stamp = entry.stamp;
    entries[0].commands = entry.commands;
    return machine->Apply(std::move(entries));
  }));
  return *cluster.GetAtAnyLevel();
}

Status ConvertDataGroup(const StateView& rows, const DirectoryReader* log,
                        const ReplicatedLimits& limits, StateStore& target) {
  SESHAT_TRY_ASSIGN(const auto applied, ReadFormat1Applied(rows));
  Format1DataWriter writer(target, limits);
  SESHAT_TRY(writer.CopyValues(rows, applied));
  if (log != nullptr) {
    SESHAT_TRY(ScanFormat1Log(*log, kFirstDataGroup,
                              [&](const AuditedEntry& entry) { return writer.ApplyEntry(entry); }));
  }
  writer.WriteBatch();
  return {};
}

}  // namespace seshat
