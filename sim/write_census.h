// WriteCensus: no write is applied more often than clients sent it.
//
// Most writes carry a value of their own, so the second time is seen at once; in the history of
// what clients heard it may pass for another write, whose outcome is unknown.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "connection.h"
#include "seshat/v1/command.pb.h"
#include "seshat/v1/storage.pb.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class WriteCensus {
 public:
  // `fail` is told of each violation.
  explicit WriteCensus(std::function<void(std::string)> fail) : fail_(std::move(fail)) {}

  void OnSent(const CommandText& command) { ++sent_[command]; }
  // A log record, once for each that is applied by anybody.
  void OnCommitted(std::string_view record);

 private:
  void CountApplied(const v1::DataCommand& command, const v1::VersionedLogEntry& entry);

  const std::function<void(std::string)> fail_;
  std::map<CommandText, std::uint64_t> sent_;
  std::map<CommandText, std::uint64_t> applied_;
  std::set<std::pair<std::uint64_t, std::uint64_t>> numbers_;  // of sessions, that were applied
  std::set<std::pair<std::uint64_t, std::uint64_t>> maybe_rejected_;
};

}  // namespace seshat
