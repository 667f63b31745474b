#include "seshat/ports/turn.h"

#include <algorithm>
#include <span>
#include <utility>

namespace seshat {
namespace {

thread_local Turn* current_turn = nullptr;

}  // namespace

Turn::Turn() : outer_(std::exchange(current_turn, this)) {}

Turn::~Turn() {
  End();
  current_turn = outer_;
}

void Turn::Defer(Step step, const void* queue, UniqueFunction<void()> action) {
  if (current_turn == nullptr) {
    const Turn turn;
    return action();
  }
  Actions& actions = current_turn->ActionsOf(step);
  const auto waiting = std::span(actions.list).subspan(actions.next);
  if (std::ranges::find(waiting, queue, &Action::queue) != waiting.end()) return;
  actions.list.push_back({queue, std::move(action)});
}

void Turn::FlushOutput() {
  if (current_turn == nullptr) return;
  while (current_turn->ActionsOf(Step::kOutput).RunNext()) continue;
}

bool Turn::HasActions() const {
  return std::ranges::any_of(steps_, [](const Actions& actions) { return !actions.list.empty(); });
}

void Turn::End() {
  while (std::ranges::any_of(steps_, [](Actions& actions) { return actions.RunNext(); })) continue;
}

bool Turn::Actions::RunNext() {
  if (list.empty()) return false;
  UniqueFunction<void()> run = std::move(list[next].run);
  if (++next == list.size()) {
    list.clear();
    next = 0;
  }
  run();
  return true;
}

}  // namespace seshat
