#include "operator_services.h"

#include <fmt/format.h>

#include <algorithm>
#include <chrono>
#include <fstream>
#include <optional>
#include <string_view>
#include <system_error>
#include <vector>

#include "call_status.h"
#include "chunk_checksum.h"
#include "seshat/admin/operator_output.h"
#include "seshat/base/try.h"
#include "seshat/rpc/operator_proof.h"

namespace seshat {
namespace {

grpc::Status Refuse(grpc::ServerContext& context, grpc::StatusCode code, const std::string& why) {
  context.AddTrailingMetadata(kOutcomeKey, kNotApplied);
  return {code, why};
}

// OK where the caller may have the node do things.
grpc::Status Admit(grpc::ServerContext& context, std::string_view method,
                   const OperatorPorts& ports) {
  const std::string why = RefusalOfCaller(context, method, ports);
  if (why.empty()) return grpc::Status::OK;
  return Refuse(context, grpc::StatusCode::UNAUTHENTICATED, why);
}

grpc::Status BadNumber(grpc::ServerContext& context, std::string_view field) {
  return Refuse(context, grpc::StatusCode::INVALID_ARGUMENT,
                std::string(field) + ": allowed: a node's number, 1 and above");
}

// A change of members that failed was not decided: nothing has changed.
grpc::Status Conclude(grpc::ServerContext& context, const MemberAnswer& answer) {
  if (answer.outcome == ControlOutcome::kFailed) {
    context.AddTrailingMetadata(kOutcomeKey, kNotApplied);
  }
  return ToStatus(answer.outcome, answer.problem, context);
}

constexpr int kReadersMax = 4;
constexpr Duration kReaderPatience = std::chrono::minutes(10);
constexpr std::size_t kSnapshotChunkBytes = 256 << 10;

// Each reader has a thread, for as long as it takes to read.
struct Turn {
  explicit Turn(std::atomic<int>& readers) : readers(readers), number(++readers) {}
  ~Turn() { --readers; }
  Turn(const Turn&) = delete;
  Turn& operator=(const Turn&) = delete;

  std::atomic<int>& readers;
  const int number;
};

struct SnapshotFile {
  std::filesystem::path path;
  std::uint64_t size = 0;
  std::uint64_t offset = 0;  // where to begin
};

// The files of `folder` by name, from this place on. Errors: kIo.
Result<std::vector<SnapshotFile>> FilesFrom(const std::filesystem::path& folder,
                                            const std::string& first, std::uint64_t offset) {
  std::vector<SnapshotFile> files;
  std::error_code error;
  for (std::filesystem::directory_iterator it(folder, error), end; !error && it != end;
       it.increment(error)) {
    const std::string name = it->path().filename().string();
    if (name < first) continue;
    const std::uint64_t size = it->file_size(error);
    if (error) break;
    files.push_back(
        {.path = it->path(), .size = size, .offset = name == first ? std::min(offset, size) : 0});
  }
  if (error) {
    return MakeError(ErrorCode::kIo,
                     fmt::format("cannot read {}: {}", folder.string(), error.message()));
  }
  std::ranges::sort(files, {}, &SnapshotFile::path);
  return files;
}

// Sends the file in chunks; an empty one in one. `left`: of the snapshot, counts down.
// Errors: kIo; kCancelled: the caller has gone.
Status SendFile(const SnapshotFile& file, std::uint64_t& left, v1::BackupChunk& chunk,
                grpc::ServerWriter<v1::BackupChunk>& writer) {
  std::ifstream stream(file.path, std::ios::binary);
  stream.seekg(static_cast<std::streamoff>(file.offset));
  std::uint64_t offset = file.offset;
  do {
    const std::size_t size = std::min<std::uint64_t>(kSnapshotChunkBytes, file.size - offset);
    std::string& data = *chunk.mutable_data();
    data.resize(size);
    if (!stream.read(data.data(), static_cast<std::streamsize>(size))) {
      return MakeError(ErrorCode::kIo, fmt::format("cannot read {}", file.path.string()));
    }
    left -= size;
    chunk.set_offset(offset);
    chunk.set_crc32(ChunkChecksum(data));
    chunk.set_bytes_left(left);
    if (!writer.Write(chunk)) return MakeError(ErrorCode::kCancelled, "the caller has gone");
    offset += size;
  } while (offset < file.size);
  return {};
}

void AddVersions(const v1::InquiryResponse& answers, v1::ListMembersResponse& members) {
  for (v1::MemberReport& member : *members.mutable_nodes()) {
    for (const v1::InquiryAnswer& answer : answers.nodes()) {
      if (answer.node_id() != member.node_id()) continue;
      member.set_version(answer.version());
      member.set_commit(answer.commit());
    }
  }
}

class ClusterService final : public v1::Cluster::Service {
 public:
  explicit ClusterService(const OperatorPorts& ports) : ports_(ports) {}

