#include "seshat/apply/bundled_commands.h"

#include <algorithm>
#include <ranges>
#include <utility>

#include "replies/kept_reply.h"
#include "seshat/apply/command_scope.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

bool IsEligible(const CommandSpec& spec, Arguments arguments) {
  using enum CommandFlag;
  const DataPolicy& policy = spec.data;
  if (policy.slots != nullptr || policy.awaited_slots != nullptr || Has(spec.flags, kBlocking)) {
    return false;
  }
  if (!spec.IsWrite()) return Has(spec.flags, kReadOnly);
  // SET with GET reads its key, and so has no lesser use.
  return Has(spec.flags, kSmallReply) &&
         (policy.lesser_use == nullptr || policy.lesser_use(arguments).has_value());
}

const CommandSpec* EligibleSpecOf(const DataCommand& command) {
  if (command.kind != DataCommand::Kind::kClient) return nullptr;
  const CommandSpec* const spec = DataCommandTable().Resolve(command.arguments).value_or(nullptr);
  return spec != nullptr && IsEligible(*spec, command.arguments) ? spec : nullptr;
}

// Nothing: they are in several shards, or there are none.
std::optional<GroupId> CommonShard(const std::vector<std::string_view>& keys,
                                   const ShardOfSlot& shard_of) {
  std::optional<GroupId> common;
  for (const std::string_view key : keys) {
    const GroupId shard = shard_of(SlotOf(key));
    if (std::exchange(common, shard).value_or(shard) != shard) return std::nullopt;
  }
  return common;
}

// Whether the arguments are keys, each with `step` - 1 values, and all within their limits.
bool AreKeysAndValues(Arguments arguments, std::size_t step, const ReplicatedLimits& limits) {
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    const std::size_t size = arguments[i].size();
    if (size > limits.value_bytes_max || (i % step == 0 && size > limits.key_bytes_max))
      return false;
  }
  return arguments.size() % step == 0;
}

// Otherwise the command must fail in all its shards, which takes the coordinator.
bool CanRunByKey(const CommandSpec& spec, Arguments arguments, const ReplicatedLimits& limits) {
  return spec.data.split != Split::kNone &&
         AreKeysAndValues(arguments.subspan(1), static_cast<std::size_t>(spec.keys.step), limits);
}

bool IsBlind(const CommandSpec& spec, Arguments arguments, const ReplicatedLimits& limits) {
  if (spec.data.split == Split::kAllOk) return CanRunByKey(spec, arguments, limits);
  const auto is_ttl = [](std::string_view text) {
    constexpr std::int64_t kTtlMax = std::int64_t{1} << 40;  // cannot overflow a time
    const std::int64_t ttl = ParseInteger(text).value_or(0);
    return ttl > 0 && ttl <= kTtlMax;
  };
  bool has_valid_options = false;
  if (spec.full_name == "setex" || spec.full_name == "psetex") {
    has_valid_options = is_ttl(arguments[2]);
  } else if (spec.full_name == "set") {
    has_valid_options =
        arguments.size() == 3 ||
        (arguments.size() == 5 && is_ttl(arguments[4]) &&
         (EqualsIgnoringCase(arguments[3], "ex") || EqualsIgnoringCase(arguments[3], "px")));
  }
  return has_valid_options && AreKeysAndValues(arguments.subspan(1), arguments.size() - 1, limits);
}

bool Grows(const CommandSpec& spec) {
  return Has(spec.flags, CommandFlag::kDenyOom) && !Has(spec.flags, CommandFlag::kFreesSpace);
}

}  // namespace

bool MayBeBundled(const CommandSpec& spec, Arguments arguments) {
  if (spec.run == nullptr || !IsEligible(spec, arguments)) return false;
  return spec.data.split != Split::kNone ||
         CommonShard(KeysOf(spec, arguments), [](Slot slot) { return GroupId(slot.value()); });
}

bool Unit::Add(std::string_view command, const ShardOfSlot& shard_of,
               const ReplicatedLimits& limits) {
  ++command_count_;
  if (!DecodeDataCommand(command, decoded_)) return false;
  return decoded_.kind == DataCommand::Kind::kTransaction
             ? AddTransaction(command, shard_of, limits)
             : AddCommand(command, decoded_, /*is_inner=*/false, shard_of, limits);
}

bool Unit::AddTransaction(std::string_view bytes, const ShardOfSlot& shard_of,
                          const ReplicatedLimits& limits) {
  if (!decoded_.watched.empty()) return false;
  std::vector<DataCommand> commands(decoded_.commands.size());
  std::vector<std::string_view> keys;
  bool grows = false;
  bool is_blind = true;
  for (std::size_t i = 0; i < commands.size(); ++i) {
    if (!DecodeDataCommand(decoded_.commands[i], commands[i])) return false;
    const CommandSpec* const spec = EligibleSpecOf(commands[i]);
    if (spec == nullptr) return false;
    keys.append_range(KeysOf(*spec, commands[i].arguments));
    grows = grows || Grows(*spec);
    is_blind = is_blind && IsBlind(*spec, commands[i].arguments, limits);
  }
  if (const std::optional<GroupId> shard = CommonShard(keys, shard_of); shard && !is_blind) {
    is_blind_ = false;
    recipes_.emplace_back();
    AddPiece(*shard, bytes, /*is_whole=*/true, grows);
    return true;
  }
  recipes_.push_back({.is_transaction = true, .count = commands.size()});
  for (std::size_t i = 0; i < commands.size(); ++i) {
    if (!AddCommand(decoded_.commands[i], commands[i], /*is_inner=*/true, shard_of, limits)) {
      return false;
    }
  }
  return !commands.empty();
}

