#include "rounds/round_reads.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "replies/sessions.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

constexpr std::size_t kRoundReadBytesMax = 32 << 10;

enum RoundReadsField : std::uint32_t { kContextField = 1, kReadRowsField = 2 };

// What commands on keys depend on besides their rows. With the same term, no entry of another
// leader has come in between, which could have changed scripts or users.
std::string ContextOfRound(const AppliedState& applied) {
  std::string context;
  AppendBigEndian64(context, applied.term.value());
  AppendBigEndian64(context, applied.feature_level.value());
  AppendBigEndian64(context, applied.command_bytes_max);
  AppendBigEndian64(context, static_cast<std::uint64_t>(applied.clock_offset_ms));
  AppendBigEndian64(context, applied.clock_correction);
  context.push_back(static_cast<char>(applied.holds_expiry));
  return context.append(applied.places.Encode());
}

bool IsRowCurrent(Keyspace& rows, std::string_view row_key, std::string_view row, UnixMillis ran_at,
                  UnixMillis now) {
  const Result<RowKeyParts> parts = ParseRowKey(row_key);
  if (!parts || parts->kind != RowKind::kValue) return false;
  if (!rows.applied().places.Contains(DatabaseOf(row_key))) return false;
  const Slot slot = SlotOfRow(row_key);
  if (rows.applied().shard.Check({.slots = {SlotRange{slot, slot}}})) return false;
  if (rows.applied().shard.IsParked(MarkOfRow(row_key))) return false;
  if (rows.Find(row_key).bytes != row) return false;
  // Serving a client between two runs would change what the second one has read.
  const int database = rows.applied().places.DatabaseAt(DatabaseOf(row_key));
  if (HasBlockedClients(rows, InDatabase(row_key, database))) return false;
  if (row.empty()) return true;
  // The writes in between may have seen a later time than the round.
  const ValueHead head = ReadHead(row);
  return head.IsDue(ran_at) || head.NextChange() == UnixMillis() || head.NextChange() > now;
}

}  // namespace

RoundReads::RoundReads(const AppliedState& applied) {
  AppendBytesElement(encoded_, kContextField, ContextOfRound(applied));
  // Under this lock, a decision that changes scripts or users may be in flight.
  const bool has_locked_texts = applied.shard.Check({.texts = true}).has_value();
  if (applied.feature_level < kFeatureLevelResilient || has_locked_texts) Abandon();
}

void RoundReads::AddRow(std::string_view row_key, std::string_view row) {
  if (row_key.starts_with(kQueueRowPrefix) && !row.empty()) return Abandon();
  if (KindOf(row_key) != RowKind::kValue) return;
  if (encoded_.size() + row_key.size() + row.size() > kRoundReadBytesMax) return Abandon();
  // Pages can change under an unchanged root.
  if (HasSoundHead(row) && (ReadHead(row).tree != 0 || ReadHead(row).has_members)) return Abandon();
  AppendBytesElement(encoded_, kReadRowsField, row_key);
  AppendBytesElement(encoded_, kReadRowsField, row);
}

bool ShowsRevisions(const CommandSpec& spec) {
  return spec.full_name == "watch" || spec.full_name.starts_with("seshat.");
}

void RoundReads::AddCommand(const CommandSpec& spec) {
  const std::string_view name = spec.full_name;
  if (name == "seshat.publish" || name == "seshat.spublish") return;
  const bool names_its_keys =
      (spec.keys.first != 0 || spec.keys.count_at != 0) && spec.data.slots == nullptr;
  // The shard's revision seeds SPOP, and is in the replies of the others.
  const bool uses_revision =
      name == "spop" || ShowsRevisions(spec) || Has(spec.flags, CommandFlag::kBlocking);
  if (!names_its_keys || uses_revision) Abandon();
}

bool AreReadsCurrent(const DataCommand& finished, Keyspace& rows, UnixMillis now) {
  WireReader reader(finished.round_reads);
  if (WireField context; !reader.Next(context) || context.bytes != ContextOfRound(rows.applied())) {
    return false;
  }
  for (WireField key, row; reader.Next(key);) {
    if (!reader.Next(row)) return false;
    if (!IsRowCurrent(rows, key.bytes, row.bytes, finished.ran_at, now)) return false;
  }
  const auto has_run = [&](const FinishedRun& run) {
    return run.origin.session != 0 && KeptReplies(rows, run.origin.session).Find(run.origin.number);
  };
  return reader.ok() && std::ranges::none_of(finished.runs, has_run);
}

}  // namespace seshat