  grpc::Status Status(grpc::ServerContext* context, const v1::StatusRequest* /*request*/,
                      v1::StatusReport* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/Status", ports_);
    if (admitted.ok()) *response = ports_.health.GetStatus();
    return admitted;
  }

  grpc::Status ListMembers(grpc::ServerContext* context, const v1::ListMembersRequest* /*request*/,
                           v1::ListMembersResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/ListMembers", ports_);
    if (!admitted.ok()) return admitted;
    v1::StatusReport report = ports_.health.GetStatus();
    response->mutable_nodes()->Swap(report.mutable_nodes());
    response->mutable_removed_nodes()->Swap(report.mutable_removed_nodes());
    if (ports_.inquiries != nullptr) AddVersions(ports_.inquiries->Ask({}), *response);
    return admitted;
  }

  grpc::Status Inquire(grpc::ServerContext* context, const v1::InquiryRequest* request,
                       v1::InquiryResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/Inquire", ports_);
    if (!admitted.ok()) return admitted;
    if (ports_.inquiries == nullptr) return {grpc::StatusCode::UNIMPLEMENTED, ""};
    *response = ports_.inquiries->Ask(*request);
    return admitted;
  }

  grpc::Status AddMember(grpc::ServerContext* context, const v1::AddMemberRequest* request,
                         v1::AddMemberResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/AddMember", ports_);
    if (!admitted.ok()) return admitted;
    if (request->node_id() == 0) return BadNumber(*context, "node_id");
    return Conclude(*context, ports_.control.AddMember(NodeId(request->node_id()),
                                                       request->internal_address()));
  }

  grpc::Status ReplaceMember(grpc::ServerContext* context, const v1::ReplaceMemberRequest* request,
                             v1::ReplaceMemberResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/ReplaceMember", ports_);
    if (!admitted.ok()) return admitted;
    if (request->node_id() == 0) return BadNumber(*context, "node_id");
    if (request->by() == 0) return BadNumber(*context, "by");
    return Conclude(
        *context, ports_.control.ReplaceMember(NodeId(request->node_id()), NodeId(request->by())));
  }

  grpc::Status RemoveMember(grpc::ServerContext* context, const v1::RemoveMemberRequest* request,
                            v1::RemoveMemberResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/RemoveMember", ports_);
    if (!admitted.ok()) return admitted;
    if (request->node_id() == 0) return BadNumber(*context, "node_id");
    return Conclude(*context, ports_.control.RemoveMember(NodeId(request->node_id())));
  }

  grpc::Status ListShards(grpc::ServerContext* context, const v1::ListShardsRequest* /*request*/,
                          v1::ListShardsResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/ListShards", ports_);
    if (!admitted.ok()) return admitted;
    response->mutable_shards()->Swap(ports_.health.GetStatus().mutable_shards());
    return admitted;
  }

  grpc::Status SplitShard(grpc::ServerContext* context, const v1::SplitShardRequest* request,
                          v1::SplitShardResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/SplitShard", ports_);
    if (!admitted.ok()) return admitted;
    const MemberAnswer answer = ports_.control.ChangeShard({.kind = ShardRequest::Kind::kSplit,
                                                            .shard = GroupId(request->shard_id()),
                                                            .slots = request->slots()});
    response->set_shard_id(answer.new_shard.value());
    response->set_move_id(answer.move);
    return Conclude(*context, answer);
  }

