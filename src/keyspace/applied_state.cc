#include "seshat/keyspace/applied_state.h"

#include <fmt/format.h>

#include <algorithm>

#include "seshat/base/check.h"
#include "seshat/base/try.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/row_digest.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

Result<AppliedState> FromRow(Result<Lookup> row) {
  if (!row) return std::unexpected(std::move(row).error());
  SESHAT_CHECK(row->outcome != Lookup::Outcome::kWouldBlock);
  if (row->outcome == Lookup::Outcome::kNotFound) return AppliedState{};
  return DecodeAppliedState(row->value);
}

void EncodeShard(const ShardState& shard, v1::AppliedState& message) {
  if (!shard.foreign.empty()) message.set_foreign_slots(shard.foreign.Encode());
  for (const SlotLock& lock : shard.locks) *message.add_locks() = ToProto(lock);
  for (const TransactionId& id : shard.decisions) *message.add_decisions() = ToProto(id);
  if (shard.importing != TransactionId()) *message.mutable_importing() = ToProto(shard.importing);
  message.set_last_move(shard.last_move);
  message.set_canceled_move(shard.canceled_move);
  for (const ParkedPart& part : shard.parts) {
    v1::ParkedPart& written = *message.add_parts();
    *written.mutable_bundle() = ToProto(part.bundle);
    written.mutable_keys()->Add(part.keys.begin(), part.keys.end());
    written.mutable_exclusive_keys()->Add(part.exclusive_keys.begin(), part.exclusive_keys.end());
    written.set_pieces_run(part.pieces_run);
  }
  for (const BundleOrder& order : shard.orders) *message.add_orders() = ToProto(order);
  message.set_order_count(shard.order_count);
  message.set_text_changes(shard.text_changes);
}

Result<ShardState> DecodeShard(const v1::AppliedState& message) {
  std::optional<SlotSet> foreign = SlotSet::Decode(message.foreign_slots());
  if (!foreign) return MakeError(ErrorCode::kCorruption, "row \"applied\" has malformed slots");
  ShardState shard{.foreign = *std::move(foreign),
                   .importing = FromProto(message.importing()),
                   .last_move = message.last_move(),
                   .canceled_move = message.canceled_move(),
                   .order_count = message.order_count(),
                   .text_changes = message.text_changes()};
  for (const v1::SlotLock& encoded : message.locks()) {
    std::optional<SlotLock> lock = FromProto(encoded);
    if (!lock) return MakeError(ErrorCode::kCorruption, "row \"applied\" has a malformed lock");
    shard.locks.push_back(*std::move(lock));
  }
  for (const v1::TransactionId& id : message.decisions()) shard.decisions.push_back(FromProto(id));
  shard.parts.Edit([&](std::vector<ParkedPart>& parts) {
    for (const v1::ParkedPart& part : message.parts()) {
      parts.push_back({FromProto(part.bundle()),
                       {std::from_range, part.keys()},
                       {std::from_range, part.exclusive_keys()},
                       part.pieces_run()});
    }
  });
  shard.orders.Edit([&](std::vector<BundleOrder>& orders) {
    for (const v1::BundleOrder& order : message.orders()) orders.push_back(FromProto(order));
  });
  return shard;
}

void EncodeGarbage(const Garbage& garbage, v1::AppliedState& message) {
  message.set_detached_trees(garbage.trees);
  for (const DetachedDatabase& database : garbage.databases) {
    v1::DetachedDatabase& written = *message.add_detached_databases();
    written.set_place(static_cast<std::uint32_t>(database.place));
    written.set_key_count(database.key_count);
    written.set_next_row(database.next_row);
  }
}

Result<Garbage> DecodeGarbage(const v1::AppliedState& message, const DatabasePlaces& places) {
  Garbage garbage{.trees = message.detached_trees()};
  for (const v1::DetachedDatabase& database : message.detached_databases()) {
    const auto place = static_cast<int>(database.place());
    const std::string& next_row = database.next_row();
    const bool is_in_place = next_row.starts_with(RowPrefix(RowKind::kValue, place)) ||
                             next_row.starts_with(RowPrefix(RowKind::kMembers, place));
    if (database.place() >= kPlaceCount || places.Contains(place) || !is_in_place) {
      return MakeError(ErrorCode::kCorruption, "row \"applied\" has a malformed detached database");
    }
    garbage.databases.push_back({place, database.key_count(), next_row});
  }
  return garbage;
}

}  // namespace

