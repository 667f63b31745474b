// A part's row has its units with their length, and then the replies of the pieces that have run.
#include <algorithm>
#include <array>
#include <functional>
#include <map>
#include <optional>
#include <ranges>
#include <string>
#include <utility>
#include <vector>

#include "bundles/bundle_steps.h"
#include "command_runs.h"
#include "replies/kept_reply.h"
#include "replies/sessions.h"
#include "seshat/apply/bundled_commands.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/apply/pipelined_commands.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/apply/row_prefetch.h"
#include "seshat/base/wire_format.h"
#include "shard_writes.h"
#include "waiting/waiting_clients.h"

namespace seshat {
namespace {

// All of these are part of feature level 5.
constexpr std::size_t kParkedPartsMax = 1024;
// The replies of reads are measured when they are parked. So that they cannot grow by much before
// they run, the keys of a larger write are parked by nobody else.
constexpr std::size_t kSharedWriteBytesMax = 16 << 10;
// Of measuring them, in the unit of kRunCostMax. It also limits the sum of their replies.
constexpr std::uint64_t kMeasuringCostMax = 8 << 20;
// If they have grown to this size anyway, the part's remaining reads fail.
constexpr std::size_t kPartReplyBytesMax = 64 << 20;
// Of one step: the memory of its commands, and this many bytes for each step of their budgets.
constexpr std::uint64_t kRunCostMax = 32 << 20;
constexpr std::uint64_t kCostOfBudgetStep = 32;

struct Piece {
  std::uint32_t unit = 0;
  PieceKind kind = PieceKind::kWhole;
  std::string_view command = {};
};

// Nothing: they are malformed.
std::optional<std::vector<Piece>> PiecesOf(std::string_view units) {
  std::vector<Piece> pieces;
  while (!units.empty()) {
    std::uint64_t unit = 0;
    std::string_view share;
    if (!TakeVarint(units, unit) || !TakeWithLength(units, share)) return std::nullopt;
    while (!share.empty()) {
      Piece& piece = pieces.emplace_back(unit, static_cast<PieceKind>(share.front()));
      share.remove_prefix(1);
      if (!TakeWithLength(share, piece.command)) return std::nullopt;
    }
  }
  return pieces;
}

template <typename Function>
void EditPart(Keyspace& rows, const TransactionId& bundle, const Function& edit) {
  rows.applied().shard.parts.Edit([&](std::vector<ParkedPart>& parts) {
    edit(parts, std::ranges::find(parts, bundle, &ParkedPart::bundle));
  });
}

// An upper estimate of what a write adds to the reply of a later read of its key.
std::uint64_t GrowthBy(const CommandSpec& spec, Arguments arguments) {
  // These can make a long value of short arguments.
  constexpr std::array<std::string_view, 5> kExpanding = {"restore", "setbit", "setrange",
                                                          "bitfield", "pfadd"};
  const bool may_match_many =
      spec.full_name.starts_with("json.") && arguments.size() > 2 &&
      (arguments[2].find_first_of("*?:,") != std::string_view::npos || arguments[2].contains(".."));
  if (may_match_many || std::ranges::contains(kExpanding, spec.full_name)) return kMeasuringCostMax;
  std::uint64_t bytes = 0;
  for (const std::string_view argument : arguments.subspan(2)) bytes += 32 + argument.size();
  return bytes;
}

// Whether the write may go through its whole value, however short its arguments are.
bool WalksValue(const CommandSpec& spec) {
  using enum AclCategory;
  return !Has(spec.flags, CommandFlag::kBoundedWork | CommandFlag::kFast) &&
         Has(spec.categories, kJson | kList | kSortedSet | kStream);
}

// An upper estimate, from the root alone.
std::uint64_t BytesOfValue(const Row& root) {
  if (!root.exists()) return 0;
  const ValueHead head = ReadHead(root.bytes);
  return root.bytes.size() +
         (head.last_page * (head.type == ValueType::kJson ? 16 << 10 : 2 << 10));
}

// Decides which units of a part the shard takes, and collects their keys.
class PartBuilder {
 public:
  PartBuilder(Transaction& txn, const TransactionId& bundle) : txn_(txn), part_{.bundle = bundle} {}

