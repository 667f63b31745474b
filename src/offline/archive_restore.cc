#include "seshat/offline/archive_restore.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <optional>
#include <string_view>
#include <thread>
#include <utility>

#include "replay_directory.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"
#include "seshat/runtime/data_directory.h"

namespace seshat {
namespace {

constexpr std::chrono::seconds kStandbyPollInterval{1};

std::string RestoredClusterId(const RestorableCut& cut, const RestoreOptions& options) {
  SystemRng rng;
  if (options.members.size() == 1) return NewClusterId(rng);
  std::string text = fmt::format("{}\ncut {}, {} replicas\n",
                                 RestoredClusterHash(options, cut.cluster.cluster_id, {}),
                                 cut.time.value, options.replicas);
  for (const auto& [shard, end] : cut.positions) {
    text += fmt::format("{} {} {}\n", shard.value(), end.index.value(), end.term.value());
  }
  return Sha256(text).substr(0, kClusterIdBytes);
}

ClusterState ClusterAt(const RestorableCut& cut, const RestoreOptions& options) {
  return RestoredClusterState(cut, RestoredClusterId(cut, options), MembersOf(options.members),
                              options.replicas);
}

std::vector<GroupId> ShardsOfMember(const ClusterState& cluster, NodeId node) {
  std::vector<GroupId> shards;
  for (const ShardPlacement& shard : cluster.shards) {
    if (shard.Names(node)) shards.push_back(shard.group);
  }
  return shards;
}

Result<RestoredMember> FinishMember(ReplayDirectory& directory, const RestorePoint& point,
                                    const RestoreOptions& options) {
  const ClusterState cluster = ClusterAt(point.cut, options);
  SESHAT_TRY(directory.Finish(cluster));
  return RestoredMember{.moment = point.moment,
                        .cluster_id = ToHex(cluster.cluster_id),
                        .shards = ShardsOfMember(cluster, options.node)};
}

// Two clusters with one id would mix their logs in the archive.
Status CheckHasNotRun(ObjectStore& store, const ClusterState& cluster) {
  SESHAT_TRY_ASSIGN(const std::vector<std::string> ids, ListArchivedClusters(store));
  if (std::ranges::count(ids, ToHex(cluster.cluster_id)) == 0) return {};
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("the same restore has already run as cluster {}: give all members "
                               "a new --cluster-name, or add this node with `seshat node replace`",
                               ToHex(cluster.cluster_id)));
}

std::string StandbyObject(const std::string& source_id, const std::string& cluster_name,
                          std::string_view kind) {
  return fmt::format("{}/standby/{}.{}", source_id, ToHex(Sha256(cluster_name).substr(0, 8)), kind);
}

Result<std::optional<UnixMillis>> ReadPromotion(const ArchiveSource& source,
                                                const std::string& cluster_name) {
  const std::string name = StandbyObject(source.cluster, cluster_name, "promoted");
  const Result<std::string> text = source.store->Get(name);
  if (!text && text.error().code() == ErrorCode::kNotFound) return std::nullopt;
  SESHAT_TRY(text);
  if (const std::optional<std::int64_t> ms = ParseInteger(*text)) return UnixMillis{*ms};
  return MakeError(ErrorCode::kCorruption, name + " holds no time");
}

std::unexpected<Error> AlreadyPromoted(const ArchiveSource& source, const std::string& cluster_name,
                                       UnixMillis moment) {
  return MakeError(ErrorCode::kFailedPrecondition,
                   fmt::format("the standby \"{}\" was already promoted at {}; a new standby needs "
                               "a new --cluster-name",
                               cluster_name, MomentText(source.catalog, moment)));
}

// Moves `reached` to the newest moment, or to that of the promotion. True: the latter.
Result<bool> AdvanceStandby(ArchiveSource& source, const RestoreOptions& options,
                            ReplayDirectory& directory, RestorePoint& reached) {
  SESHAT_TRY(source.catalog.Refresh());
  // Read second, so that the replay rarely passes the promotion. Going back needs the bases again.
  SESHAT_TRY_ASSIGN(const auto promoted, ReadPromotion(source, options.cluster_name));
  const UnixMillis moment = promoted.value_or(source.catalog.Newest());
  if (moment > source.catalog.Newest() || (!promoted && moment == reached.moment)) return false;
  SESHAT_TRY_ASSIGN(RestorableCut cut, source.catalog.CutAt(moment));
  const Status replayed =
      directory.Replay(cut, ShardsOfMember(ClusterAt(cut, options), options.node));
  if (!replayed && promoted && replayed.error().code() == ErrorCode::kNotFound) {
    return MakeError(ErrorCode::kCorruption, replayed.error().message());  // a failover cannot wait
  }
  SESHAT_TRY(replayed);
  reached = {.cut = std::move(cut), .moment = moment};
  return promoted.has_value();
}

}  // namespace

