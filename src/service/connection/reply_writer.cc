#include "connection/reply_writer.h"

#include <algorithm>
#include <cstdint>
#include <string_view>
#include <utility>

#include "seshat/keyspace/command_budget.h"

namespace seshat {
namespace {

// Replies are handed on once they are this long, so that the sink can stop a turn full of reads of
// large values.
constexpr std::size_t kSendBytes = 1 << 20;
// Held output is not charged to the client's memory, so more than this ends the hold.
constexpr std::size_t kHeldOutputBytesMax = 64 << 10;
constexpr std::size_t kFramingBytes = 8;
constexpr std::size_t kReservedBytesMax = 4 << 10;
// More invalidations than this are replaced by one that invalidates everything.
constexpr std::size_t kHeldMessageBytesMax = 1 << 20;

// Whether the reply may hold the only copy of data that its command has removed.
bool MayHoldRemovedData(const CommandSpec* spec, std::string_view encoded) {
  if (spec == nullptr) return false;
  if (Has(spec->flags, CommandFlag::kRunsScripts) || spec->node.runs_queue) return true;
  return spec->IsWrite() && !std::string_view("+-:").contains(encoded.substr(0, 1));
}

}  // namespace

void ReplyWriter::AddInFlight(std::size_t requests) {
  in_flight_ += requests;
  metrics_.AddInFlight(requests);
}

void ReplyWriter::RemoveInFlight(std::size_t requests) {
  in_flight_ -= requests;
  metrics_.RemoveInFlight(requests);
}

void ReplyWriter::Write(const CommandSpec* spec, const Reply& reply, MonotonicTime started_at) {
  const auto write_all = [&](std::vector<Reply>& replies) {
    if (replies.empty()) return;
    for (const Reply& each : std::exchange(replies, {})) EncodeReply(each, session_.version, out_);
  };
  audit_.OnReply(reply);
  write_all(session_.first_replies);
  if (reply.IsError()) metrics_.RecordError(reply.error_code());
  done_.push_back({.spec = spec, .is_error = reply.IsError(), .started_at = started_at});
  if (DropsReply(spec)) return session_.replies_after_exec.clear();
  // The replies of a pipeline are mostly alike.
  const std::size_t expected = in_flight_ * (kFramingBytes + reply.text.size());
  if (out_.empty()) out_.reserve(std::min(expected, kReservedBytesMax));
  const std::size_t begin = out_.size();
  EncodeReply(reply, session_.version, out_);
  has_replies_of_writes_ |= MayHoldRemovedData(spec, std::string_view(out_).substr(begin));
  write_all(session_.replies_after_exec);
  SendIfAbove(kSendBytes);
}

void ReplyWriter::Write(const Stage::Answer& answer, MonotonicTime started_at) {
  if (answer.encoded.empty()) return Write(answer.spec, answer.reply, started_at);
  audit_.OnReply(answer);
  done_.push_back({.spec = answer.spec, .started_at = started_at});
  if (DropsReply(answer.spec)) return;
  has_replies_of_writes_ |= MayHoldRemovedData(answer.spec, answer.encoded);
  out_ += answer.encoded;
  SendIfAbove(kSendBytes);
}

bool ReplyWriter::DropsReply(const CommandSpec* spec) {
  if (session_.replies_to_drop == 0) return false;
  if (session_.replies_to_drop != Session::kAllReplies) --session_.replies_to_drop;
  return spec == nullptr || session_.multi.is_open() || !spec->node.replies_as_message;
}

void ReplyWriter::SendIfAbove(std::size_t bytes) {
  if (out_.size() <= (session_.holds_output ? kHeldOutputBytesMax : bytes)) return;
  session_.holds_output = false;
  sink_.Send(std::exchange(out_, {}));
  if (std::exchange(has_replies_of_writes_, false)) sink_.NoteRepliesOfWrites();
}

void ReplyWriter::ReleaseOutput() {
  if (std::exchange(session_.holds_output, false)) SendIfAbove(0);
}

void ReplyWriter::Flush() {
  if (!done_.empty()) {
    const MonotonicTime now = session_.node->env.Now();
    // A pipeline mostly repeats one command, and each record is several atomic operations.
    for (auto first = done_.begin(); first != done_.end();) {
      const auto end =
          std::find_if(first, done_.end(), [&](const Done& done) { return done != *first; });
      metrics_.Record(first->spec, first->is_error, now - first->started_at,
                      static_cast<std::uint32_t>(end - first));
      first = end;
    }
    RemoveInFlight(done_.size());
    done_.clear();
  }
  SendIfAbove(0);
}

void ReplyWriter::Deliver(const Reply& message, bool awaits_reply) {
  std::string_view kind;
  if (!message.items.empty()) kind = message.items.front().text;
  const bool is_invalidation = kind == "invalidate";
  if (is_invalidation && awaits_reply) return Hold(message);
  std::string bytes;
  if (session_.version == RespVersion::kResp3 ||
      (!is_invalidation && kind != "tracking-redir-broken")) {
    EncodeReply(message, session_.version, bytes);
  } else if (is_invalidation && session_.IsSubscribed()) {
    EncodeReply(Reply::Push({Reply::Bulk("message"), Reply::Bulk("__redis__:invalidate"),
                             message.items.back()}),
                session_.version, bytes);
  }
  if (session_.holds_output) {
    out_ += bytes;
    return SendIfAbove(0);
  }
  if (!bytes.empty()) sink_.SendMessage(std::move(bytes));
}

void ReplyWriter::Hold(const Reply& invalidation) {
  if (held_bytes_ > kHeldMessageBytesMax) return;
  held_bytes_ += MemoryOf(invalidation);
  if (held_bytes_ <= kHeldMessageBytesMax) return held_messages_.push_back(invalidation);
  held_messages_ = {Reply::Push({Reply::Bulk("invalidate"), Reply::Null()})};
}

void ReplyWriter::SendHeldMessages() {
  if (held_messages_.empty()) return;
  held_bytes_ = 0;
  SendIfAbove(0);
  for (const Reply& message : std::exchange(held_messages_, {})) Deliver(message, false);
}

}  // namespace seshat
