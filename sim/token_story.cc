#include "token_story.h"

#include <utility>

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {
namespace {

constexpr std::array<std::int64_t, 2> kTokenLengths = {1, 24};

// Replies with the length of the token.
constexpr const char* kPassToken =
    "local from, to = KEYS[1], KEYS[2] "
    "if redis.call('EXISTS', to) == 1 then from, to = to, from end "
    "if redis.call('EXISTS', from) == 0 then "
    "for i = 1, ARGV[1] do redis.call('RPUSH', from, ('x'):rep(200)) end end "
    "redis.call('RENAME', from, to) return #redis.call('LRANGE', to, 0, -1)";

constexpr const char* kNoteIfGone =
    "if redis.call('EXISTS', KEYS[1]) == 1 then return 0 end "
    "redis.call('SET', KEYS[2], 1, 'PX', 1000) return 1";

// Its second key is only there to make it span shards.
constexpr const char* kKeepIfThere =
    "redis.call('SET', KEYS[2], 1, 'PX', 1000) return redis.call('PERSIST', KEYS[1])";

// In the slots of the workload's keys, which are often in different shards.
std::string TokenKey(std::size_t token, const char* tag) {
  return fmt::format("token{}{{{}}}", token, tag);
}

}  // namespace

std::vector<CommandText> TokenStory::Choose(Random& random, std::size_t /*client*/) {
  constexpr std::array kSteps = {
      Step::kPass,       Step::kPass,      Step::kFindToken, Step::kFindToken,  Step::kWriteBrief,
      Step::kWriteBrief, Step::kFindBrief, Step::kFindBrief, Step::kNoteIfGone, Step::kNoteIfGone,
      Step::kKeep,       Step::kGetInLog,  Step::kGetInLog};
  step_ = kSteps.at(random.Below(kSteps.size()));
  token_ = random.Chance(1, 6) ? 1 : 0;
  const std::string one = TokenKey(token_, "ma");
  const std::string other = TokenKey(token_, "v");
  if (step_ == Step::kPass) {
    return {{"EVAL", kPassToken, "2", one, other, fmt::to_string(kTokenLengths.at(token_))}};
  }
  was_written_ = tokens_.exists.at(token_);
  if (step_ == Step::kFindToken) return {{"EXISTS", one, other}};
  CommandText command = ChooseForBrief(random);
  if (step_ != Step::kKeep || random.Chance(1, 2)) return {std::move(command)};
  return {{"MULTI"}, {"SET", command[4], "1", "PX", "1000"}, {"PERSIST", command[3]}, {"EXEC"}};
}

CommandText TokenStory::ChooseForBrief(Random& random) {
  // All clients watch the same key until it is gone or kept.
  if (step_ == Step::kWriteBrief && tokens_.written.contains(tokens_.last_brief) &&
      !tokens_.settled.contains(tokens_.last_brief)) {
    step_ = Step::kNoteIfGone;
  }
  brief_ = step_ == Step::kWriteBrief ? ++tokens_.last_brief : tokens_.last_brief;
  const std::string brief = fmt::format("brief{}{{u}}", brief_);
  if (step_ == Step::kWriteBrief) {
    return {"SET", brief, "1", "PX", fmt::to_string(1 + random.Below(8U << random.Below(5)))};
  }
  was_written_ = tokens_.written.contains(brief_);
  was_gone_ = tokens_.gone.contains(brief_);
  const std::string note = fmt::format("gone{}{{ma}}", brief_);
  if (step_ == Step::kNoteIfGone && was_written_) return {"EVAL", kNoteIfGone, "2", brief, note};
  if (step_ == Step::kKeep && was_written_) return {"EVAL", kKeepIfThere, "2", brief, "kept{ma}"};
  if (step_ == Step::kGetInLog && was_written_) return {"GETEX", brief};
  step_ = Step::kFindBrief;
  return {"MGET", brief, note, "never{mb}"};
}

std::optional<std::string> TokenStory::Judge(const std::vector<CommandText>& sent,
                                             const std::vector<Reply>& replies) {
  const Reply& reply = replies.back();
  if (IsOfCluster(reply)) return std::nullopt;
  if (reply.IsError()) return sent.front().front() + " of a token answers " + ToString(reply);
  switch (step_) {
    case Step::kPass:
      tokens_.exists.at(token_) = true;
      if (reply.integer == kTokenLengths.at(token_)) break;
      return fmt::format("a renamed list has {} elements", reply.integer);
    case Step::kFindToken:
      if (reply.integer == 1 || (reply.integer == 0 && !was_written_)) break;
      return fmt::format("a read across shards finds {} of a key's two names", reply.integer);
    case Step::kWriteBrief:
      tokens_.written.insert(brief_);
      break;
    case Step::kNoteIfGone:
      if (reply.integer == 1) tokens_.settled.insert(brief_);
      if (reply.integer == 1) tokens_.gone.insert(brief_);
      break;
    case Step::kKeep:
      tokens_.settled.insert(brief_);
      if ((reply.items.empty() ? reply : reply.items.back()).integer == 1)
        tokens_.kept.insert(brief_);
      break;
    case Step::kGetInLog:
      if (reply.text.empty()) tokens_.gone.insert(brief_);
      break;
    case Step::kFindBrief: {
      const bool exists = !reply.items.at(0).text.empty();
      if (!exists && was_written_) tokens_.gone.insert(brief_);
      if (!exists || (!was_gone_ && reply.items.at(1).text.empty())) break;
      return "a read across shards finds a key that has expired";
    }
  }
  if (!tokens_.kept.contains(brief_) || !tokens_.gone.contains(brief_)) return std::nullopt;
  return "a write across shards removes the TTL of a key that has expired";
}

}  // namespace seshat