Result<RestoredMember> RestoreFromArchive(const ArchiveSource& source, const RestorePoint& point,
                                          const RestoreOptions& options,
                                          const RestoreOutput& output) {
  SESHAT_TRY(CheckIsMember(options));
  const ClusterState cluster = ClusterAt(point.cut, options);
  SESHAT_TRY(CheckHasNotRun(*source.store, cluster));
  SESHAT_TRY_ASSIGN(const auto directory,
                    ReplayDirectory::Open(options.data_dir, options.node, source, output));
  SESHAT_TRY(directory->Replay(point.cut, ShardsOfMember(cluster, options.node)));
  return FinishMember(*directory, point, options);
}

Result<std::string> SourceOfDirectory(ObjectStore& store, const std::filesystem::path& data_dir) {
  const Result<std::optional<NodeIdentity>> identity = ReadIdentity(data_dir);
  if (!identity || !*identity) return "";  // the restore reports what is wrong with it
  SESHAT_TRY_ASSIGN(const std::vector<std::string> ids, ListArchivedClusters(store));
  const auto source = std::ranges::find(ids, (*identity)->bootstrap_hash, ReplayOriginHash);
  return source == ids.end() ? "" : *source;
}

Result<std::string> SourceOfStandby(ObjectStore& store, const std::string& cluster_name) {
  SESHAT_TRY_ASSIGN(const std::vector<std::string> ids, ListArchivedClusters(store));
  std::vector<std::string> followed;
  for (const std::string& id : ids) {
    SESHAT_TRY_ASSIGN(const ObjectPage page,
                      store.List(StandbyObject(id, cluster_name, "following"), ""));
    if (!page.objects.empty()) followed.push_back(id);
  }
  return followed.size() == 1 ? followed.front() : "";
}

Result<RestoredMember> FollowArchive(ArchiveSource& source, const RestoreOptions& options,
                                     const RestoreOutput& output) {
  SESHAT_TRY(CheckIsMember(options));
  SESHAT_TRY_ASSIGN(const auto found, ReadIdentity(options.data_dir));
  const bool resumed = found && !IsOnlyReserved(*found);
  SESHAT_TRY_ASSIGN(const auto promoted, ReadPromotion(source, options.cluster_name));
  if (promoted && !resumed) return AlreadyPromoted(source, options.cluster_name, *promoted);
  SESHAT_TRY_ASSIGN(const auto directory,
                    ReplayDirectory::Open(options.data_dir, options.node, source, output));
  SESHAT_TRY(source.store->Put(StandbyObject(source.cluster, options.cluster_name, "following"),
                               options.cluster_name));
  RestorePoint reached;
  std::string shown;
  for (;; std::this_thread::sleep_for(kStandbyPollInterval)) {
    const Result<bool> is_promoted = AdvanceStandby(source, options, *directory, reached);
    if (is_promoted && *is_promoted) return FinishMember(*directory, reached, options);
    if (!is_promoted && is_promoted.error().code() == ErrorCode::kCorruption) {
      return std::unexpected(is_promoted.error());
    }
    const std::string text = is_promoted
                                 ? "standby at " + MomentText(source.catalog, reached.moment)
                                 : "retrying: " + is_promoted.error().message();
    if (std::exchange(shown, text) != text) (is_promoted ? output.progress : output.notice)(text);
  }
}

Result<UnixMillis> PromoteStandby(ArchiveSource& source, const std::string& cluster_name,
                                  const RestoreTime& at, const RestoreOutput& output) {
  const auto following =
      source.store->Get(StandbyObject(source.cluster, cluster_name, "following"));
  if (!following && following.error().code() == ErrorCode::kNotFound) {
    return MakeError(ErrorCode::kNotFound,
                     fmt::format("no standby \"{}\" follows this archive: give the --cluster-name "
                                 "of its `seshat restore --follow`",
                                 cluster_name));
  }
  SESHAT_TRY(following);
  if (at.kind == RestoreTime::Kind::kLatest) {
    SESHAT_TRY_ASSIGN(const auto earlier, ReadPromotion(source, cluster_name));
    if (earlier) return *earlier;
    // Waits for the last writes of an old cluster that still runs.
    SESHAT_TRY(ResolveRestoreTime(source.catalog, {RestoreTime::Kind::kTime, at.time}, output));
  }
  SESHAT_TRY_ASSIGN(const RestorePoint point, ChooseRestorePoint(source, at, output));
  SESHAT_TRY_ASSIGN(const auto promoted, ReadPromotion(source, cluster_name));
  if (promoted && *promoted != point.moment)
    return AlreadyPromoted(source, cluster_name, *promoted);
  SESHAT_TRY(source.store->Put(StandbyObject(source.cluster, cluster_name, "promoted"),
                               std::to_string(point.moment.value)));
  return point.moment;
}

}  // namespace seshat
