#include "seshat/cluster/cluster_records.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/io/zero_copy_stream_impl_lite.h>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/cluster/settings_changes.h"
#include "seshat/cluster/system_state_machine.h"
#include "seshat/v1/command.pb.h"
#include "seshat/v1/join.pb.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {
namespace {

constexpr std::uint32_t kVersion = 1;

// Equal messages give equal bytes: replicas compare what they hold.
template <typename Message>
std::string Serialize(const Message& message) {
  std::string bytes;
  google::protobuf::io::StringOutputStream stream(&bytes);
  google::protobuf::io::CodedOutputStream coded(&stream);
  coded.SetSerializationDeterministic(true);
  message.SerializeToCodedStream(&coded);
  coded.Trim();
  return bytes;
}

std::string SerializeCommand(v1::SystemCommand& command) {
  command.set_version(kVersion);
  return Serialize(command);
}

template <typename Message>
Status Parse(std::string_view what, std::string_view bytes, Message& message) {
  if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return MakeError(ErrorCode::kCorruption, std::string(what) + ": does not decode");
  }
  if (message.version() > kVersion) {
    return MakeError(ErrorCode::kFailedPrecondition,
                     std::string(what) + ": written by a newer version of Seshat (" +
                         std::to_string(message.version()) + ")");
  }
  if (message.version() == 0) {
    return MakeError(ErrorCode::kCorruption, std::string(what) + ": carries no version");
  }
  return {};
}

std::vector<NodeId> NodeIds(const google::protobuf::RepeatedField<std::uint64_t>& ids) {
  std::vector<NodeId> nodes;
  for (const std::uint64_t id : ids) nodes.emplace_back(id);
  return nodes;
}

v1::ClusterMembership MembershipToProto(const ClusterState& state) {
  v1::ClusterMembership membership;
  membership.set_version(kVersion);
  membership.set_membership_version(state.membership_version);
  membership.set_cluster_id(state.cluster_id);
  for (const ClusterMember& member : state.members) *membership.add_members() = ToProto(member);
  for (const NodeId node : state.removed) membership.add_removed(node.value());
  return membership;
}

v1::ShardMap ShardMapToProto(const ClusterState& state) {
  v1::ShardMap map;
  map.set_version(kVersion);
  map.set_shardmap_version(state.shard_map_version);
  for (const ShardPlacement& shard : state.shards) {
    v1::Shard& out = *map.add_shards();
    out.set_group_id(shard.group.value());
    for (const SlotRange& range : shard.slots) {
      v1::SlotRange& slots = *out.add_slots();
      slots.set_first(range.first.value());
      slots.set_last(range.last.value());
    }
    for (NodeId replica : shard.replicas) out.add_replicas(replica.value());
    for (NodeId founder : shard.founders) out.add_founders(founder.value());
    out.set_placed_at(shard.placed_at.value());
    for (NodeId node : shard.wanted) out.add_wanted(node.value());
    out.set_reason(shard.reason);
    for (NodeId learner : shard.learners) out.add_learners(learner.value());
    out.set_canceled_move(shard.canceled_move);
  }
  map.set_replicas_to_regain(state.replicas_to_regain);
  map.set_splits(state.last_group.value() - kFirstDataGroup.value());
  for (const SlotMove& move : state.moves) {
    v1::SlotMove& out = *map.add_moves();
    out.set_id(move.id);
    out.set_from(move.from.value());
    out.set_to(move.to.value());
    out.set_slots(move.slots.Encode());
    out.set_handed_over(move.is_handed_over);
    out.set_reason(move.reason);
    for (NodeId founder : move.founders) out.add_founders(founder.value());
    out.set_preload(move.preload);
    out.set_canceling(move.is_canceling);
  }
  if (state.correction.number != 0) {
    v1::ClockCorrection& out = *map.mutable_correction();
    out.set_number(state.correction.number);
    out.set_offset_ms(state.correction.offset_ms);
    out.set_measured(state.correction.is_measured);
    for (const GroupId shard : state.correction.waiting) out.add_waiting(shard.value());
  }
  return map;
}

