#include "seshat/routing/peer_messages.h"

#include <algorithm>
#include <chrono>
#include <iterator>
#include <utility>

#include "seshat/base/try.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/resp/reply_decoder.h"
#include "seshat/types/json_value.h"
#include "seshat/v1/forward.pb.h"
#include "seshat/v1/question.pb.h"

namespace seshat {
namespace {

constexpr std::uint32_t kEnvelopeVersion = 1;
constexpr std::uint32_t kTransactionQuestionKind = 3;             // no ForwardKind has it
constexpr std::uint64_t kTimeLeftMsMax = std::uint64_t{1} << 40;  // fits in nanoseconds

Status CheckVersion(std::string_view what, bool decoded, std::uint32_t version) {
  if (!decoded || version == 0) {
    return MakeError(ErrorCode::kCorruption, std::string(what) + " does not decode");
  }
  if (version > kEnvelopeVersion) {
    return MakeError(ErrorCode::kFailedPrecondition, std::string(what) + " is of version " +
                                                         std::to_string(version) +
                                                         ", newer than this node's");
  }
  return {};
}

void WriteScriptStatus(const ScriptStatus& script, v1::NodeAnswer::Script& out) {
  out.set_is_function(script.kind == ScriptKind::kFunction);
  out.set_name(script.name);
  for (const std::string& word : script.command) out.add_command(word);
  out.set_duration_ms(static_cast<std::uint32_t>(script.duration / std::chrono::milliseconds(1)));
  out.set_library_count(script.counts.libraries);
  out.set_function_count(script.counts.functions);
}

ScriptStatus ReadScriptStatus(const v1::NodeAnswer::Script& in) {
  return {.kind = in.is_function() ? ScriptKind::kFunction : ScriptKind::kScript,
          .name = in.name(),
          .command = {in.command().begin(), in.command().end()},
          .duration = std::chrono::milliseconds(in.duration_ms()),
          .counts = {in.library_count(), in.function_count()}};
}

void WriteBroadcasts(const BroadcastCount& count, v1::BroadcastCount& out) {
  out.set_first_session(count.first_session);
  out.set_count(count.count);
  out.set_age_us(static_cast<std::uint64_t>(count.age / std::chrono::microseconds(1)));
}

BroadcastCount ReadBroadcasts(const v1::BroadcastCount& in) {
  return BroadcastCount{in.first_session(), in.count(),
                        std::chrono::microseconds(std::min(in.age_us(), 1000 * kTimeLeftMsMax))};
}

template <typename Message>
void WritePause(const PauseState& pause, Message& message) {
  if (pause.version == 0) return;
  v1::ClientPause& out = *message.mutable_pause();
  out.set_version(pause.version);
  out.set_left_ms(
      static_cast<std::uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(pause.left).count()));
  out.set_pauses_reads(pause.pauses_reads);
}

PauseState ReadPause(const v1::ClientPause& in) {
  return {in.version(), std::chrono::milliseconds(std::min(in.left_ms(), kTimeLeftMsMax)),
          in.pauses_reads()};
}

// No protobuf message begins with a zero byte, so a question cannot be taken for a ForwardRequest.
std::string BehindZeroByte(const v1::PeerQuestion& message) {
  std::string bytes(1, '\0');
  message.AppendToString(&bytes);
  return bytes;
}

Interest ToInterest(std::uint32_t number) {
  return static_cast<Interest>(std::min(number, static_cast<std::uint32_t>(Interest::kKeys)));
}

PeerRequest DecodeQuestion(std::string_view request) {
  v1::PeerQuestion message;
  if (!message.ParseFromString(std::string(request.substr(1)))) return {};
  if (message.has_node()) {
    NodeQuestion question{message.node().wants_keys(), message.node().wants_shards(),
                          message.node().wants_script()};
    question.settings = message.node().settings();
    if (message.node().has_subscribers()) {
      const v1::SubscriberNotice& notice = message.node().subscribers();
      question.subscribers = SubscriberNotice{NodeId(notice.node_id()), notice.first_session(),
                                              notice.sequence(), notice.has_subscribers()};
      for (const v1::BroadcastCount& count : notice.broadcasts()) {
        question.subscribers->broadcasts.push_back(ReadBroadcasts(count));
      }
    }
    question.pause = ReadPause(message.node().pause());
    if (message.node().has_invalidation()) {
      const v1::Invalidation& in = message.node().invalidation();
      question.invalidation = {
          in.client_id(), {in.keys().begin(), in.keys().end()}, in.is_of_all_keys()};
    }
    question.awaited_group = GroupId(message.node().awaited_group_id());
    question.awaited_index = LogIndex(message.node().awaited_index());
    return question;
  }
  if (const v1::PinnedRead& in = message.pinned();
      message.has_pinned() && in.database() < kDatabaseCount) {
    return PinnedRead{.id = in.id(),
                      .group = GroupId(in.group_id()),
                      .index = LogIndex(in.index()),
                      .command = {in.command().begin(), in.command().end()},
                      .database = static_cast<int>(in.database()),
                      .time = {in.time_ms()}};
  }
  if (!message.has_poll()) return {};
  const v1::EventPoll& in = message.poll();
  return EventPoll{.group = GroupId(in.group_id()),
                   .after = LogIndex(in.after_index()),
                   .first_session = in.first_session(),
                   .interest = ToInterest(in.interest()),
                   .next_interest = ToInterest(in.next_interest())};
}

}  // namespace