  // Gives the room for the replies of the unit's reads. Nothing: it is refused.
  std::optional<std::size_t> AddUnit(std::span<const Piece> pieces) {
    earlier_keys_ = part_.keys.size();
    earlier_exclusive_keys_ = part_.exclusive_keys.size();
    is_first_reader_ = measuring_cost_ == 0;
    writes_.clear();
    room_ = 0;
    walked_bytes_ = 0;
    is_contended_ = false;
    if (std::ranges::all_of(pieces, std::bind_front(&PartBuilder::AddPiece, this))) return room_;
    part_.keys.resize(earlier_keys_);
    part_.exclusive_keys.resize(earlier_exclusive_keys_);
    return std::nullopt;
  }

  // Of the unit that was refused last: it has only met other units, and may try again.
  bool is_contended() const { return is_contended_; }

  ParkedPart Take() && {
    std::ranges::sort(part_.exclusive_keys);
    std::ranges::sort(part_.keys);
    part_.keys.erase(std::ranges::unique(part_.keys).begin(), part_.keys.end());
    return std::move(part_);
  }

 private:
  bool AddPiece(const Piece& piece) {
    if (piece.kind == PieceKind::kGuarded)
      return AddGuarded(Parsed<v1::GuardedWrite>(piece.command));
    // An ordered unit cannot be cut short, but the coordinator can cut a stage.
    if (walked_bytes_ >= kCostOfBudgetStep * kStageWorkMax) return false;
    RequireSound(DecodeDataCommand(piece.command, command_).has_value());
    const bool is_large = piece.command.size() > kSharedWriteBytesMax;
    if (command_.kind != DataCommand::Kind::kTransaction) return AddCommand(command_, is_large);
    RequireSound(command_.watched.empty() && piece.kind == PieceKind::kWhole);
    DataCommand inner;
    return std::ranges::all_of(command_.commands, [&](std::string_view bytes) {
      RequireSound(DecodeDataCommand(bytes, inner).has_value());
      return AddCommand(inner, is_large);
    });
  }

  bool AddGuarded(const v1::GuardedWrite& guarded) {
    for (const KeyMark key : GuardedKeys(guarded)) {
      if (!AddKey(key, /*is_exclusive=*/true)) return false;
      // The holder of a lock that overtakes has learned only of the guards that were parked before.
      is_contended_ = std::ranges::any_of(txn_.rows().applied().shard.locks, [&](const auto& lock) {
        return lock.scope.slots.Contains(SlotOfMark(key));
      });
      if (is_contended_) return false;
    }
    const GuardCheck check = CheckGuards(txn_, guarded);
    is_contended_ = check == GuardCheck::kStale;
    return check == GuardCheck::kCurrent;
  }

  bool AddCommand(const DataCommand& command, bool is_large) {
    RequireSound(command.kind == DataCommand::Kind::kClient);
    const CommandSpec* const spec = DataCommandTable().Resolve(command.arguments).value_or(nullptr);
    RequireSound(spec != nullptr && spec->run != nullptr && spec->data.slots == nullptr &&
                 IsCommandOfClient(*spec) && !Has(spec->flags, CommandFlag::kBlocking));
    std::uint64_t growth = 0;
    for (const std::string_view key : KeysOf(*spec, command.arguments)) {
      const KeyMark mark = MarkOf(key);
      if (!AddKey(mark, is_large && spec->IsWrite())) return false;
      if (!spec->IsWrite()) {
        if (const auto write = writes_.find(mark); write != writes_.end()) growth += write->second;
        continue;
      }
      // Such a client is not served while a key of it is parked, and could starve.
      if (IsAwaitedWithOtherKeys(txn_.rows(), command.database, key)) return false;
      if (WalksValue(*spec)) {
        const int place = txn_.PlaceOf(command.database);
        walked_bytes_ += BytesOfValue(txn_.rows().Find(ValueRowKey(RowKind::kValue, place, key))) +
                         writes_[mark];
      }
      if (growth == 0) growth = GrowthBy(*spec, command.arguments);
      writes_[mark] += growth;
    }
    return spec->IsWrite() || MeasureRead(*spec, command, growth);
  }