UnixMillis ShiftTime(UnixMillis time, std::int64_t ms) {
  if (time.value <= 0 || time.value == INT64_MAX) return time;
  return {std::max<std::int64_t>(1, time.value + std::min(ms, INT64_MAX - time.value))};
}

int DatabasePlaces::DatabaseAt(int place) const {
  return static_cast<int>(std::ranges::find(places_, place) - places_.begin());
}

bool DatabasePlaces::Contains(int place) const {
  return std::ranges::find(places_, place) != places_.end();
}

std::array<std::uint8_t, kDatabaseCount> DatabasePlaces::Sorted() const {
  auto sorted = places_;
  std::ranges::sort(sorted);
  return sorted;
}

void DatabasePlaces::Replace(int place, int next) {
  places_.at(static_cast<std::size_t>(DatabaseAt(place))) = static_cast<std::uint8_t>(next);
}

std::uint64_t DatabasePlaces::Digest() const {
  return AreSwapped() ? HashRow(kAppliedRowKey, Encode()) : 0;
}

Result<DatabasePlaces> DatabasePlaces::Decode(std::string_view bytes) {
  DatabasePlaces places;
  std::string bases(bytes);
  for (char& base : bases) {
    const int place = static_cast<unsigned char>(base);
    if (place < kPlaceCount) base = static_cast<char>(BaseOfPlace(place));
  }
  if (!std::ranges::is_permutation(bases, places.places_)) {
    return MakeError(ErrorCode::kCorruption, "row \"applied\" has malformed places of databases");
  }
  std::ranges::copy(bytes, places.places_.begin());
  return places;
}

std::vector<RowRange> RootRanges(const SlotSet& slots, const DatabasePlaces& places) {
  std::vector<RowRange> ranges;
  for (RowKind kind : {RowKind::kValue, RowKind::kMembers}) {
    for (const int place : places.Sorted()) {
      for (const SlotRange& range : slots) ranges.push_back(RowsOfSlots(kind, place, range));
    }
  }
  return ranges;
}

std::uint64_t Garbage::KeyCount() const {
  std::uint64_t count = 0;
  for (const DetachedDatabase& database : databases) count += database.key_count;
  return count;
}

std::uint64_t AppliedState::KeyCount() const {
  std::uint64_t count = 0;
  for (const DatabaseState& database : databases) count += database.key_count;
  return count;
}

bool AppliedState::HasForeignKeys() const {
  return std::ranges::any_of(databases, [](const auto& each) { return each.foreign_count > 0; });
}

std::uint64_t AppliedState::Digest() const {
  std::uint64_t digest = places.Digest();
  for (const DatabaseState& database : databases) digest += database.digest;
  return digest;
}

std::string EncodeAppliedState(const AppliedState& state) {
  v1::AppliedState message;
  message.set_version(kDataFormatMin);
  if (state.feature_level >= kFeatureLevelBounded) {
    message.set_version(kDataFormatMax);
    message.set_feature_level(state.feature_level.value());
    message.set_command_bytes_max(state.command_bytes_max);
    message.set_next_entry_commands(state.next_entry_commands);
  }
  if (state.is_restored) {
    message.set_version(kDataFormatMax);
    message.set_feature_level(kFeatureLevelKeptReplies.value());
    message.set_restored_level(state.feature_level.value());
  }
  message.set_index(state.index.value());
  message.set_term(state.term.value());
  message.set_clock_ms(state.clock.value);
  message.set_revision(state.revision.value());
  message.set_last_tree(state.last_tree);
  message.set_waiting_clients(state.waiting_clients);
  message.set_steady_ms(state.steady_ms);
  if (state.places.AreSwapped()) message.set_places(state.places.Encode());
  for (std::size_t i = 0; i < state.databases.size(); ++i) {
    const DatabaseState& database = state.databases[i];
    if (database == DatabaseState()) continue;
    v1::DatabaseState& written = *message.add_databases();
    written.set_number(static_cast<std::uint32_t>(i));
    written.set_key_count(database.key_count);
    written.set_volatile_count(database.volatile_count);
    written.set_digest(database.digest);
    written.set_foreign_count(database.foreign_count);
    written.set_volatile_hash_count(database.volatile_hash_count);
  }
  EncodeShard(state.shard, message);
  EncodeGarbage(state.garbage, message);
  message.set_clock_offset_ms(state.clock_offset_ms);
  message.set_clock_correction(state.clock_correction);
  message.set_holds_expiry(state.holds_expiry);
  message.set_stage_work(state.stage_work);
  if (state.clock_shift) {
    v1::ClockShift& shift = *message.mutable_clock_shift();
    shift.set_by_ms(state.clock_shift->by_ms);
    shift.set_offset_ms(state.clock_shift->offset_ms);
    shift.set_next_row(state.clock_shift->next_row);
    shift.set_next_element(state.clock_shift->next_element);
  }
  return message.SerializeAsString();
}