v1::RuntimeParameters ParametersToProto(const ClusterSettings& settings) {
  v1::RuntimeParameters message;
  message.set_version(settings.version);
  for (const auto& [name, entry] : settings.entries) {
    v1::RuntimeParameters::Entry& out = *message.add_entries();
    out.set_name(name);
    out.set_value(entry.value);
    out.set_version(entry.version);
  }
  return message;
}

ClusterSettings ParametersFromProto(const v1::RuntimeParameters& message) {
  ClusterSettings settings{.version = message.version()};
  for (const auto& in : message.entries()) settings.entries[in.name()] = {in.value(), in.version()};
  return settings;
}

SettingsChange ToSettingsChange(const v1::ChangeSettings& message) {
  SettingsChange change;
  for (const auto& in : message.entries()) {
    change[in.name()] = in.has_value() ? std::optional(in.value()) : std::nullopt;
  }
  return change;
}

v1::ReplicatedSettings SettingsToProto(const ClusterState& state) {
  v1::ReplicatedSettings settings;
  settings.set_version(kVersion);
  settings.set_feature_level(state.feature_level.value());
  settings.set_key_bytes_max(state.limits.key_bytes_max);
  settings.set_value_bytes_max(state.limits.value_bytes_max);
  if (state.settings.version != 0) {
    *settings.mutable_parameters() = ParametersToProto(state.settings);
  }
  return settings;
}

void TakeMembership(const v1::ClusterMembership& membership, ClusterState& state) {
  state.membership_version = membership.membership_version();
  state.cluster_id = membership.cluster_id();
  state.members.clear();
  for (const v1::NodeInfo& info : membership.members()) state.members.push_back(FromProto(info));
  state.removed = NodeIds(membership.removed());
}

Status TakeShardMap(const v1::ShardMap& map, ClusterState& state) {
  state.shard_map_version = map.shardmap_version();
  state.shards.clear();
  for (const v1::Shard& in : map.shards()) {
    ShardPlacement shard;
    shard.group = GroupId(in.group_id());
    for (const v1::SlotRange& range : in.slots()) {
      if (range.first() > range.last() || range.last() >= kSlotCount) {
        return MakeError(ErrorCode::kCorruption, "shard map: slot range " +
                                                     std::to_string(range.first()) + "-" +
                                                     std::to_string(range.last()) + " is invalid");
      }
      shard.slots.Add(SlotRange{Slot(static_cast<std::uint16_t>(range.first())),
                                Slot(static_cast<std::uint16_t>(range.last()))});
    }
    shard.replicas = NodeIds(in.replicas());
    shard.founders = NodeIds(in.founders());
    shard.placed_at = LogIndex(in.placed_at());
    shard.wanted = NodeIds(in.wanted());
    shard.reason = in.reason();
    shard.learners = NodeIds(in.learners());
    shard.canceled_move = in.canceled_move();
    state.shards.push_back(std::move(shard));
  }
  state.last_group = GroupId(kFirstDataGroup.value() + map.splits());
  state.replicas_to_regain = std::min<std::size_t>(map.replicas_to_regain(), kMembersMax);
  state.moves.clear();
  for (const v1::SlotMove& in : map.moves()) {
    const std::optional<SlotSet> slots = SlotSet::Decode(in.slots());
    const bool has_target = state.FindShard(GroupId(in.to())) != nullptr;
    if (!slots || !state.FindShard(GroupId(in.from())) || has_target != in.founders().empty()) {
      return MakeError(ErrorCode::kCorruption, "shard map: a move of slots is invalid");
    }
    state.moves.push_back({.id = in.id(),
                           .from = GroupId(in.from()),
                           .to = GroupId(in.to()),
                           .slots = *slots,
                           .is_handed_over = in.handed_over(),
                           .reason = in.reason(),
                           .founders = NodeIds(in.founders()),
                           .preload = in.preload(),
                           .is_canceling = in.canceling()});
  }
  const v1::ClockCorrection& correction = map.correction();
  state.correction = {correction.number(), correction.offset_ms(), correction.measured()};
  for (const std::uint64_t id : correction.waiting()) state.correction.waiting.emplace_back(id);
  return {};
}