bool Unit::AddCommand(std::string_view bytes, const DataCommand& command, bool is_inner,
                      const ShardOfSlot& shard_of, const ReplicatedLimits& limits) {
  const CommandSpec* const spec = EligibleSpecOf(command);
  if (spec == nullptr) return false;
  if (is_inner && spec->IsWrite() && !Has(spec->flags, CommandFlag::kBoundedWork)) return false;
  const Arguments arguments = command.arguments;
  const bool is_blind = IsBlind(*spec, arguments, limits);
  is_blind_ = is_blind_ && is_blind;
  const std::vector<std::string_view> keys = KeysOf(*spec, arguments);
  if (const std::optional<GroupId> shard = CommonShard(keys, shard_of)) {
    recipes_.emplace_back();
    AddPiece(*shard, bytes, !is_inner && !is_blind, Grows(*spec));
    return true;
  }
  if (!CanRunByKey(*spec, arguments, limits)) return false;
  recipes_.push_back({.split = spec->data.split, .count = keys.size()});
  const auto step = static_cast<std::size_t>(spec->keys.step);
  std::vector<std::string_view> piece(1 + step, arguments[0]);
  for (std::size_t i = 1; i < arguments.size(); i += step) {
    std::ranges::copy(arguments.subspan(i, step), piece.begin() + 1);
    AddPiece(shard_of(SlotOf(arguments[i])), EncodeClientCommand(command.database, piece),
             /*is_whole=*/false, Grows(*spec));
  }
  return true;
}

void Unit::AddPiece(GroupId shard, std::string_view bytes, bool is_whole, bool grows) {
  auto share = std::ranges::find(shares_, shard, &Share::shard);
  if (share == shares_.end()) share = shares_.insert(share, {.shard = shard});
  const bool is_first = std::exchange(share->last_command, command_count_) != command_count_;
  using enum PieceKind;
  share->pieces.push_back(static_cast<char>(is_whole ? kWhole : is_first ? kFirst : kFurther));
  AppendWithLength(share->pieces, bytes);
  ++share->piece_count;
  share->grows = share->grows || grows;
  share_of_piece_.push_back(static_cast<std::uint16_t>(share - shares_.begin()));
}

void Unit::SetGuarded(const std::map<GroupId, v1::GuardedWrite>& writes, std::size_t weight,
                      bool grows) {
  guard_weight_ = weight;
  for (const auto& [shard, write] : writes) {
    Share& share = shares_.emplace_back(Share{.shard = shard, .piece_count = 1, .grows = grows});
    share.pieces.push_back(static_cast<char>(PieceKind::kGuarded));
    AppendWithLength(share.pieces, write.SerializeAsString());
  }
}

// Throws StoreFailure.
class Unit::Merger {
 public:
  Merger(const Unit& unit, std::span<const std::string> replies)
      : recipe_(unit.recipes_.data()),
        share_(unit.share_of_piece_.data()),
        rests_(std::from_range, replies) {}

  Reply Next() {
    const Recipe& recipe = *recipe_++;
    if (recipe.is_transaction) {
      std::vector<Reply> items(recipe.count);
      for (Reply& item : items) item = Next();
      return Reply::Array(std::move(items));
    }
    Reply whole = NextPiece();
    for (std::size_t i = 1; i < recipe.count; ++i) {
      Reply piece = NextPiece();
      if (whole.IsError()) continue;
      if (piece.IsError()) {
        whole = std::move(piece);
      } else if (recipe.split == Split::kSum) {
        whole.integer += piece.integer;
      } else if (recipe.split == Split::kConcatenate) {
        whole.items.append_range(piece.items | std::views::as_rvalue);
      }
    }
    return whole;
  }

 private:
  Reply NextPiece() {
    if (rests_.empty()) return Reply::Ok();
    std::string_view kept;
    if (!TakeWithLength(rests_[*share_++], kept)) ThrowCorruption("a reply is missing");
    return DecodeKept(kept);
  }

  const Recipe* recipe_;
  const std::uint16_t* share_;
  std::vector<std::string_view> rests_;
};

std::optional<std::vector<Reply>> Unit::Merge(std::span<const std::string> replies) const {
  try {
    Merger merger(*this, replies);
    std::vector<Reply> merged(command_count_);
    for (Reply& reply : merged) reply = merger.Next();
    return merged;
  } catch (const StoreFailure&) {
    return std::nullopt;
  }
}

}  // namespace seshat
