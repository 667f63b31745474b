#include "seshat/routing/stage.h"

#include <algorithm>
#include <utility>

#include "seshat/base/check.h"
#include "seshat/base/integer_text.h"
#include "seshat/routing/request_traces.h"

namespace seshat {

MonotonicTime EndOfWaiting(MonotonicTime start, std::int64_t timeout_ms) {
  constexpr std::int64_t kCenturyMs = std::int64_t{100} * 365 * 24 * 3600 * 1000;
  return timeout_ms == 0 || timeout_ms >= kCenturyMs
             ? kNever
             : start + std::chrono::milliseconds(timeout_ms);
}

Reply Stage::Answer::Decoded() const {
  return encoded.empty() ? reply : DecodeForwardedReply(encoded);
}

std::optional<WaitingReply> Stage::Answer::Waiting() const {
  constexpr std::string_view kWaiting = "WAITING ";
  std::string_view text = encoded;
  if (text.empty() && reply.type == Reply::Type::kSimpleString) text = reply.text;
  if (text.starts_with('+')) text = text.substr(1, text.size() - 3);
  if (!text.starts_with(kWaiting)) return std::nullopt;
  text.remove_prefix(kWaiting.size());
  const std::size_t blank = std::min(text.find(' '), text.size() - 1);
  const std::optional<std::int64_t> number = ParseInteger(text.substr(0, blank));
  const std::optional<std::int64_t> timeout_ms = ParseInteger(text.substr(blank + 1));
  if (!number || !timeout_ms) return std::nullopt;
  return WaitingReply{static_cast<std::uint64_t>(*number), *timeout_ms};
}

void Stage::AddSettled(const CommandSpec* spec, Reply reply) {
  answers_.push_back({.spec = spec, .settled = true, .reply = std::move(reply)});
}

std::size_t Stage::AddOpen(const CommandSpec& spec) {
  answers_.push_back({.spec = &spec});
  return answers_.size() - 1;
}

void Stage::Launch() {
  launching_ = true;
  Start();
  launching_ = false;
}

void Stage::Launch(UniqueFunction<void(std::vector<Answer>)> done) {
  done_ = std::move(done);
  Launch();
}

void Stage::Abandon() {
  setup_.owner = nullptr;
  done_ = nullptr;
  OnAbandoned();
}

void Stage::Settle(std::size_t index, Reply reply) {
  SESHAT_CHECK(!answers_[index].settled);
  answers_[index].settled = true;
  answers_[index].Replace(std::move(reply));
}

void Stage::SettleEncoded(std::size_t index, std::string encoded) {
  if (encoded.starts_with('-')) return Settle(index, DecodeForwardedReply(encoded));
  SESHAT_CHECK(!answers_[index].settled);
  answers_[index].settled = true;
  answers_[index].encoded = std::move(encoded);
}

void Stage::SettleAll(const Reply& reply) {
  for (std::size_t i = 0; i < answers_.size(); ++i) {
    if (!answers_[i].settled) Settle(i, reply);
  }
  Finish();
}

void Stage::Finish() {
  SESHAT_CHECK(!finished_);
  finished_ = true;
  const std::shared_ptr<Stage> self = shared_from_this();  // the lane may have the last one
  OnFinished();
  if (launching_) {
    // The owner is still in the middle of launching: it is told on the next turn.
    lane().Push([self] { self->TellOwner(); });
    return;
  }
  TellOwner();
}

void Stage::TellOwner() {
  if (setup_.owner != nullptr) return setup_.owner->OnStageDone();
  if (done_) return std::exchange(done_, nullptr)(TakeAnswers());
  TraceStage(env(), *this, env().Now());
  OnUnclaimed();
}

}  // namespace seshat