  grpc::Status MoveSlots(grpc::ServerContext* context, const v1::MoveSlotsRequest* request,
                         v1::MoveSlotsResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/MoveSlots", ports_);
    if (!admitted.ok()) return admitted;
    const MemberAnswer answer =
        ports_.control.ChangeShard({.kind = ShardRequest::Kind::kMoveSlots,
                                    .shard = GroupId(request->shard_id()),
                                    .slots = request->slots(),
                                    .to_shard = GroupId(request->to_shard())});
    response->set_move_id(answer.move);
    return Conclude(*context, answer);
  }

  grpc::Status CancelMove(grpc::ServerContext* context, const v1::CancelMoveRequest* request,
                          v1::CancelMoveResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/CancelMove", ports_);
    if (!admitted.ok()) return admitted;
    const MemberAnswer answer = ports_.control.CancelMove(GroupId(request->shard_id()));
    response->set_shard_id(answer.source.value());
    response->set_move_id(answer.move);
    return Conclude(*context, answer);
  }

  grpc::Status CorrectClock(grpc::ServerContext* context,
                            const v1::CorrectClockRequest* /*request*/,
                            v1::CorrectClockResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/CorrectClock", ports_);
    if (!admitted.ok()) return admitted;
    return Conclude(*context, ports_.control.CorrectClock());
  }

  grpc::Status SetSetting(grpc::ServerContext* context, const v1::SetSettingRequest* request,
                          v1::SetSettingResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/SetSetting", ports_);
    if (!admitted.ok()) return admitted;
    return Conclude(*context, ports_.control.ChangeSetting(request->name(), request->value()));
  }

  grpc::Status UnsetSetting(grpc::ServerContext* context, const v1::UnsetSettingRequest* request,
                            v1::UnsetSettingResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/UnsetSetting", ports_);
    if (!admitted.ok()) return admitted;
    return Conclude(*context, ports_.control.ChangeSetting(request->name(), std::nullopt));
  }

  grpc::Status MoveReplica(grpc::ServerContext* context, const v1::MoveReplicaRequest* request,
                           v1::MoveReplicaResponse* /*response*/) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/MoveReplica", ports_);
    if (!admitted.ok()) return admitted;
    return Conclude(*context, ports_.control.ChangeShard({.kind = ShardRequest::Kind::kMoveReplica,
                                                          .shard = GroupId(request->shard_id()),
                                                          .from = NodeId(request->from_node()),
                                                          .to = NodeId(request->to_node())}));
  }

  grpc::Status TransferLeadership(grpc::ServerContext* context,
                                  const v1::TransferLeadershipRequest* request,
                                  v1::TransferLeadershipResponse* response) override {
    grpc::Status admitted = Admit(*context, "/seshat.v1.Cluster/TransferLeadership", ports_);
    if (!admitted.ok()) return admitted;
    const std::optional<GroupId> group = ParseGroupName(request->group());
    if (!group.has_value()) {
      return Refuse(*context, grpc::StatusCode::INVALID_ARGUMENT,
                    "group: allowed: data, system, or a group's number");
    }
    const TransferAnswer answer = ports_.control.Transfer(*group, NodeId(request->to()));
    response->set_node_id(answer.node.value());
    response->set_leader(answer.leader.value());
    if (answer.outcome == ControlOutcome::kNotLeader) {
      context->AddTrailingMetadata(kLeaderKey, answer.leader_address);
    }
    return ToStatus(answer.outcome, answer.problem, *context);
  }

 private:
  const OperatorPorts ports_;
};

}  // namespace

