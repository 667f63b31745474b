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

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace grpc {
class ClientContext;
}  // namespace grpc

namespace seshat {

class TlsContext;

namespace v1 {
class InquiryRequest;
class InquiryResponse;
class ListMembersResponse;
class ListShardsResponse;
class StatusReport;
class ReadSnapshotRequest;
class BackupChunk;
class BeginBackupResponse;
class PinGroupsRequest;
class PinGroupsResponse;
class ReadRowsRequest;
class ReadRowsResponse;
class TakeSnapshotResponse;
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
  Result<v1::ListShardsResponse> ListShards() const;
  // Calls the method of the Cluster service that takes this type of request. `response`, if given,
  // has that method's type of response, and is set when the change is done.
  Result<OperatorAnswer> Change(const google::protobuf::Message& request,
                                google::protobuf::Message* response = nullptr) const;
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

 private:
  using Message = google::protobuf::Message;

  // Proves the secret for a call of `method` that begins now.
  void Prove(const std::string& method, grpc::ClientContext& context) const;
  Result<OperatorAnswer> Call(const Message& request, Message& response, Duration timeout) const;
  template <typename Response>
  Result<Response> Read(const Message& request) const;
  template <typename Response>
  Result<Response> RunBackupStep(const Message& request, Duration timeout) const;
  template <typename Request, typename Open>
  Status ReadExport(const Request& request, Open open, const ExportSink& sink) const;

  std::string address_;
  SharedSecrets cluster_secret_;
  std::shared_ptr<const TlsContext> tls_;
};

}  // namespace seshat