  bool AddKey(KeyMark key, bool is_exclusive) {
    const ShardState& shard = txn_.rows().applied().shard;
    const Slot slot = SlotOfMark(key);
    const auto forbids = [&](const SlotLock& lock) {
      return !lock.overtakes && lock.scope.slots.Contains(slot);
    };
    const auto excludes = [&](const ParkedPart& part) {
      return std::ranges::binary_search(is_exclusive ? part.keys : part.exclusive_keys, key);
    };
    if (shard.foreign.Contains(slot) || std::ranges::any_of(shard.locks, forbids)) return false;
    const auto earlier = is_exclusive
                             ? std::span(part_.keys).first(earlier_keys_)
                             : std::span(part_.exclusive_keys).first(earlier_exclusive_keys_);
    is_contended_ =
        std::ranges::any_of(shard.parts, excludes) || std::ranges::contains(earlier, key);
    if (is_contended_) return false;
    part_.keys.push_back(key);
    if (is_exclusive) part_.exclusive_keys.push_back(key);
    return true;
  }

  // `growth`: by the unit's earlier writes, which have not run. False: it is too large for the log
  // or for this part, or would change something.
  bool MeasureRead(const CommandSpec& spec, const DataCommand& command, std::uint64_t growth) {
    if (measuring_cost_ >= kMeasuringCostMax) {
      is_contended_ = !is_first_reader_;
      return false;
    }
    Keyspace& rows = txn_.rows();
    std::size_t room = growth;
    rows.SetBudget(BoundedReadBudget());
    bool fits = true;
    try {
      Transaction read(rows, {.database = command.database,
                              .now = txn_.now(),
                              .limits = txn_.limits(),
                              .due_is_gone = true});
      const Reply reply = spec.run(read, command.arguments);
      room = reply.type == Reply::Type::kInteger ? 0 : growth + RoomOf(reply);
    } catch (const CommandError&) {  // NOLINT(bugprone-empty-catch): its reply is small
    } catch (const OverBudget&) {
      fits = false;
    } catch (const NeedsLog&) {
      fits = false;
    } catch (const KeyDue&) {
      fits = false;
    }
    fits = fits && room < kMeasuringCostMax;
    if (fits && room > kSmallReplyBytesMax) room_ += room;
    measuring_cost_ += (fits ? room : 0) + (kCostOfBudgetStep * rows.budget().steps());
    rows.SetBudget({});
    return fits;
  }

  Transaction& txn_;
  ParkedPart part_;  // its keys are not sorted yet
  DataCommand command_;
  std::uint64_t measuring_cost_ = 0;

  // Of the current unit.
  std::size_t earlier_keys_ = 0;  // how many of the part's are of earlier units
  std::size_t earlier_exclusive_keys_ = 0;
  bool is_first_reader_ = true;
  std::map<KeyMark, std::uint64_t> writes_;  // the sum of GrowthBy
  std::size_t room_ = 0;
  std::uint64_t walked_bytes_ = 0;
  bool is_contended_ = false;
};

// Runs parts within the bounds of one step.
class PartRunner {
 public:
  explicit PartRunner(Transaction& txn) : txn_(txn), rows_(txn.rows()) {}

