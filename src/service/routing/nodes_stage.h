// NodesStage: one command that every node answers for its own clients, such as PUBLISH. The client
// gets what the answers come to together. A node that does not answer has no part in it.
#pragma once

#include <cstddef>

#include "routing/stage.h"

namespace seshat {

// This node's part of the answer. Pre: spec has CommandFlag::kAsksNodes.
// Threads: thread-safe.
Reply AnswerForThisNode(ServiceContext& context, const CommandSpec& spec, Arguments arguments);

// Threads: as Stage.
class NodesStage final : public Stage {
 public:
  NodesStage(StageSetup setup, const CommandSpec& spec, Arguments arguments);
  // Within a transaction: does not wait for the others, and gives this node's part.
  static Reply Tell(const StageSetup& setup, const CommandSpec& spec, Arguments arguments);

  bool IsWrite() const override { return false; }
  MonotonicTime deadline() const override;
  void OnDeadline() override { Answer(); }
  void Retry() override {}

 private:
  void Start() override;
  void OnAnswer(const Result<std::string>& answer);
  void Answer();

  const CommandSpec& spec_;
  const std::string command_;
  const std::size_t index_;  // into answers_
  Reply together_;
  std::size_t missing_ = 0;  // answers
};

}  // namespace seshat
