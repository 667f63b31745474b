// StageMessages: the PUBLISH commands among the writes of a stage. Each takes its place in the log,
// and is broadcast when the stage has its replies. Source: docs/design.md#pipelines.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/keyspace/client_events.h"
#include "seshat/routing/future.h"
#include "seshat/routing/stage.h"

namespace seshat {

// PUBLISH or SPUBLISH.
inline bool IsPublish(const CommandSpec& spec) {
  return spec.node.channels == ChannelArguments::kFirst;
}
// Pre: IsPublish(spec).
PublishedMessage MessageOf(const CommandSpec& spec, Arguments arguments, const CommandNumber& id);

// Threads: owned by its stage.
class StageMessages {
 public:
  bool empty() const { return commands_.empty(); }

  // `command` is a PUBLISH, or a transaction with some, at `index` among the stage's answers.
  // Returns what goes to the shard in its place.
  std::string Add(const StageSetup& setup, std::size_t index, std::string command);
  // Broadcasts the messages, and puts the numbers of their receivers into `answers`. A command that
  // was turned away gets its original form back instead.
  // Lifetime: this object and `answers` outlive the result.
  Future<Reply> Publish(const StageSetup& setup, std::vector<Stage::Answer>& answers,
                        bool is_abandoned);

 private:
  struct Message {
    const CommandSpec* spec = nullptr;
    std::vector<std::string_view> arguments = {};  // in Publishing::original
    std::uint64_t number = 0;
    std::optional<std::size_t> place = {};  // in its transaction
  };
  struct Publishing {
    std::string original = {};
    std::vector<Message> messages = {};
  };

  std::map<std::size_t, Publishing> commands_;  // by index
};

}  // namespace seshat
