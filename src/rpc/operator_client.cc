#include "seshat/rpc/operator_client.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>
#include <grpcpp/completion_queue.h>
#include <grpcpp/create_channel.h>
#include <grpcpp/generic/generic_stub.h>
#include <grpcpp/security/credentials.h>

#include <chrono>
#include <functional>
#include <memory>
#include <utility>

#include "call_status.h"
#include "chunk_checksum.h"
#include "seshat/base/check.h"
#include "seshat/base/size_limits.h"
#include "seshat/base/try.h"
#include "seshat/net/tls_context.h"
#include "seshat/rpc/operator_proof.h"
#include "seshat/v1/cluster.grpc.pb.h"
#include "seshat/v1/snapshots.grpc.pb.h"

namespace seshat {
namespace {

// Each somewhat longer than a node takes to answer.
constexpr std::chrono::seconds kStatusTimeout{5};
constexpr std::chrono::seconds kChangeTimeout{15};
constexpr std::chrono::minutes kSnapshotTimeout{6};
constexpr std::chrono::milliseconds kPinTimeout{1500};  // all clients wait meanwhile

// The inverse of ToStatus. Errors: `status` is not a node's word, or it does not serve the caller.
Result<ControlOutcome> OutcomeOf(const grpc::Status& status, const grpc::ClientContext& call) {
  const auto& trailer = call.GetServerTrailingMetadata();
  switch (status.error_code()) {
    case grpc::StatusCode::OK:
      return ControlOutcome::kDone;
    case grpc::StatusCode::FAILED_PRECONDITION:
      return trailer.contains(kLeaderKey) ? ControlOutcome::kNotLeader : ControlOutcome::kRefused;
    case grpc::StatusCode::INVALID_ARGUMENT:
      return ControlOutcome::kRefused;
    case grpc::StatusCode::ABORTED:
      return ControlOutcome::kFailed;
    case grpc::StatusCode::UNKNOWN:
      return ControlOutcome::kUnknown;
    case grpc::StatusCode::UNAUTHENTICATED:
      return MakeError(ErrorCode::kPermissionDenied, status.error_message());
    case grpc::StatusCode::DEADLINE_EXCEEDED:
      return MakeError(ErrorCode::kDeadlineExceeded, "no answer in time");
    case grpc::StatusCode::UNAVAILABLE:
      if (trailer.contains(kOutcomeKey)) return ControlOutcome::kTryAgain;
      return MakeError(ErrorCode::kUnavailable, status.error_message());
    case grpc::StatusCode::UNIMPLEMENTED:
      return MakeError(ErrorCode::kFailedPrecondition,
                       "does not know this request: it is no Seshat node, or needs an upgrade");
    default:
      return MakeError(ErrorCode::kFailedPrecondition,
                       fmt::format("answers, but not as a Seshat node of this version: {}",
                                   status.error_message()));
  }
}

std::shared_ptr<grpc::ChannelCredentials> CredentialsOf(const TlsContext* tls) {
  if (tls == nullptr || !tls->DialsWithTls()) return grpc::InsecureChannelCredentials();
  const std::shared_ptr<const TlsCredentials> files = tls->credentials();
  return grpc::SslCredentials({.pem_root_certs = files->trusted_intermediates_pem + files->ca_pem,
                               .pem_private_key = files->key_pem,
                               .pem_cert_chain = files->certificate_pem});
}

std::shared_ptr<grpc::Channel> ChannelTo(const std::string& address, const TlsContext* tls) {
  grpc::ChannelArguments arguments;
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);  // it is not for what is inside of a cluster
  // A node that has gone without a word is noticed within half a minute.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 20'000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 10'000);
  arguments.SetMaxReceiveMessageSize(static_cast<int>(kMessageBytesMax));
  return grpc::CreateCustomChannel(address, CredentialsOf(tls), arguments);
}

Result<OperatorAnswer> AnswerOf(const grpc::Status& status, const grpc::ClientContext& context,
                                const std::string& address) {
  const Result<ControlOutcome> outcome = OutcomeOf(status, context);
  if (!outcome) return std::unexpected(Error(outcome.error()).WithContext(address));
  OperatorAnswer answer{.outcome = *outcome, .problem = status.error_message()};
  const auto leader = context.GetServerTrailingMetadata().find(kLeaderKey);
  if (leader != context.GetServerTrailingMetadata().end()) {
    answer.leader_address.assign(leader->second.data(), leader->second.size());
  }
  return answer;
}

Status StatusOfStep(const Result<OperatorAnswer>& answer) {
  if (!answer) return std::unexpected(answer.error());
  if (answer->outcome == ControlOutcome::kDone) return {};
  const bool is_for_now = answer->outcome == ControlOutcome::kTryAgain;
  return MakeError(is_for_now ? ErrorCode::kUnavailable : ErrorCode::kFailedPrecondition,
                   answer->problem);
}

// Each method of the operators' services has its own type of request.
const google::protobuf::MethodDescriptor& MethodOf(const google::protobuf::Message& request) {
  for (const auto* file :
       {v1::StatusRequest::descriptor()->file(), v1::ExportRequest::descriptor()->file()}) {
    const google::protobuf::ServiceDescriptor& service = *file->service(0);
    for (int i = 0; i < service.method_count(); ++i) {
      if (service.method(i)->input_type() == request.GetDescriptor()) return *service.method(i);
    }
  }
  SESHAT_CHECK_MSG(false, "no method takes this request");
}

std::string PathOf(const google::protobuf::Message& request) {
  const google::protobuf::MethodDescriptor& method = MethodOf(request);
  return fmt::format("/{}/{}", method.service()->full_name(), method.name());
}

// Gives `take` the chunks of a stream, and cancels the call if it fails or a chunk is damaged.
template <typename Chunk, typename Take>
Status ReadChunks(grpc::ClientReader<Chunk>& reader, grpc::ClientContext& context,
                  const Take& take) {
  for (Chunk chunk; reader.Read(&chunk);) {
    Status taken = ChunkChecksum(chunk.data()) == chunk.crc32()
                       ? take(chunk)
                       : MakeError(ErrorCode::kUnavailable, "a chunk was damaged on its way");
    if (taken) continue;
    context.TryCancel();
    reader.Finish();
    return taken;
  }
  return {};
}

}  // namespace