Result<SystemCommand> ToShardChange(const v1::ChangeShards& in) {
  const std::optional<SlotSet> slots = SlotSet::Decode(in.slots());
  if (!slots || in.kind() == 0 ||
      in.kind() > static_cast<std::uint32_t>(ShardChange::Kind::kClockCorrected)) {
    return MakeError(ErrorCode::kCorruption, "system command: a change of shards is invalid");
  }
  return ShardChange{.kind = static_cast<ShardChange::Kind>(in.kind()),
                     .shard = GroupId(in.shard()),
                     .to = GroupId(in.to()),
                     .slots = *slots,
                     .replicas = NodeIds(in.replicas()),
                     .move = in.move(),
                     .preload = in.preload(),
                     .reason = in.reason(),
                     .correction = in.correction(),
                     .offset_ms = in.offset_ms()};
}

void TakeSettings(const v1::ReplicatedSettings& settings, ClusterState& state) {
  state.feature_level = FeatureLevel(settings.feature_level());
  state.limits.key_bytes_max = settings.key_bytes_max();
  state.limits.value_bytes_max = settings.value_bytes_max();
  state.settings = ParametersFromProto(settings.parameters());
}

}  // namespace

v1::NodeInfo ToProto(const ClusterMember& member) {
  v1::NodeInfo info;
  info.set_node_id(member.id.value());
  info.set_store_id(member.store_id);
  info.set_client_address(member.client_address);
  info.set_internal_address(member.internal_address);
  info.set_admin_address(member.admin_address);
  info.set_feature_level_max(member.feature_level_max.value());
  info.set_leaving(member.is_leaving);
  info.set_replaces(member.replaces.value());
  info.set_command_bytes_max(member.command_bytes_max);
  info.set_zone(member.zone);
  return info;
}

ClusterMember FromProto(const v1::NodeInfo& info) {
  return {.id = NodeId(info.node_id()),
          .store_id = info.store_id(),
          .client_address = info.client_address(),
          .internal_address = info.internal_address(),
          .admin_address = info.admin_address(),
          .feature_level_max = FeatureLevel(info.feature_level_max()),
          .is_leaving = info.leaving(),
          .replaces = NodeId(info.replaces()),
          .command_bytes_max = info.command_bytes_max(),
          .zone = info.zone()};
}

std::string EncodeMembershipRow(const ClusterState& state) {
  return Serialize(MembershipToProto(state));
}

std::string EncodeShardMapRow(const ClusterState& state) {
  return Serialize(ShardMapToProto(state));
}

std::string EncodeSettingsRow(const ClusterState& state) {
  return Serialize(SettingsToProto(state));
}

Status DecodeMembershipRow(std::string_view bytes, ClusterState& state) {
  v1::ClusterMembership membership;
  SESHAT_TRY(Parse("row membership", bytes, membership));
  TakeMembership(membership, state);
  return {};
}

Status DecodeShardMapRow(std::string_view bytes, ClusterState& state) {
  v1::ShardMap map;
  SESHAT_TRY(Parse("row shardmap", bytes, map));
  return TakeShardMap(map, state);
}

Status DecodeSettingsRow(std::string_view bytes, ClusterState& state) {
  v1::ReplicatedSettings settings;
  SESHAT_TRY(Parse("row settings", bytes, settings));
  TakeSettings(settings, state);
  return {};
}

Result<ClusterState> ReadClusterState(const StateView& system) {
  const std::pair<std::string_view, Status (*)(std::string_view, ClusterState&)> rows[] = {
      {kMembershipRowKey, DecodeMembershipRow},
      {kShardMapRowKey, DecodeShardMapRow},
      {kSettingsRowKey, DecodeSettingsRow},
  };
  ClusterState state;
  for (const auto& [key, decode] : rows) {
    const Result<Lookup> row = system.Get(key, ReadTier::kAnywhere);
    if (!row) return std::unexpected(row.error());
    if (row->outcome != Lookup::Outcome::kFound) continue;
    SESHAT_TRY(decode(row->value, state));
  }
  return state;
}

