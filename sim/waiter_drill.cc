#include "waiter_drill.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include <fmt/format.h>

#include "key_model.h"

namespace seshat {
namespace {

using std::chrono::milliseconds;

constexpr Duration kAfterClosing = milliseconds(50);
constexpr Duration kAfterSilence = milliseconds(300);
constexpr Duration kDrillPatience = std::chrono::seconds(5);

}  // namespace

WaiterDrill::WaiterDrill(SimScheduler& scheduler, SimNetwork& network, std::vector<SimNode*> nodes,
                         SimNode& absent, SimNode& present)
    : scheduler_(scheduler),
      network_(network),
      nodes_(std::move(nodes)),
      absent_(absent),
      present_(present) {}

WaiterDrill::~WaiterDrill() {
  if (producer_.connection) producer_.connection->HangUp();
  for (const Caller& waiter : waiters_) waiter.connection->HangUp();
}

void WaiterDrill::Connect(Caller& caller, SimNode& node) {
  caller.node = &node;
  caller.connection =
      node.Connect({[&caller](Reply reply) { caller.reply = std::move(reply); }, [] {}});
  // The first command of a connection may need other shards.
  Ask(caller, {"LLEN", kDrillQueue});
}

Reply WaiterDrill::Ask(Caller& caller, CommandText command) {
  caller.connection->Send(std::vector<CommandText>{std::move(command)});
  scheduler_.RunUntil([&] { return caller.reply.has_value(); }, scheduler_.now() + kDrillPatience);
  return std::exchange(caller.reply, std::nullopt).value_or(Reply::Error("no reply"));
}

// The line begins with a client of the absent node, and has at least one of the other.
void WaiterDrill::LineUp() {
  Random& random = scheduler_.random();
  const std::size_t count = 3 + random.Below(4);
  for (std::size_t i = 0; i < count; ++i) {
    Caller& waiter = waiters_.emplace_back();
    Connect(waiter, i == 0 || (i > 1 && random.Chance(1, 2)) ? absent_ : present_);
    waiter.connection->Send(std::vector<CommandText>{{"BLPOP", kDrillQueue, "0"}});
    line_.push_back(&waiter);
    Wait(milliseconds(50));
  }
  Wait(scheduler_.Between(Duration(0), milliseconds(300)));
}

void WaiterDrill::Leave(Absence absence) {
  switch (absence) {
    case Absence::kKilled:
      absent_.Crash(false);
      return Wait(kAfterClosing);
    case Absence::kRestarted:
      absent_.Crash(false);
      Wait(scheduler_.Between(kAfterClosing, kAfterSilence));
      absent_.Start();
      return Wait(scheduler_.Between(Duration(0), kAfterClosing));
    case Absence::kPowerless:
      absent_.Crash(true);
      break;
    case Absence::kPaused:
      absent_.SetPaused(true);
      break;
    case Absence::kCutOff:
      scheduler_.Note("is cut off", absent_.id());
      for (const SimNode* other : nodes_) {
        network_.Cut(absent_.id(), other->id());
        network_.Cut(other->id(), absent_.id());
      }
      break;
  }
  Wait(kAfterSilence);
}

std::optional<std::string> WaiterDrill::Push(bool skips_absent) {
  const JobNumber job = ledger_.Add(kDrillQueue, std::size_t{100} << scheduler_.random().Below(8));
  const Reply pushed = Ask(producer_, {"RPUSH", kDrillQueue, ledger_.TextOf(job)});
  if (pushed.IsError()) return "a push for blocked clients answers " + pushed.text;
  ledger_.OnAcknowledged(job);
  const auto next = std::ranges::find_if(
      line_, [&](const Caller* waiter) { return !skips_absent || waiter->node != &absent_; });
  if (next == line_.end()) return std::nullopt;
  const auto is_answered = [](const Caller* waiter) { return waiter->reply.has_value(); };
  scheduler_.RunUntil([&] { return std::ranges::any_of(line_, is_answered); },
                      scheduler_.now() + kDrillPatience);
  const std::optional<Reply> reply = (*next)->reply;
  line_.erase(next);
  if (reply && reply->items.size() == 2) return ledger_.OnFound(reply->items.back().text);
  if (reply) return "a blocked client gets " + ToString(*reply);
  return skips_absent ? "a job does not reach the first blocked client of a node that is present"
                      : "a blocked client that was skipped has lost its place";
}

std::optional<std::string> WaiterDrill::CheckReturn() {
  absent_.SetPaused(false);
  network_.Heal();
  Wait(kAfterSilence);  // for its next beacon
  while (!line_.empty()) {
    if (auto wrong = Push(/*skips_absent=*/false)) return wrong;
  }
  return std::nullopt;
}

std::optional<std::string> WaiterDrill::CheckQueue() {
  // One at a time, since the jobs together may exceed the node's limit on a reply.
  while (true) {
    const Reply job = Ask(producer_, {"LPOP", kDrillQueue});
    if (job.IsError()) return "the queue of blocked clients answers " + job.text;
    if (job.IsNull()) return ledger_.FindLoss();
    if (auto wrong = ledger_.OnFound(job.text)) return wrong;
  }
}

std::optional<std::string> WaiterDrill::Run(Absence absence) {
  scheduler_.Note("a drill of blocked clients begins", absent_.id(),
                  static_cast<std::uint64_t>(absence));
  Connect(producer_, present_);
  LineUp();
  Leave(absence);
  // A node that comes back needs clients left in line behind its own. Otherwise jobs are left over.
  const bool returns = absence == Absence::kPaused || absence == Absence::kCutOff;
  for (std::size_t jobs = returns ? 1 : line_.size(); jobs > 0; --jobs) {
    if (auto wrong = Push(/*skips_absent=*/true)) return wrong;
  }
  if (auto wrong = returns ? CheckReturn() : std::nullopt) return wrong;
  return CheckQueue();
}

}  // namespace seshat