void OperatorClient::Prove(const std::string& method, grpc::ClientContext& context) const {
  const auto [current, next] = secrets();
  if (current.empty()) return;
  const auto since_epoch = std::chrono::duration_cast<std::chrono::milliseconds>(
      std::chrono::system_clock::now().time_since_epoch());
  context.AddMetadata(kProofKey, MakeOperatorProof(current, method, {since_epoch.count()}));
  if (next.empty()) return;
  context.AddMetadata(kNextProofKey, MakeOperatorProof(next, method, {since_epoch.count()}));
}

Result<OperatorAnswer> OperatorClient::Call(const Message& request, Message& response,
                                            Duration timeout) const {
  SESHAT_CHECK(MethodOf(request).output_type() == response.GetDescriptor());
  const std::string method = PathOf(request);
  grpc::TemplatedGenericStub<Message, Message> stub(ChannelTo(address_, tls()));
  grpc::ClientContext context;
  context.set_deadline(std::chrono::system_clock::now() + timeout);
  Prove(method, context);
  grpc::CompletionQueue queue;
  const auto call = stub.PrepareUnaryCall(&context, method, request, &queue);
  grpc::Status status;
  call->StartCall();
  call->Finish(&response, &status, &status);
  void* tag = nullptr;
  bool is_ok = false;
  SESHAT_CHECK(queue.Next(&tag, &is_ok));
  if (!is_ok && status.ok()) status = {grpc::StatusCode::INTERNAL, "the response does not parse"};
  return AnswerOf(status, context, address_);
}

template <typename Response>
Result<Response> OperatorClient::Read(const Message& request) const {
  Response response;
  SESHAT_TRY_ASSIGN(const OperatorAnswer answer, Call(request, response, kStatusTimeout));
  if (answer.outcome == ControlOutcome::kDone) return response;
  return MakeError(ErrorCode::kUnavailable, answer.problem);
}

template <typename Response>
Result<Response> OperatorClient::RunBackupStep(const Message& request, Duration timeout) const {
  Response response;
  SESHAT_TRY(StatusOfStep(Call(request, response, timeout)));
  return response;
}

