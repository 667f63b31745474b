// OperatorClient: what operators ask of a node, over gRPC (proto/seshat/v1/cluster.proto).
#pragma once

#include <functional>
#include <memory>
#include <string>
#include <utility>

#include "seshat/admin/node_control.h"
#include "seshat/base/cluster_secrets.h"
#include "seshat/base/error.h"
#include "seshat/base/time.h"
#include "seshat/rpc/export_source.h"

namespace grpc {
class ClientContext;
}  // namespace grpc

namespace seshat {

class TlsContext;

namespace v1 {
class AddMemberRequest;
class CancelMoveRequest;
class CancelMoveResponse;
class InquiryRequest;
class InquiryResponse;
class ListMembersResponse;
class ListShardsResponse;
class MoveReplicaRequest;
class MoveSlotsRequest;
class MoveSlotsResponse;
class RemoveMemberRequest;
class ReplaceMemberRequest;
class SplitShardRequest;
class SplitShardResponse;
class StatusReport;
class TransferLeadershipRequest;
class TransferLeadershipResponse;
class ReadSnapshotRequest;
class BackupChunk;
class BeginBackupResponse;
class PinGroupsRequest;
class PinGroupsResponse;
class ReadRowsRequest;
class ReadRowsResponse;
class TakeSnapshotResponse;
class SetSettingRequest;
class UnsetSettingRequest;
}  // namespace v1

// What a node made of a request.
struct OperatorAnswer {
  ControlOutcome outcome = ControlOutcome::kFailed;
  std::string problem = {};         // in words; empty exactly when done
  std::string leader_address = {};  // kNotLeader: where to ask; empty: unknown
};

// Errors of all calls: kUnavailable, kDeadlineExceeded: no node answers there; kPermissionDenied:
// it does not accept the secret; kFailedPrecondition: who answers knows no such calls. The messages
// name the address.
// Threads: thread-safe; blocks, at most for somewhat longer than a node takes to answer.
class OperatorClient {
 public:
  // `address`: a node's internal address. `cluster_secret`: empty where the cluster has none.
  // `tls`: null for plain text.
  OperatorClient(std::string address, SharedSecrets cluster_secret,
                 std::shared_ptr<const TlsContext> tls = {})
      : address_(std::move(address)),
        cluster_secret_(std::move(cluster_secret)),
        tls_(std::move(tls)) {}

  const std::string& address() const { return address_; }
  // The same for another node of the cluster.
  OperatorClient At(std::string address) const {
    return {std::move(address), cluster_secret_, tls_};
  }
  const TlsContext* tls() const { return tls_.get(); }
  bool has_secret() const { return !cluster_secret_.empty(); }
  ClusterSecrets secrets() const { return cluster_secret_.Get(); }

  Result<v1::StatusReport> GetStatus() const;
  Result<v1::ListMembersResponse> ListMembers() const;
  Result<v1::InquiryResponse> Inquire(const v1::InquiryRequest& request) const;
  // The response is set when it is done.
  Result<OperatorAnswer> TransferLeadership(const v1::TransferLeadershipRequest& request,
                                            v1::TransferLeadershipResponse& response) const;
  Result<OperatorAnswer> TakeSnapshot(v1::TakeSnapshotResponse& response) const;
  // Gives `take` the chunks of a snapshot, each checked, until it has all or `take` fails.
  // Errors: those of `take`; kUnavailable: it broke off, go on behind the last chunk; kNotFound:
  //         no such snapshot; kCorruption: the node cannot read it; those of all calls.
  Status ReadSnapshot(const v1::ReadSnapshotRequest& request,
                      const std::function<Status(const v1::BackupChunk&)>& take) const;
  // The steps of a backup. Errors: kFailedPrecondition: the node says why not; those of all calls.
  Result<v1::BeginBackupResponse> BeginBackup() const;
  Result<v1::PinGroupsResponse> PinGroups(const v1::PinGroupsRequest& request) const;
  Result<v1::ReadRowsResponse> ReadRows(const v1::ReadRowsRequest& request) const;
  // Errors: those of `sink` and of a backup's steps. Neither has a timeout.
  Status Export(const v1::ExportRequest& request, const ExportSink& sink) const;
  Status ReadExportPart(const v1::ExportPartRequest& request, const ExportSink& sink) const;
  Result<OperatorAnswer> Change(const v1::AddMemberRequest& request) const;
  Result<OperatorAnswer> Change(const v1::ReplaceMemberRequest& request) const;
  Result<OperatorAnswer> Change(const v1::RemoveMemberRequest& request) const;
  Result<v1::ListShardsResponse> ListShards() const;
  Result<OperatorAnswer> SplitShard(const v1::SplitShardRequest& request,
                                    v1::SplitShardResponse& response) const;
  Result<OperatorAnswer> MoveSlots(const v1::MoveSlotsRequest& request,
                                   v1::MoveSlotsResponse& response) const;
  Result<OperatorAnswer> CancelMove(const v1::CancelMoveRequest& request,
                                    v1::CancelMoveResponse& response) const;
  Result<OperatorAnswer> CorrectClock() const;
  Result<OperatorAnswer> Change(const v1::SetSettingRequest& request) const;
  Result<OperatorAnswer> Change(const v1::UnsetSettingRequest& request) const;
  Result<OperatorAnswer> Change(const v1::MoveReplicaRequest& request) const;

 private:
  // Proves the secret for a call of `method` that begins now.
  void Prove(const char* method, grpc::ClientContext& context) const;
  template <typename Response, typename Request>
  Result<Response> Read(const char* method, const Request& request) const;
  template <typename Request, typename Response>
  Result<OperatorAnswer> Call(const char* method, const Request& request, Response& response,
                              Duration timeout) const;

  template <typename Open>
  Status ReadExport(const char* method, const Open& open, const ExportSink& sink) const;

  std::string address_;
  SharedSecrets cluster_secret_;
  std::shared_ptr<const TlsContext> tls_;
};

}  // namespace seshat
