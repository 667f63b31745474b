#include "preload_receiver.h"

#include <utility>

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
  if (const Status room = CheckRoom(); !room)
    return reply(EncodePreloadReply(std::unexpected(room.error())));
  if (decoded->chunk.empty()) return Open(*decoded, std::move(reply));
  const auto reader = readers_.find(decoded->id.group);
  if (reader == readers_.end() || reader->second->id() != decoded->id)
    return reply(EncodePreloadReply(NotExpected()));
  Write(reader->second, std::move(request), std::move(reply));
}

void PreloadReceiver::DropOutdated(const ClusterState& state) {
  for (auto next = readers_.begin(); next != readers_.end();) {
    const GroupId group = (next++)->first;
    const SlotMove* const move = state.MoveOf(group);
    if (move == nullptr || !move->Preloads(node_)) Drop(group);
  }
}

const SlotMove* PreloadReceiver::FindMove(const ClusterState& state, const PreloadId& id) const {
  const SlotMove* const move = state.MoveOf(id.group);
  const bool is_wanted = move != nullptr && move->to == id.group && move->Preloads(node_) &&
                         LogIndex(move->preload) == id.attempt;
  return is_wanted ? move : nullptr;
}

void PreloadReceiver::Open(const PreloadRequest& request, Replier reply) {
  const PreloadId& id = request.id;
  const auto found = readers_.find(id.group);
  std::shared_ptr<PreloadReader> reader = found == readers_.end() ? nullptr : found->second;
  if (reader == nullptr || reader->id() != id) {
    if (reader != nullptr && reader->CanContinue(request.view)) {
      reader = std::make_shared<PreloadReader>(id, *reader);
    } else {
      reader.reset();
      Drop(id.group);
      auto state = ports_.snapshots->BeginIncoming(id.group);
      if (!state) return reply(EncodePreloadReply(std::unexpected(state.error())));
      reader = std::make_shared<PreloadReader>(id, request.view, *std::move(state));
    }
    readers_[id.group] = reader;
  }
  if (request.view == LogIndex()) return reply(EncodePreloadReply({}));
  // The worker may still be adding chunks of the earlier attempt.
  ports_.snapshot_worker->Post([reader = std::move(reader), reply = std::move(reply)]() mutable {
    reply(EncodePreloadReply(reader->last_key()));
  });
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
