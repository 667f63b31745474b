// FanOutStage: a pipeline whose client needs only the order of each key's commands. Its parts go to
// their shards at the same time, without a coordinator. Source: docs/consistency.md#pipelines.
#pragma once

#include <cstddef>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "seshat/routing/stage.h"

namespace seshat {

// Threads: as Stage.
class FanOutStage final : public Stage {
 public:
  FanOutStage(StageSetup its_setup, std::shared_ptr<const RoutingTable> table)
      : Stage(std::move(its_setup), kFirstDataGroup), table_(std::move(table)) {}

  // Scripts may use keys that they do not name, so they keep their place among all commands.
  static bool Takes(const CommandSpec& spec);
  bool HasRoomFor(std::size_t command_bytes) const;
  // Before Launch. `to` is in the table; `command` is a DataCommand.
  void Add(const CommandSpec& spec, const ShardRoute& to, UnsentCommand command);

 private:
  struct Part {
    std::vector<std::size_t> indexes;  // into answers_
    bool has_writes = false;
    std::weak_ptr<Stage> stage;
  };

  void Start() override;
  void OnAbandoned() override;
  std::shared_ptr<Stage> MakeStage(const ShardRoute& to, const Part& part);
  void OnPartDone(const Part& part, std::vector<Answer> answers);

  const std::shared_ptr<const RoutingTable> table_;
  std::map<GroupId, Part> parts_;
  std::vector<UnsentCommand> commands_;  // like answers_
  std::size_t bytes_ = 0;
  std::size_t open_parts_ = 0;
};

}  // namespace seshat