  // False: it has paused.
  bool Run(const BundleOrder& order, std::uint32_t pieces_run) {
    const std::string row_key = PartRowKey(order.bundle);
    const std::string row(rows_.Find(row_key).bytes);
    std::string_view rest = row;
    std::string_view units;
    std::optional<std::vector<Piece>> pieces;
    if (TakeWithLength(rest, units)) pieces = PiecesOf(units);
    if (!pieces) ThrowMalformedRow(row_key);
    std::erase_if(*pieces, [&](const Piece& piece) {
      return std::ranges::binary_search(order.left_out, piece.unit);
    });
    RequireSound(pieces_run <= pieces->size());
    std::string replies(rest);
    pieces_run += RunPieces(std::span(*pieces).subspan(pieces_run), order.time, replies);
    if (pieces_run < pieces->size()) {
      rows_.Edit(rows_.Find(row_key)).append(replies, rest.size());
      EditPart(rows_, order.bundle, [&](auto&, auto part) { part->pieces_run = pieces_run; });
      return false;
    }
    KeptReplies(rows_, order.bundle.session)
        .Keep({.session = order.bundle.session, .number = order.bundle.number + 1},
              EncodeKept(Reply::Bulk(std::move(replies)), kFeatureLevelKeptReplies));
    DropPart(rows_, order.bundle);
    ServeWaitingClients(rows_,
                        {.entry_time = std::max(order.time, txn_.now()), .limits = txn_.limits()});
    return true;
  }

 private:
  // Returns how many it has run.
  std::uint32_t RunPieces(std::span<const Piece> pieces, UnixMillis time, std::string& replies) {
    const ApplyOptions options{.entry_time = time, .limits = txn_.limits()};
    std::vector<DataCommand> commands(std::min(pieces.size(), RowPrefetch::kKeysMax));
    std::vector<std::string> row_keys(commands.size());
    std::uint32_t count = 0;
    while (count < pieces.size() && cost_ < kRunCostMax) {
      row_keys.resize(std::min(commands.size(), pieces.size() - count));
      for (std::size_t i = 0; i < row_keys.size(); ++i) {
        row_keys[i].clear();
        if (pieces[count + i].kind == PieceKind::kGuarded) continue;  // parking has read its rows
        DecodeOrThrow(pieces[count + i].command, commands[i]);
        const Arguments arguments = commands[i].arguments;
        AssignValueRowKey(row_keys[i], RowKind::kValue, txn_.PlaceOf(commands[i].database),
                          arguments.size() > 1 ? arguments[1] : "");
      }
      // The first key of each command is loaded ahead, from memory or from the disk.
      rows_.source().Prefetch(row_keys);
      RowReadAhead ahead(row_keys.size(),
                         [&](const DiskWait&, std::size_t i) { return row_keys[i]; });
      for (std::size_t i = 0; i < row_keys.size() && cost_ < kRunCostMax; ++i, ahead.Advance()) {
        const auto [unit, kind, bytes] = pieces[count++];
        if (kind != PieceKind::kFurther) ServeWaitingClients(rows_, options);
        const Reply reply = kind == PieceKind::kGuarded
                                ? RunGuarded(bytes)
                                : RunPiece(kind, commands[i], options, replies.size());
        AppendWithLength(replies, EncodeKept(reply, kFeatureLevelKeptReplies));
      }
    }
    return count;
  }

  Reply RunGuarded(std::string_view bytes) {
    auto guarded = Parsed<v1::GuardedWrite>(bytes);
    ApplyGuardedWrite(txn_, *guarded.mutable_write());
    cost_ += bytes.size();
    return Reply::Ok();
  }

  Reply RunPiece(PieceKind kind, const DataCommand& command, const ApplyOptions& options,
                 std::size_t reply_bytes) {
    const bool must_run = kind != PieceKind::kWhole && SpecOf(command).IsWrite();
    const std::uint64_t bytes_max = must_run ? 0 : rows_.applied().command_bytes_max;
    const std::uint64_t cost_before =
        std::exchange(cost_, kRunCostMax);  // if it exceeds its budget
    rows_.SetBudget({});
    return RunWithinBudget(rows_, bytes_max, options, [&] {
      Reply reply = RunDataCommand(command, rows_, options);
      rows_.ChargeLastEdit();
      cost_ = cost_before + rows_.budget().bytes() + (kCostOfBudgetStep * rows_.budget().steps());
      if (const std::size_t room = RoomOf(reply);
          bytes_max != 0 && room > kSmallReplyBytesMax && reply_bytes + room > kPartReplyBytesMax) {
        throw OverBudget{Reply::Error("TRYAGAIN its reply has outgrown its room; not applied")};
      }
      return reply;
    });
  }

