// PipelineStory: a story that sends some commands at once and judges their replies together.
#pragma once

#include <cstddef>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "story.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class PipelineStory : public Story {
 public:
  std::vector<CommandText> NextCommands(Random& random, std::size_t client) final {
    sent_ = Choose(random, client);
    replies_.clear();
    return sent_;
  }
  bool IsAwaitingReply() const final { return replies_.size() < sent_.size(); }
  std::optional<std::string> OnReply(const Reply& reply) final {
    replies_.push_back(reply);
    return IsAwaitingReply() ? std::nullopt : Judge(sent_, replies_);
  }
  void GiveUp() final { sent_.clear(); }

 private:
  // The replies may never come: it must reckon with unknown outcomes until Judge knows better.
  virtual std::vector<CommandText> Choose(Random& random, std::size_t client) = 0;
  // What is wrong with the replies, if anything is.
  virtual std::optional<std::string> Judge(const std::vector<CommandText>& sent,
                                           const std::vector<Reply>& replies) = 0;

  std::vector<CommandText> sent_;
  std::vector<Reply> replies_;
};

}  // namespace seshat