std::string RefusalOfCaller(const grpc::ServerContextBase& context, std::string_view method,
                            const OperatorPorts& ports) {
  const PeerAddress peer = PeerOf(context);
  // The admin port shows these reports to anyone.
  const bool is_public = method.ends_with("/Status") || method.ends_with("/ListMembers") ||
                         method.ends_with("/ListShards");
  const auto refuse = [&](const char* key) {
    OperatorCall call{method, {}, peer.remote, {ports.host, ports.port}, peer.is_loopback};
    const auto proof = context.client_metadata().find(key);
    if (proof != context.client_metadata().end()) {
      call.proof = {proof->second.data(), proof->second.size()};
    }
    return RefuseOperator(ports.cluster_secret.Get(), call, is_public || ports.is_open_to_all(),
                          ports.clock.WallNow());
  };
  return refuse(kNextProofKey).empty() ? "" : refuse(kProofKey);
}

std::unique_ptr<grpc::Service> MakeClusterService(const OperatorPorts& ports) {
  return std::make_unique<ClusterService>(ports);
}

grpc::Status SnapshotsService::TakeSnapshot(grpc::ServerContext* context,
                                            const v1::TakeSnapshotRequest* /*request*/,
                                            v1::TakeSnapshotResponse* response) {
  grpc::Status admitted = Admit(*context, "/seshat.v1.Snapshots/TakeSnapshot", ports_);
  if (!admitted.ok()) return admitted;
  const SnapshotAnswer answer = ports_.control.TakeSnapshot();
  response->set_node_id(answer.node.value());
  response->set_name(answer.name);
  response->set_size_bytes(answer.size_bytes);
  response->set_took_ms(answer.took_ms);
  response->set_is_behind(answer.is_behind);
  return ToStatus(answer.outcome, answer.problem, *context);
}

grpc::Status SnapshotsService::ReadSnapshot(grpc::ServerContext* context,
                                            const v1::ReadSnapshotRequest* request,
                                            grpc::ServerWriter<v1::BackupChunk>* writer) {
  grpc::Status admitted = Admit(*context, "/seshat.v1.Snapshots/ReadSnapshot", ports_);
  if (!admitted.ok()) return admitted;
  const Turn turn(readers_);
  if (turn.number > kReadersMax) {
    return Refuse(*context, grpc::StatusCode::RESOURCE_EXHAUSTED,
                  fmt::format("{} callers read snapshots already", kReadersMax));
  }
  const std::shared_ptr<const Snapshot> snapshot = Find(request->name());
  if (snapshot == nullptr) {
    return Refuse(*context, grpc::StatusCode::NOT_FOUND,
                  "no such snapshot is kept: take one, or leave the name out for the newest");
  }
  const Result<std::vector<SnapshotFile>> files =
      FilesFrom(ports_.snapshots_dir / snapshot->name(), request->file(), request->offset());
  if (!files) return {grpc::StatusCode::DATA_LOSS, files.error().message()};
  v1::BackupChunk chunk;
  chunk.set_name(snapshot->name());
  std::uint64_t left = 0;
  for (const SnapshotFile& file : *files) left += file.size - file.offset;
  for (const SnapshotFile& file : *files) {
    chunk.set_file(file.path.filename().string());
    if (Status sent = SendFile(file, left, chunk, *writer); !sent) {
      const bool has_left = sent.error().code() == ErrorCode::kCancelled;
      return {has_left ? grpc::StatusCode::CANCELLED : grpc::StatusCode::DATA_LOSS,
              sent.error().message()};
    }
  }
  return grpc::Status::OK;  // which the caller may never get: it can still ask again
}

template <typename Step>
grpc::Status SnapshotsService::ServeBackup(grpc::ServerContext& context, std::string_view method,
                                           Step step) {
  grpc::Status admitted = Admit(context, method, ports_);
  if (!admitted.ok()) return admitted;
  if (ports_.backups == nullptr) return {grpc::StatusCode::UNIMPLEMENTED, "no backups here"};
  const Turn turn(readers_);
  if (turn.number > kReadersMax) {
    return Refuse(context, grpc::StatusCode::UNAVAILABLE,
                  fmt::format("{} callers read snapshots already", kReadersMax));
  }
  const Status done = step();
  return done ? admitted : Refuse(context, grpc::StatusCode::ABORTED, done.error().message());
}