  Transaction& txn_;
  Keyspace& rows_;
  std::uint64_t cost_ = 0;
};

}  // namespace

Reply ParkPart(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step) {
  const std::string_view units = step.park();
  Keyspace& rows = txn.rows();
  const AppliedState& applied = rows.applied();
  const std::optional<std::vector<Piece>> pieces = PiecesOf(units);
  RequireSound(pieces && applied.shard.PartOf(bundle) == nullptr && IsBundle(bundle));
  // While expiry is held, only the importer may write.
  if (!rows.AtLevel(kFeatureLevelKeptReplies) || applied.holds_expiry ||
      applied.shard.parts.size() >= kParkedPartsMax) {
    return Accepted(false);
  }
  v1::ParkReply reply;
  reply.set_has_run(RunParts(txn, step) == RunEnd::kComplete);
  reply.set_time_ms(txn.now().value);
  reply.set_clock_correction(applied.clock_correction);
  PartBuilder builder(txn, bundle);
  const auto is_same_unit = [](const Piece& a, const Piece& b) { return a.unit == b.unit; };
  for (const auto unit : *pieces | std::views::chunk_by(is_same_unit)) {
    const std::optional<std::size_t> room = builder.AddUnit(unit);
    if (!room) reply.add_refused(unit.front().unit);
    if (!room && builder.is_contended()) reply.add_contended(unit.front().unit);
    if (room.value_or(0) == 0) continue;
    v1::ParkReply::Room& needed = *reply.add_rooms();
    needed.set_unit(unit.front().unit);
    needed.set_bytes(*room);
  }
  // The order leaves out the refused units, so they may stay in the row.
  AppendWithLength(rows.Edit(rows.Find(PartRowKey(bundle))), units);
  EditPart(rows, bundle, [&](auto& parts, auto) { parts.push_back(std::move(builder).Take()); });
  return Reply::Bulk(reply.SerializeAsString());
}

void DropPart(Keyspace& rows, const TransactionId& bundle) {
  if (rows.applied().shard.PartOf(bundle) == nullptr) return;
  EditPart(rows, bundle, [](auto& parts, auto part) { parts.erase(part); });
  rows.Edit(rows.Find(PartRowKey(bundle))).clear();
  ResumeWaiting(rows);
}

RunEnd RunParts(Transaction& txn, const v1::ShardStep& step) {
  PartRunner runner(txn);
  const ShardState& shard = txn.rows().applied().shard;
  for (const v1::BundleOrder& order : step.orders()) {
    const ParkedPart* const part = shard.PartOf(FromProto(order.bundle()));
    if (part == nullptr) continue;
    const auto is_in_the_way = [&](const SlotLock& lock) {
      return lock.overtakes && shard.Holds(lock.holder) && part->Overlaps(lock.scope.slots);
    };
    if (std::ranges::any_of(shard.locks, is_in_the_way)) return RunEnd::kLocked;
    if (!runner.Run(FromProto(order), part->pieces_run)) return RunEnd::kPaused;
  }
  return RunEnd::kComplete;
}

Reply RunPartsAndReply(Transaction& txn, const TransactionId& bundle, const v1::ShardStep& step) {
  const RunEnd end = RunParts(txn, step);
  if (end != RunEnd::kComplete) return Reply::Integer(end == RunEnd::kLocked ? 0 : 2);
  const std::optional<Reply> kept = KeptReplies(txn.rows(), bundle.session).Find(bundle.number + 1);
  return kept && !kept->IsError() ? *kept : Accepted(true);
}

}  // namespace seshat
