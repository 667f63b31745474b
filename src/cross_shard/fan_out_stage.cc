#include "seshat/cross_shard/fan_out_stage.h"

#include <utility>

#include "seshat/routing/read_stage.h"
#include "seshat/routing/write_stage.h"

namespace seshat {
namespace {

// As a WriteStage has them, because one part may get all.
constexpr std::size_t kFanOutCommandsMax = 512;
constexpr std::size_t kFanOutBytesMax = 4 << 20;

}  // namespace

bool FanOutStage::Takes(const CommandSpec& spec) {
  return spec.keys.first != 0 && spec.data.slots == nullptr &&
         WriteStage::MayShareCoordinator(spec);
}

bool FanOutStage::HasRoomFor(std::size_t command_bytes) const {
  return answers_.size() < kFanOutCommandsMax && bytes_ + command_bytes <= kFanOutBytesMax;
}

void FanOutStage::Add(const CommandSpec& spec, const ShardRoute& to, UnsentCommand command) {
  Part& part = parts_[to.id];
  part.indexes.push_back(AddOpen(spec));
  part.has_writes = part.has_writes || spec.IsWrite();
  bytes_ += command.encoded.size();
  commands_.resize(answers_.size());
  commands_.back() = std::move(command);
}

std::shared_ptr<Stage> FanOutStage::MakeStage(const ShardRoute& to, const Part& part) {
  StageSetup part_setup = setup();
  part_setup.owner = nullptr;
  if (!part.has_writes) {
    auto reads = std::make_shared<ReadStage>(std::move(part_setup), table_, to);
    for (const std::size_t index : part.indexes) reads->AddEncoded(commands_[index].encoded);
    return reads;
  }
  auto writes = std::make_shared<WriteStage>(std::move(part_setup), table_, to);
  for (const std::size_t index : part.indexes) {
    writes->Add(*answers_[index].spec, std::move(commands_[index]));
  }
  return writes;
}

void FanOutStage::Start() {
  open_parts_ = parts_.size();
  for (auto& [group, part] : parts_) {
    const std::shared_ptr<Stage> stage = MakeStage(*table_->FindGroup(group), part);
    part.stage = stage;
    stage->Launch([self = Share(this), done = &part](std::vector<Answer> answers) {
      self->OnPartDone(*done, std::move(answers));
    });
  }
}

void FanOutStage::OnPartDone(const Part& part, std::vector<Answer> answers) {
  for (std::size_t i = 0; i < answers.size(); ++i)
    answers_[part.indexes[i]] = std::move(answers[i]);
  if (--open_parts_ == 0) Finish();
}

void FanOutStage::OnAbandoned() {
  for (const auto& [group, part] : parts_) {
    if (const std::shared_ptr<Stage> stage = part.stage.lock()) stage->Abandon();
  }
}

}  // namespace seshat