std::vector<StateOp> ClusterRows(const ClusterState& state) {
  return {{.key = std::string(kMembershipRowKey), .value = EncodeMembershipRow(state)},
          {.key = std::string(kShardMapRowKey), .value = EncodeShardMapRow(state)},
          {.key = std::string(kSettingsRowKey), .value = EncodeSettingsRow(state)}};
}

std::string EncodeBootstrapCluster(const ClusterState& initial) {
  v1::SystemCommand command;
  v1::BootstrapCluster& bootstrap = *command.mutable_bootstrap();
  *bootstrap.mutable_membership() = MembershipToProto(initial);
  *bootstrap.mutable_shard_map() = ShardMapToProto(initial);
  *bootstrap.mutable_settings() = SettingsToProto(initial);
  return SerializeCommand(command);
}

std::string EncodeRegisterNode(const ClusterMember& member) {
  v1::SystemCommand command;
  *command.mutable_register_()->mutable_node() = ToProto(member);
  return SerializeCommand(command);
}

std::string EncodeAddNode(const ClusterMember& member) {
  v1::SystemCommand command;
  *command.mutable_add()->mutable_node() = ToProto(member);
  return SerializeCommand(command);
}

std::string EncodeRemoveNode(NodeId node) {
  v1::SystemCommand command;
  command.mutable_remove()->set_node_id(node.value());
  return SerializeCommand(command);
}

std::string EncodePlaceReplicas(const ReplicaPlacement& placement) {
  v1::SystemCommand command;
  v1::PlaceReplicas& place = *command.mutable_place();
  place.set_group_id(placement.group.value());
  for (const NodeId replica : placement.replicas) place.add_replicas(replica.value());
  for (const NodeId learner : placement.learners) place.add_learners(learner.value());
  place.set_index(placement.index.value());
  return SerializeCommand(command);
}

std::string EncodeForgetNode(NodeId node) {
  v1::SystemCommand command;
  command.mutable_forget()->set_node_id(node.value());
  return SerializeCommand(command);
}

std::string EncodeRaiseFeatureLevel(FeatureLevel level, bool is_forced) {
  v1::SystemCommand command;
  (is_forced ? command.mutable_forced_raise() : command.mutable_raise())->set_level(level.value());
  return SerializeCommand(command);
}

std::string EncodeShardChange(const ShardChange& change) {
  v1::SystemCommand command;
  v1::ChangeShards& out = *command.mutable_shards();
  out.set_kind(static_cast<std::uint32_t>(change.kind));
  out.set_shard(change.shard.value());
  out.set_to(change.to.value());
  out.set_slots(change.slots.Encode());
  for (const NodeId replica : change.replicas) out.add_replicas(replica.value());
  out.set_move(change.move);
  out.set_preload(change.preload);
  out.set_reason(change.reason);
  out.set_correction(change.correction);
  out.set_offset_ms(change.offset_ms);
  return SerializeCommand(command);
}

std::string EncodeSettingsChange(const SettingsChange& change) {
  v1::SystemCommand command;
  v1::ChangeSettings& message = *command.mutable_settings();
  for (const auto& [name, value] : change) {
    v1::ChangeSettings::Entry& out = *message.add_entries();
    out.set_name(name);
    if (value) out.set_value(*value);
  }
  return SerializeCommand(command);
}

std::string EncodeClusterSettings(const ClusterSettings& settings) {
  return Serialize(ParametersToProto(settings));
}

std::optional<ClusterSettings> DecodeClusterSettings(const std::string& bytes) {
  v1::RuntimeParameters message;
  if (!message.ParseFromString(bytes)) return std::nullopt;
  return ParametersFromProto(message);
}

