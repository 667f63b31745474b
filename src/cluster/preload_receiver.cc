#include "preload_receiver.h"

#include <utility>

#include "seshat/base/try.h"

namespace seshat {
namespace {

std::unexpected<Error> NotExpected() {
  return MakeError(ErrorCode::kUnavailable, "the node does not expect this copy");
}

}  // namespace

void PreloadReceiver::OnCall(const ClusterState& state, std::string request, Replier reply) {
  const Result<PreloadRequest> decoded = DecodePreloadRequest(request);
  if (!decoded) return reply(EncodePreloadReply(std::unexpected(decoded.error())));
  DropOutdated(state);
  if (FindMove(state, decoded->id) == nullptr) return reply(EncodePreloadReply(NotExpected()));
  if (const Status room = CheckRoom(); !room) return reply(EncodePreloadReply(room));
  if (decoded->chunk.empty()) return reply(EncodePreloadReply(Open(decoded->id)));
  const auto reader = readers_.find(decoded->id.group);
  if (reader == readers_.end()) return reply(EncodePreloadReply(NotExpected()));
  Write(reader->second, std::move(request), std::move(reply));
}

void PreloadReceiver::DropOutdated(const ClusterState& state) {
  for (auto next = readers_.begin(); next != readers_.end();) {
    const PreloadId id = (next++)->second->id();
    if (FindMove(state, id) == nullptr) Drop(id.group);
  }
}

const SlotMove* PreloadReceiver::FindMove(const ClusterState& state, const PreloadId& id) const {
  const SlotMove* const move = state.MoveOf(id.group);
  const bool is_wanted = move != nullptr && move->to == id.group && move->Preloads(node_) &&
                         LogIndex(move->preload) == id.attempt;
  return is_wanted ? move : nullptr;
}

Status PreloadReceiver::Open(const PreloadId& id) {
  if (readers_.contains(id.group)) return {};
  SESHAT_TRY_ASSIGN(auto state, ports_.snapshots->BeginIncoming(id.group));
  readers_[id.group] = std::make_shared<PreloadReader>(id, std::move(state));
  return {};
}

void PreloadReceiver::Write(std::shared_ptr<PreloadReader> reader, std::string request,
                            Replier reply) {
  ports_.snapshot_worker->Post([weak = weak_from_this(), executor = ports_.executor,
                                reader = std::move(reader), request = std::move(request),
                                reply = std::move(reply)]() mutable {
    const Result<bool> is_last = reader->Add(DecodePreloadRequest(request)->chunk);
    if (!is_last) return reply(EncodePreloadReply(std::unexpected(is_last.error())));
    if (!*is_last) return reply(EncodePreloadReply({}));
    executor->Post([weak, reader = std::move(reader), reply = std::move(reply)]() mutable {
      if (const auto self = weak.lock()) self->Install(*reader, std::move(reply));
    });
  });
}

void PreloadReceiver::Install(PreloadReader& reader, Replier reply) {
  const std::shared_ptr<const ClusterState> state = ports_.cluster->Get();
  const SlotMove* const move = FindMove(*state, reader.id());
  if (move == nullptr) return reply(EncodePreloadReply(NotExpected()));
  const GroupId group = move->to;
  Drop(group);
  Result<LogWrite> write = reader.Finish(*ports_.log, move->founders, ports_.clock->WallNow());
  if (!write) return reply(EncodePreloadReply(std::unexpected(write.error())));
  installing_.insert(group);
  ports_.log->Write(*std::move(write), [weak = weak_from_this(), executor = ports_.executor, group,
                                        reply = std::move(reply)]() mutable {
    reply(EncodePreloadReply({}));
    executor->Post([weak, group] {
      if (const auto self = weak.lock()) self->installing_.erase(self->installing_.find(group));
    });
  });
}

void PreloadReceiver::Drop(GroupId group) {
  auto dropped = readers_.extract(group);
  if (dropped.empty()) return;
  // Removing its files blocks.
  ports_.snapshot_worker->Post([reader = std::move(dropped.mapped())] {});
}

Status PreloadReceiver::CheckRoom() const {
  const auto refusal = ports_.write_refusal ? ports_.write_refusal() : std::nullopt;
  return refusal ? MakeError(ErrorCode::kResourceExhausted, *refusal) : Status();
}

}  // namespace seshat