std::string EncodePeerRequest(const ForwardRequest& request) {
  v1::ForwardRequest message;
  message.set_version(kEnvelopeVersion);
  message.set_group_id(request.group.value());
  for (const std::string& command : request.commands) message.add_commands(command);
  message.set_resp_version(static_cast<std::uint32_t>(request.version));
  const auto left = std::chrono::duration_cast<std::chrono::milliseconds>(request.time_left);
  message.set_deadline_ms(static_cast<std::uint64_t>(std::max<std::int64_t>(0, left.count())));
  message.set_kind(static_cast<std::uint32_t>(request.kind));
  message.set_may_skip_log(request.may_skip_log);
  message.set_reply_room(request.reply_room);
  if (request.broadcasts) WriteBroadcasts(*request.broadcasts, *message.mutable_broadcasts());
  if (request.trace.IsSet()) message.set_trace_parent(ToTraceParent(request.trace));
  return message.SerializeAsString();
}

std::string EncodePeerRequest(const TransactionQuestion& question) {
  return EncodePeerRequest(
      ForwardRequest{.group = question.home,
                     .commands = {question.name},
                     .kind = static_cast<ForwardKind>(kTransactionQuestionKind)});
}

std::string EncodePeerRequest(const EventPoll& poll) {
  v1::PeerQuestion message;
  v1::EventPoll& out = *message.mutable_poll();
  out.set_group_id(poll.group.value());
  out.set_after_index(poll.after.value());
  out.set_first_session(poll.first_session);
  out.set_interest(static_cast<std::uint32_t>(poll.interest));
  out.set_next_interest(static_cast<std::uint32_t>(poll.next_interest));
  return BehindZeroByte(message);
}

std::string EncodePeerRequest(const NodeQuestion& question) {
  v1::PeerQuestion message;
  message.mutable_node()->set_wants_keys(question.wants_keys);
  message.mutable_node()->set_wants_shards(question.wants_shards);
  message.mutable_node()->set_wants_script(question.wants_script);
  message.mutable_node()->set_settings(question.settings);
  if (question.subscribers) {
    v1::SubscriberNotice& notice = *message.mutable_node()->mutable_subscribers();
    notice.set_node_id(question.subscribers->node.value());
    notice.set_first_session(question.subscribers->first_session);
    notice.set_sequence(question.subscribers->sequence);
    notice.set_has_subscribers(question.subscribers->has_subscribers);
    for (const BroadcastCount& count : question.subscribers->broadcasts) {
      WriteBroadcasts(count, *notice.add_broadcasts());
    }
  }
  WritePause(question.pause, *message.mutable_node());
  if (question.invalidation) {
    v1::Invalidation& out = *message.mutable_node()->mutable_invalidation();
    out.set_client_id(question.invalidation->client);
    for (const std::string& key : question.invalidation->keys) out.add_keys(key);
    out.set_is_of_all_keys(question.invalidation->is_of_all_keys);
  }
  message.mutable_node()->set_awaited_group_id(question.awaited_group.value());
  message.mutable_node()->set_awaited_index(question.awaited_index.value());
  return BehindZeroByte(message);
}

std::string EncodePeerRequest(const PinnedRead& read) {
  v1::PeerQuestion message;
  v1::PinnedRead& out = *message.mutable_pinned();
  out.set_id(read.id);
  out.set_group_id(read.group.value());
  out.set_index(read.index.value());
  for (const std::string& word : read.command) out.add_command(word);
  out.set_database(static_cast<std::uint32_t>(read.database));
  out.set_time_ms(read.time.value);
  return BehindZeroByte(message);
}

std::string EncodeForwardReply(const ForwardReply& reply) {
  v1::ForwardReply message;
  message.set_version(kEnvelopeVersion);
  message.set_status(static_cast<v1::ForwardStatus>(reply.status));
  message.set_leader_hint(reply.leader.value());
  for (const std::string& bytes : reply.replies) message.add_replies(bytes);
  message.set_message(reply.message);
  message.set_last_change(reply.last_change.value());
  message.set_has_used_share(reply.has_used_share);
  if (!reply.script_calls.empty()) message.set_script_calls(reply.script_calls);
  return message.SerializeAsString();
}

