#include "seshat/cross_shard/key_scanner.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <vector>

#include "seshat/cross_shard/census_walk.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

constexpr int kScanRowsMax = 100;
constexpr Duration kScanAbandonedAfter = std::chrono::minutes(1);
// The pause after a page is a multiple of its time, so a busy node gets fewer reads.
constexpr int kScanPauseFactor = 4;
constexpr Duration kScanPauseMax = std::chrono::seconds(1);

}  // namespace

v1::KeyScan KeyScanner::Ask(const v1::KeyScanQuestion& question) {
  if (question.start()) {
    v1::PrefixRule rule = question.rule();
    if (rule.delimiter().empty()) rule.set_delimiter(":");
    if (rule.depth() == 0) rule.set_depth(1);
    Start(rule);
  }
  MutexLock lock(mutex_);
  asked_at_ = calls_.Now();
  v1::KeyScan scan = scan_;
  std::vector<const std::pair<const std::string, Prefixes::Counted>*> largest;
  for (const auto& prefix : prefixes_.items()) largest.push_back(&prefix);
  KeepHeaviest(largest, kScanRowsMax, [](const auto* prefix) { return prefix->second.weight; });
  for (const auto* prefix : largest) {
    v1::PrefixSize& row = *scan.add_prefixes();
    row.set_database(static_cast<unsigned char>(prefix->first.front()));
    row.set_prefix(prefix->first.substr(1));
    row.set_keys(prefix->second.details);
    row.set_bytes(prefix->second.weight);
  }
  scan.set_prefixes_overflowed(prefixes_.has_dropped());
  return scan;
}

void KeyScanner::Start(const v1::PrefixRule& rule) {
  std::int64_t id = calls_.env().ports.clock->WallNow().value;
  {
    MutexLock lock(mutex_);
    if (scan_.running() && rule.delimiter() == rule_.delimiter() && rule.depth() == rule_.depth())
      return;
    id = std::max(id, scan_.started_ms() + 1);
    scan_.Clear();
    scan_.set_started_ms(id);
    scan_.set_running(true);
    prefixes_ = Prefixes(kPrefixesMax);
    rule_ = rule;
    asked_at_ = calls_.Now();
  }
  calls_.lane().Push([self = shared_from_this(), id, rule] {
    self->Run(id, rule).Then(std::bind_front(&KeyScanner::Finish, self, id));
  });
}

Future<std::string> KeyScanner::Run(std::int64_t id, v1::PrefixRule rule) {
  if (calls_.table()->shards().empty()) co_return "the cluster has not been bootstrapped yet";
  v1::CensusRequest request;
  *request.mutable_rule() = std::move(rule);
  for (int database = 0; database < kDatabaseCount; ++database) {
    CensusWalk walk(calls_, database, SlotSet::All());
    while (!walk.IsDone()) {
      if (calls_.is_stopping()) co_return "the node is stopping";
      const MonotonicTime begun_at = calls_.Now();
      const auto reading = walk.Next(request);
      const auto page = co_await reading;
      if (!page) co_return page.error().text;
      if (!Add(id, database, *page, request)) co_return "nobody waited for the result";
      if (page->keys_by_slot().empty() && page->next().empty()) continue;
      const MonotonicTime now = calls_.Now();
      const MonotonicTime next = now + std::min(kScanPauseFactor * (now - begun_at), kScanPauseMax);
      co_await calls_.SleepUntil(next);
    }
  }
  co_return std::string();
}

bool KeyScanner::Add(std::int64_t id, int database, const v1::CensusPage& page,
                     v1::CensusRequest& request) {
  MutexLock lock(mutex_);
  if (scan_.started_ms() != id || calls_.Now() - asked_at_ > kScanAbandonedAfter) return false;
  for (const v1::PrefixSize& row : page.prefixes()) {
    prefixes_.Add(static_cast<char>(database) + row.prefix(), row.bytes()) += row.keys();
    scan_.set_keys(scan_.keys() + row.keys());
    scan_.set_bytes(scan_.bytes() + row.bytes());
  }
  auto& largest = *scan_.mutable_largest_keys();
  for (v1::KeySize key : page.keys()) {
    key.set_database(static_cast<std::uint64_t>(database));
    largest.Add(std::move(key));
  }
  KeepHeaviest(largest, kScanRowsMax, &v1::KeySize::bytes);
  if (largest.size() == kScanRowsMax) request.set_larger_than(largest.rbegin()->bytes());
  return true;
}

void KeyScanner::Finish(std::int64_t id, const std::string& problem) {
  MutexLock lock(mutex_);
  if (scan_.started_ms() != id) return;
  scan_.set_running(false);
  scan_.set_problem(problem);
}

}  // namespace seshat
