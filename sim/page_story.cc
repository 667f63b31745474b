#include "page_story.h"

#include "key_model.h"

namespace seshat {
namespace {

// A root holds up to 4 KiB without pages.
constexpr const char* kReplacePages =
    "if redis.call('EXISTS', KEYS[1]) == 0 then "
    "for i = 1, 16 do redis.call('RPUSH', KEYS[1], ('x'):rep(400)) end "
    "redis.call('RPUSH', KEYS[1], 'last') end "
    "redis.call('COPY', KEYS[1], KEYS[2]) redis.call('RENAME', KEYS[2], KEYS[1]) "
    "return redis.call('LINDEX', KEYS[1], 16)";

}  // namespace

std::vector<CommandText> PageStory::Choose(Random& random, std::size_t /*client*/) {
  if (random.Chance(1, 3)) return {{"LINDEX", "pages{v}", "16"}};
  return {{"EVAL", kReplacePages, "2", "pages{v}", "copy{v}"}};
}

std::optional<std::string> PageStory::Judge(const std::vector<CommandText>& sent,
                                            const std::vector<Reply>& replies) {
  const Reply& reply = replies.front();
  const bool is_absent = sent.front().front() == "LINDEX" && reply.IsNull();
  if (IsOfCluster(reply) || is_absent || reply.text == "last") return std::nullopt;
  return "a list of several pages ends in " + ToString(reply);
}

}  // namespace seshat