Result<PeerRequest> DecodePeerRequest(std::string_view bytes) {
  if (bytes.starts_with('\0')) return DecodeQuestion(bytes);
  v1::ForwardRequest message;
  const bool decoded = message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
  SESHAT_TRY(CheckVersion("forwarded request", decoded, message.version()));
  if (message.resp_version() != 2 && message.resp_version() != 3) {
    return MakeError(ErrorCode::kCorruption,
                     "forwarded request: RESP version " + std::to_string(message.resp_version()));
  }
  if (message.kind() > static_cast<std::uint32_t>(ForwardKind::kOrder)) {
    return MakeError(ErrorCode::kCorruption, "forwarded request: unknown kind");
  }
  if (message.commands().empty()) {
    return MakeError(ErrorCode::kCorruption, "forwarded request: no commands");
  }
  const GroupId group(message.group_id());
  if (message.kind() == kTransactionQuestionKind)
    return TransactionQuestion{group, message.commands(0)};
  return ForwardRequest{
      .group = group,
      .commands = {std::make_move_iterator(message.mutable_commands()->begin()),
                   std::make_move_iterator(message.mutable_commands()->end())},
      .version = message.resp_version() == 3 ? RespVersion::kResp3 : RespVersion::kResp2,
      .time_left = std::chrono::milliseconds(std::min(message.deadline_ms(), kTimeLeftMsMax)),
      .trace = ParseTraceParent(message.trace_parent()).value_or(TraceContext()),
      .kind = static_cast<ForwardKind>(message.kind()),
      .may_skip_log = message.may_skip_log(),
      .reply_room = message.reply_room(),
      .broadcasts = message.has_broadcasts() ? std::optional(ReadBroadcasts(message.broadcasts()))
                                             : std::nullopt};
}

Result<ForwardReply> DecodeForwardReply(std::string_view bytes) {
  v1::ForwardReply message;
  const bool decoded = message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()));
  SESHAT_TRY(CheckVersion("forwarded reply", decoded, message.version()));
  if (!v1::ForwardStatus_IsValid(message.status()) || message.status() == 0) {
    return MakeError(ErrorCode::kCorruption, "forwarded reply: unknown status");
  }
  return ForwardReply{.status = static_cast<ForwardReply::Status>(message.status()),
                      .leader = NodeId(message.leader_hint()),
                      .replies = {std::make_move_iterator(message.mutable_replies()->begin()),
                                  std::make_move_iterator(message.mutable_replies()->end())},
                      .message = message.message(),
                      .script_calls = message.script_calls(),
                      .last_change = LogIndex(message.last_change()),
                      .has_used_share = message.has_used_share()};
}

std::string EncodeNodeAnswer(const NodeAnswer& answer) {
  v1::NodeAnswer message;
  message.set_first_session(answer.first_session);
  message.set_is_adopting_settings(answer.is_adopting_settings);
  WritePause(answer.pause, message);
  message.set_has_client(answer.has_client);
  message.set_has_writes_in_flight(answer.has_writes_in_flight);
  if (answer.script) WriteScriptStatus(*answer.script, *message.mutable_script());
  for (const auto& [group, shard] : answer.led) {
    auto& out = *message.add_led();
    out.set_group_id(group.value());
    out.set_term(shard.term.value());
    for (const auto& [number, counts] : shard.databases) {
      auto& database = *out.add_databases();
      database.set_number(static_cast<std::uint32_t>(number));
      database.set_key_count(counts.all);
      database.set_volatile_count(counts.with_expiry);
      database.set_volatile_hash_count(counts.with_field_ttls);
    }
  }
  return message.SerializeAsString();
}

std::optional<NodeAnswer> DecodeNodeAnswer(const std::string& bytes) {
  v1::NodeAnswer message;
  if (!message.ParseFromString(bytes) || message.first_session() == 0) return std::nullopt;
  NodeAnswer answer{.first_session = message.first_session()};
  answer.is_adopting_settings = message.is_adopting_settings();
  answer.pause = ReadPause(message.pause());
  answer.has_client = message.has_client();
  answer.has_writes_in_flight = message.has_writes_in_flight();
  if (message.has_script()) answer.script = ReadScriptStatus(message.script());
  for (const auto& in : message.led()) {
    LedShard& shard = answer.led[GroupId(in.group_id())];
    shard.term = Term(in.term());
    for (const auto& database : in.databases()) {
      shard.databases[static_cast<int>(database.number())] = {
          database.key_count(), database.volatile_count(), database.volatile_hash_count()};
    }
  }
  return answer;
}

Reply DecodeForwardedReply(std::string_view resp) {
  // JSON.RESP nests as its document does. The paths, their matches and EXEC add one level each.
  RespDecoder decoder({.depth_max = kJsonDepthMax + 3});
  decoder.Feed(resp);
  Result<std::optional<Reply>> decoded = decoder.Next();
  if (!decoded || !*decoded) return OutcomeUnknown("another node's answer does not decode");
  return **std::move(decoded);
}

}  // namespace seshat