std::string EncodeReportState(const StateReport& report) {
  v1::SystemCommand command;
  v1::ReportState& message = *command.mutable_report();
  message.set_group_id(report.group.value());
  message.set_index(report.index.value());
  message.set_node_id(report.node.value());
  message.set_digest(report.digest);
  return SerializeCommand(command);
}

Result<SystemCommand> DecodeSystemCommand(std::string_view bytes) {
  v1::SystemCommand command;
  SESHAT_TRY(Parse("system command", bytes, command));
  if (command.has_bootstrap()) {
    BootstrapClusterCommand bootstrap;
    TakeMembership(command.bootstrap().membership(), bootstrap.initial);
    SESHAT_TRY(TakeShardMap(command.bootstrap().shard_map(), bootstrap.initial));
    TakeSettings(command.bootstrap().settings(), bootstrap.initial);
    if (!bootstrap.initial.IsBootstrapped()) {
      return MakeError(ErrorCode::kCorruption, "system command: bootstrap without a cluster id");
    }
    return bootstrap;
  }
  if (command.has_register_()) {
    return RegisterNodeCommand{FromProto(command.register_().node())};
  }
  if (command.has_report()) {
    const v1::ReportState& report = command.report();
    return StateReport{.group = GroupId(report.group_id()),
                       .index = LogIndex(report.index()),
                       .node = NodeId(report.node_id()),
                       .digest = report.digest()};
  }
  if (command.has_shards()) return ToShardChange(command.shards());
  if (command.has_settings()) return ToSettingsChange(command.settings());
  if (command.has_raise()) return RaiseFeatureLevelCommand{FeatureLevel(command.raise().level())};
  if (command.has_forced_raise()) {
    return RaiseFeatureLevelCommand{FeatureLevel(command.forced_raise().level()), true};
  }
  if (command.has_add()) return AddNodeCommand{FromProto(command.add().node())};
  if (command.has_remove()) return RemoveNodeCommand{NodeId(command.remove().node_id())};
  if (command.has_forget()) return ForgetNodeCommand{NodeId(command.forget().node_id())};
  if (command.has_place()) {
    const v1::PlaceReplicas& place = command.place();
    return ReplicaPlacement{.group = GroupId(place.group_id()),
                            .replicas = NodeIds(place.replicas()),
                            .index = LogIndex(place.index()),
                            .learners = NodeIds(place.learners())};
  }
  return MakeError(ErrorCode::kFailedPrecondition,
                   "system command: of a kind that this version of Seshat does not know");
}

std::string EncodeJoinRequest(const ClusterMember& node) {
  v1::JoinRequest request;
  request.set_version(kVersion);
  *request.mutable_node() = ToProto(node);
  return request.SerializeAsString();
}

Result<ClusterMember> DecodeJoinRequest(std::string_view bytes) {
  v1::JoinRequest request;
  SESHAT_TRY(Parse("join request", bytes, request));
  return FromProto(request.node());
}

std::string EncodeJoinReply(const JoinReply& reply) {
  v1::JoinReply message;
  message.set_version(kVersion);
  message.set_refusal(reply.refusal);
  message.set_permanent(reply.is_permanent);
  message.set_cluster_id(reply.cluster_id);
  for (const ClusterMember& member : reply.members) *message.add_members() = ToProto(member);
  return message.SerializeAsString();
}

Result<JoinReply> DecodeJoinReply(std::string_view bytes) {
  v1::JoinReply message;
  SESHAT_TRY(Parse("join reply", bytes, message));
  JoinReply reply{.refusal = message.refusal(),
                  .is_permanent = message.permanent(),
                  .cluster_id = message.cluster_id(),
                  .members = {}};
  for (const v1::NodeInfo& member : message.members()) reply.members.push_back(FromProto(member));
  if (reply.refusal.empty() && (reply.cluster_id.empty() || reply.members.empty())) {
    return MakeError(ErrorCode::kCorruption, "join reply: without a cluster or its members");
  }
  return reply;
}

}  // namespace seshat
