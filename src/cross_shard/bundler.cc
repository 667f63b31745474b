#include "seshat/cross_shard/bundler.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "seshat/v1/shard.pb.h"

namespace seshat {
namespace {

// A bundle takes no further unit once it has so much.
constexpr std::size_t kBundleWeightTarget = 8192;
constexpr std::size_t kBundleBytesTarget = 4 << 20;
// Well below the age at which ShardUpkeep asks about an order.
constexpr Duration kCloseDelay = std::chrono::milliseconds(100);
constexpr Duration kRunDelayMax = std::chrono::milliseconds(100);

}  // namespace

void Bundler::Submit(std::shared_ptr<const Unit> unit, std::size_t room, bool awaits_run,
                     UniqueFunction<void(UnitOutcome)> done) {
  awaits_run = awaits_run || !unit->is_blind();
  Enqueue({std::move(unit), room, awaits_run, std::move(done)});
}

void Bundler::ExpectUnits(bool are_expected) {
  if (std::exchange(expects_units_, are_expected) == are_expected) return;
  if (!are_expected) return Wake();
  if (unrun_ != nullptr) RunSoon();
}

Future<CallStatus> Bundler::RunAnswered() {
  if (unrun_ != nullptr) co_return co_await Run(std::move(unrun_));
  if (const std::shared_ptr<Bundle> running = answered_.lock()) co_await running->Run();
  co_return CallStatus();
}

void Bundler::OnTurn(bool has_units) {
  if (!has_units && unrun_ != nullptr && !expects_units_) Run(std::move(unrun_));
}

Future<CallStatus> Bundler::ServeRound(std::vector<BundledUnit> units) {
  const auto spans_shards = [](const BundledUnit& each) { return each.unit->shares().size() > 1; };
  const auto spanning = static_cast<std::size_t>(std::ranges::count_if(units, spans_shards));
  has_traffic_ = spanning >= calls_.env().options.large_bundle_units;
  const MonotonicTime begun_at = calls_.Now();
  // A bundle that is stuck goes on beside the next ones.
  const CallTimeout timeout(calls_, begun_at + (2 * timeout_.value()));
  const CallStatus sent = co_await timeout.Watch(Send(std::move(units)));
  timeout_.Adapt(calls_.Now() - begun_at, sent.has_value(), calls_.env().options);
  co_return sent;
}

std::vector<BundledUnit> Bundler::TakeRequests() {
  const bool can_order = CanOrder();
  const auto is_down = [&](const Unit::Share& share) {
    return obstacles_->IsDown(share.shard, share.grows);
  };
  std::vector<BundledUnit> units;
  std::size_t weight = 0;
  std::size_t bytes = 0;
  for (; !queue_.empty() && weight < kBundleWeightTarget && bytes < kBundleBytesTarget;
       queue_.pop_front()) {
    BundledUnit& next = queue_.front();
    if (!can_order || std::ranges::any_of(next.unit->shares(), is_down)) {
      next.done({.is_refused = true});
      continue;
    }
    weight += next.unit->weight();
    for (const Unit::Share& share : next.unit->shares()) bytes += share.pieces.size();
    units.push_back(std::move(next));
  }
  return units;
}

Future<CallStatus> Bundler::Send(std::vector<BundledUnit> units) {
  const std::shared_ptr<Bundler> self = shared_from_this();
  const auto bundle = std::make_shared<Bundle>(calls_, std::move(units));
  ++open_bundles_;
  calls_.routing().transactions.Add(bundle->id());
  calls_.env().Count("bundles_total", "Bundles that this node has sent.");
  ++close_timers_;
  const std::shared_ptr<Bundle> previous = std::move(unrun_);
  const std::map<GroupId, CallFailure> failures =
      co_await bundle->Park(calls_.Now() + timeout_.value(), previous.get());
  for (const auto& [shard, failure] : failures) obstacles_->Add(shard, failure);
  if (previous != nullptr) Run(previous);

  const std::vector<TransactionId> closed = std::exchange(to_close_, {});
  const bool has_closed = co_await bundle->Order(closed);
  if (has_closed) {
    End(closed);
  } else {
    for (const TransactionId& id : closed) CloseLater(id);
  }
  if (bundle->may_run_later() && unrun_ == nullptr) {
    answered_ = unrun_ = bundle;
    if (expects_units_) RunSoon();
    Wake();  // if this bundle was so slow that the loop has gone on without it
  } else {
    std::ignore = co_await Run(bundle);
  }
  co_return failures.empty() ? CallStatus() : std::unexpected(failures.begin()->second);
}

Future<CallStatus> Bundler::Run(std::shared_ptr<Bundle> bundle) {
  const std::shared_ptr<Bundler> self = shared_from_this();
  const bool has_run = co_await bundle->Run();
  has_run ? CloseLater(bundle->id()) : End({bundle->id()});
  co_return CallStatus();
}

void Bundler::RunSoon() {
  calls_.lane().PushAt(calls_.Now() + kRunDelayMax, [weak = weak_from_this(), id = unrun_->id()] {
    const std::shared_ptr<Bundler> self = weak.lock();
    if (self && self->unrun_ && self->unrun_->id() == id) self->Run(std::move(self->unrun_));
  });
}

void Bundler::CloseLater(const TransactionId& bundle) {
  to_close_.push_back(bundle);
  auto close = [weak = weak_from_this(), timer = ++close_timers_] {
    const std::shared_ptr<Bundler> self = weak.lock();
    if (self == nullptr || timer != self->close_timers_ || self->to_close_.empty()) return;
    v1::ShardStep step;
    step.set_close(true);
    for (const TransactionId& id : self->to_close_) *step.add_closed() = ToProto(id);
    // If it fails, ShardUpkeep closes them.
    self->calls_.Step(kFirstDataGroup, step)
        .Then([self, ids = std::exchange(self->to_close_, {})](const auto&) { self->End(ids); });
  };
  calls_.lane().PushAt(calls_.Now() + kCloseDelay, std::move(close));
}

void Bundler::End(const std::vector<TransactionId>& bundles) {
  for (const TransactionId& id : bundles) calls_.routing().transactions.End(id);
  open_bundles_ -= bundles.size();
}

}  // namespace seshat
