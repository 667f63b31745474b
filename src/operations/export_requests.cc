#include "seshat/operations/export_requests.h"

#include <fmt/format.h>

#include <chrono>
#include <cstdint>
#include <future>
#include <string>
#include <string_view>

#include "seshat/apply/rdb_records.h"
#include "seshat/base/try.h"
#include "seshat/telemetry/log.h"
#include "seshat/v1/snapshots.pb.h"

namespace seshat {
namespace {

// As Redis's repl-timeout.
constexpr std::chrono::seconds kClientStallMax{60};
constexpr std::chrono::milliseconds kStopCheckInterval{100};

RdbOptions RdbOptionsOf(const v1::ExportRequest& request) {
  return {.only_functions = request.only_functions(), .is_for_valkey = request.is_for_valkey()};
}

}  // namespace

Status ExportRequests::CheckNotStopping() const {
  if (is_stopping_) return MakeError(ErrorCode::kCancelled, "the node is stopping");
  return {};
}

Status ExportRequests::Export(const v1::ExportRequest& request, const ExportSink& sink) {
  SESHAT_TRY(CheckNotStopping());
  v1::BeginBackupResponse pinned;
  SESHAT_TRY(backups_.BeginExport(pinned));
  Status written = WriteRdbFile(
      RdbOptionsOf(request), pinned.has_field_ttls(),
      [&](const RdbSink& records) { return JoinParts(pinned, request, records); }, sink);
  if (!written) {
    Log(LogLevel::kWarn, "node", "an export has failed", {{"problem", written.error().message()}});
  }
  return written;
}

// All parts are opened at once, because a node keeps views only for a reader who is connected. Each
// then waits at its first chunk until the part before it has ended.
Status ExportRequests::JoinParts(const v1::BeginBackupResponse& pinned,
                                 const v1::ExportRequest& options, const ExportSink& sink) {
  v1::ExportPartRequest request;
  request.set_backup(pinned.backup());
  *request.mutable_options() = options;
  const auto read = [&](const v1::BackupPart& part, const std::shared_future<Status>& before) {
    const auto await_turn = [&] { return before.valid() ? before.get() : Status(); };
    const ExportSink in_turn = [&](std::string_view bytes, std::uint64_t keys) -> Status {
      SESHAT_TRY(await_turn());
      SESHAT_TRY(CheckNotStopping());
      return sink(bytes, keys);
    };
    const Status own = NodeId(part.node_id()) == self_
                           ? ReadPart(request, in_turn)
                           : peers_.At(part.internal_address()).ReadExportPart(request, in_turn);
    const Status earlier = await_turn();
    return earlier ? own : earlier;
  };
  std::shared_future<Status> last;
  for (const v1::BackupPart& part : pinned.parts()) {
    last = std::async(std::launch::async, read, part, last);
  }
  return last.get();
}

Status ExportRequests::ReadPart(const v1::ExportPartRequest& request, const ExportSink& sink) {
  SESHAT_TRY_ASSIGN(BackupRequests::Views views, backups_.TakeExportViews(request.backup()));
  views.erase(kSystemGroup);
  const RdbOptions options = RdbOptionsOf(request.options());
  for (auto& [shard, view] : views) {
    SESHAT_TRY(WriteRdbRecords(shard, *view, options, sink));
    view.reset();
  }
  return {};
}

Status ExportRequests::ExportToClient(const ClientExport& client) {
  v1::ExportRequest request;
  request.set_only_functions(client.only_functions);
  return Export(request, [&](std::string_view bytes, std::uint64_t /*keys*/) -> Status {
    std::promise<void> promise;
    std::future<void> sent = promise.get_future();
    client.send(bytes, [promise = std::move(promise)]() mutable { promise.set_value(); });
    const auto give_up_at = std::chrono::steady_clock::now() + kClientStallMax;
    while (sent.wait_for(kStopCheckInterval) != std::future_status::ready) {
      SESHAT_TRY(CheckNotStopping());
      if (std::chrono::steady_clock::now() < give_up_at) continue;
      return MakeError(ErrorCode::kDeadlineExceeded, "the client has stopped reading");
    }
    try {
      sent.get();
    } catch (const std::future_error&) {
      return MakeError(ErrorCode::kCancelled, "the connection cannot take the file");
    }
    return {};
  });
}

}  // namespace seshat