grpc::Status SnapshotsService::BeginBackup(grpc::ServerContext* context,
                                           const v1::BeginBackupRequest* /*request*/,
                                           v1::BeginBackupResponse* response) {
  return ServeBackup(*context, "/seshat.v1.Snapshots/BeginBackup",
                     [&] { return ports_.backups->Begin(*response); });
}

grpc::Status SnapshotsService::PinGroups(grpc::ServerContext* context,
                                         const v1::PinGroupsRequest* request,
                                         v1::PinGroupsResponse* response) {
  return ServeBackup(*context, "/seshat.v1.Snapshots/PinGroups", [&]() -> Status {
    SESHAT_TRY_ASSIGN(*response, ports_.backups->Pin(*request));
    return {};
  });
}

grpc::Status SnapshotsService::ReadRows(grpc::ServerContext* context,
                                        const v1::ReadRowsRequest* request,
                                        v1::ReadRowsResponse* response) {
  return ServeBackup(*context, "/seshat.v1.Snapshots/ReadRows", [&] {
    Status read = ports_.backups->Read(*request, *response);
    response->set_crc32(RowsChecksum(*response));
    return read;
  });
}

template <typename Write>
grpc::Status SnapshotsService::ServeExport(grpc::ServerContext& context, std::string_view method,
                                           grpc::ServerWriter<v1::ExportChunk>& writer,
                                           Write write) {
  grpc::Status admitted = Admit(context, method, ports_);
  if (!admitted.ok()) return admitted;
  if (ports_.exports == nullptr) return {grpc::StatusCode::UNIMPLEMENTED, "no exports here"};
  const Turn turn(export_readers_);
  if (turn.number > kReadersMax) {
    return Refuse(context, grpc::StatusCode::UNAVAILABLE,
                  fmt::format("{} exports are running already", kReadersMax));
  }
  v1::ExportChunk chunk;
  const Status done = write([&](std::string_view bytes, std::uint64_t keys) -> Status {
    chunk.set_data(bytes.data(), bytes.size());
    chunk.set_crc32(ChunkChecksum(bytes));
    chunk.set_keys(keys);
    if (writer.Write(chunk)) return {};
    return MakeError(ErrorCode::kCancelled, "the caller has gone");
  });
  return done ? admitted : Refuse(context, grpc::StatusCode::ABORTED, done.error().message());
}

grpc::Status SnapshotsService::Export(grpc::ServerContext* context,
                                      const v1::ExportRequest* request,
                                      grpc::ServerWriter<v1::ExportChunk>* writer) {
  return ServeExport(*context, "/seshat.v1.Snapshots/Export", *writer, [&](const ExportSink& sink) {
    return ports_.exports->Export(*request, sink);
  });
}

grpc::Status SnapshotsService::ReadExportPart(grpc::ServerContext* context,
                                              const v1::ExportPartRequest* request,
                                              grpc::ServerWriter<v1::ExportChunk>* writer) {
  return ServeExport(
      *context, "/seshat.v1.Snapshots/ReadExportPart", *writer,
      [&](const ExportSink& sink) { return ports_.exports->ReadPart(*request, sink); });
}

std::shared_ptr<const Snapshot> SnapshotsService::Find(const std::string& name) {
  const std::vector<std::shared_ptr<const Snapshot>> kept = ports_.snapshots.Kept();
  MutexLock lock(mutex_);
  last_read_at_ = ports_.clock.Now();
  if (last_read_ != nullptr && last_read_->name() == name) return last_read_;
  for (const std::shared_ptr<const Snapshot>& snapshot : kept) {
    if (name.empty() || snapshot->name() == name) return last_read_ = snapshot;
  }
  return nullptr;
}

void SnapshotsService::ForgetReaders() {
  if (ports_.backups != nullptr) ports_.backups->ForgetReaders();
  MutexLock lock(mutex_);
  if (readers_ > 0) last_read_at_ = ports_.clock.Now();
  if (ports_.clock.Now() - last_read_at_ > kReaderPatience) last_read_ = nullptr;
}

}  // namespace seshat