Result<v1::StatusReport> OperatorClient::GetStatus() const {
  return Read<v1::StatusReport>(v1::StatusRequest());
}

Result<v1::ListMembersResponse> OperatorClient::ListMembers() const {
  return Read<v1::ListMembersResponse>(v1::ListMembersRequest());
}

Result<v1::InquiryResponse> OperatorClient::Inquire(const v1::InquiryRequest& request) const {
  return Read<v1::InquiryResponse>(request);
}

Result<v1::ListShardsResponse> OperatorClient::ListShards() const {
  return Read<v1::ListShardsResponse>(v1::ListShardsRequest());
}

Result<OperatorAnswer> OperatorClient::Change(const Message& request, Message* response) const {
  const std::unique_ptr<Message> unwanted(google::protobuf::MessageFactory::generated_factory()
                                              ->GetPrototype(MethodOf(request).output_type())
                                              ->New());
  return Call(request, response == nullptr ? *unwanted : *response, kChangeTimeout);
}

Result<OperatorAnswer> OperatorClient::TakeSnapshot(v1::TakeSnapshotResponse& response) const {
  return Call(v1::TakeSnapshotRequest(), response, kSnapshotTimeout);
}

Result<v1::BeginBackupResponse> OperatorClient::BeginBackup() const {
  return RunBackupStep<v1::BeginBackupResponse>(v1::BeginBackupRequest(), kSnapshotTimeout);
}

Result<v1::PinGroupsResponse> OperatorClient::PinGroups(const v1::PinGroupsRequest& request) const {
  return RunBackupStep<v1::PinGroupsResponse>(request, kPinTimeout);
}

Result<v1::ReadRowsResponse> OperatorClient::ReadRows(const v1::ReadRowsRequest& request) const {
  SESHAT_TRY_ASSIGN(v1::ReadRowsResponse response,
                    RunBackupStep<v1::ReadRowsResponse>(request, kSnapshotTimeout));
  if (RowsChecksum(response) == response.crc32()) return response;
  return MakeError(ErrorCode::kUnavailable, "rows were damaged on their way");
}

Status OperatorClient::ReadSnapshot(
    const v1::ReadSnapshotRequest& request,
    const std::function<Status(const v1::BackupChunk&)>& take) const {
  const std::unique_ptr<v1::Snapshots::Stub> stub =
      v1::Snapshots::NewStub(ChannelTo(address_, tls()));
  grpc::ClientContext context;
  Prove(PathOf(request), context);
  const auto reader = stub->ReadSnapshot(&context, request);
  SESHAT_TRY(ReadChunks(*reader, context, take));
  const grpc::Status status = reader->Finish();
  switch (status.error_code()) {
    case grpc::StatusCode::OK:
      return {};
    case grpc::StatusCode::NOT_FOUND:
      return MakeError(ErrorCode::kNotFound, status.error_message());
    case grpc::StatusCode::DATA_LOSS:
      return MakeError(ErrorCode::kCorruption, status.error_message());
    case grpc::StatusCode::UNAUTHENTICATED:
      return MakeError(ErrorCode::kPermissionDenied, status.error_message());
    default:
      return MakeError(ErrorCode::kUnavailable, status.error_message());
  }
}

template <typename Request, typename Open>
Status OperatorClient::ReadExport(const Request& request, Open open, const ExportSink& sink) const {
  const std::unique_ptr<v1::Snapshots::Stub> stub =
      v1::Snapshots::NewStub(ChannelTo(address_, tls()));
  grpc::ClientContext context;
  Prove(PathOf(request), context);
  const auto reader = std::invoke(open, *stub, &context, request);
  const auto take = [&](const v1::ExportChunk& chunk) { return sink(chunk.data(), chunk.keys()); };
  SESHAT_TRY(ReadChunks(*reader, context, take));
  return StatusOfStep(AnswerOf(reader->Finish(), context, address_));
}

Status OperatorClient::Export(const v1::ExportRequest& request, const ExportSink& sink) const {
  return ReadExport(request, &v1::Snapshots::Stub::Export, sink);
}

Status OperatorClient::ReadExportPart(const v1::ExportPartRequest& request,
                                      const ExportSink& sink) const {
  return ReadExport(request, &v1::Snapshots::Stub::ReadExportPart, sink);
}

}  // namespace seshat