Result<AppliedState> DecodeAppliedState(std::string_view bytes) {
  v1::AppliedState message;
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size())) ||
      message.version() == 0 || message.clock_ms() < 0) {
    return MakeError(ErrorCode::kCorruption, "row \"applied\" does not decode");
  }
  if (message.version() < kDataFormatMin || message.version() > kDataFormatMax) {
    return MakeError(
        ErrorCode::kFailedPrecondition,
        fmt::format("the data has format {}, this node knows format {}: {}", message.version(),
                    kDataFormatMax,
                    message.version() > kDataFormatMax ? "it was written by a newer Seshat"
                                                       : "convert it with `seshat migrate`"));
  }
  const bool is_restored = message.restored_level() != 0;
  if (is_restored) message.set_feature_level(message.restored_level());
  AppliedState state{
      .index = LogIndex(message.index()),
      .term = Term(message.term()),
      .clock = UnixMillis{message.clock_ms()},
      .revision = Revision(message.revision()),
      .last_tree = message.last_tree(),
      .waiting_clients = message.waiting_clients(),
      .steady_ms = message.steady_ms(),
      .feature_level = std::max(kFeatureLevelMin, FeatureLevel(message.feature_level())),
      .command_bytes_max = message.command_bytes_max(),
      .next_entry_commands = message.next_entry_commands(),
      .stage_work = message.stage_work(),
      .clock_offset_ms = message.clock_offset_ms(),
      .clock_correction = message.clock_correction(),
      .holds_expiry = message.holds_expiry(),
      .is_restored = is_restored};
  if (message.has_clock_shift()) {
    const v1::ClockShift& shift = message.clock_shift();
    state.clock_shift = {shift.by_ms(), shift.offset_ms(), shift.next_row(), shift.next_element()};
  }
  if (state.feature_level > kFeatureLevelMax) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     fmt::format("the data has feature level {}: it was written by a newer Seshat",
                                 state.feature_level.value()));
  }
  if (state.feature_level < kFeatureLevelBounded &&
      (state.command_bytes_max != 0 || state.next_entry_commands != 0)) {
    return MakeError(ErrorCode::kCorruption, "row \"applied\" has fields above its feature level");
  }
  if (!message.places().empty()) {
    SESHAT_TRY_ASSIGN(state.places, DatabasePlaces::Decode(message.places()));
  }
  for (const v1::DatabaseState& database : message.databases()) {
    if (database.number() >= state.databases.size()) {
      return MakeError(ErrorCode::kCorruption, "row \"applied\" names a database past the last");
    }
    state.databases[database.number()] = {.key_count = database.key_count(),
                                          .volatile_count = database.volatile_count(),
                                          .digest = database.digest(),
                                          .foreign_count = database.foreign_count(),
                                          .volatile_hash_count = database.volatile_hash_count()};
  }
  SESHAT_TRY_ASSIGN(state.shard, DecodeShard(message));
  SESHAT_TRY_ASSIGN(state.garbage, DecodeGarbage(message, state.places));
  return state;
}

Result<AppliedState> ReadAppliedState(const StateStore& store, GroupId group) {
  Result<AppliedState> state = FromRow(store.Get(group, kAppliedRowKey, ReadTier::kAnywhere));
  if (state && state->index == LogIndex() && group > kFirstDataGroup &&
      state->shard.foreign.empty()) {
    state->shard.foreign = SlotSet::All();
  }
  return state;
}

Result<AppliedState> ReadAppliedState(const StateView& view) {
  return FromRow(view.Get(kAppliedRowKey, ReadTier::kAnywhere));
}

}  // namespace seshat
