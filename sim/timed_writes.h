// TimedWrites: clients whose writes show which moment a restored state is from.
//
// Write n sets bit n of one key, or of two keys in a transaction, which the coordinator runs. In
// some runs half of the transactions are instead an MSET of two new keys, which travels in a
// bundle. Each write goes to a random node.
#pragma once

#include <cstddef>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "node.h"

namespace seshat {

// Threads: owned by the simulation's thread.
class TimedWrites {
 public:
  // The cluster's limit. Some writes exceed it, and are refused only when they are applied.
  static constexpr std::size_t kKeyBytesMax = 256;

  TimedWrites(SimScheduler& scheduler, const Clock& true_clock)
      : scheduler_(scheduler), clock_(true_clock) {}

  void Start(std::vector<SimNode*> nodes, bool uses_mset);
  void Stop() { is_stopped_ = true; }

  // The state was current from `first` through `last`.
  struct Moments {
    UnixMillis first;
    UnixMillis last;
  };
  // What is wrong with a restored state. Without `moments`, it must fit any one moment.
  std::optional<std::string> Judge(const std::function<std::string(const std::string&)>& value_of,
                                   std::optional<Moments> moments) const;

 private:
  struct Write {
    std::vector<std::size_t> keys = {};
    bool is_mset = false;
    UnixMillis sent = {};
    std::optional<UnixMillis> acknowledged = {};
    std::size_t replies_awaited = 0;
    std::shared_ptr<SimConnection> connection = {};  // while it waits
  };

  static std::vector<CommandText> CommandsOf(const Write& write, std::size_t number);
  void SendSoon();
  void Send();
  void End(std::size_t number);

  SimScheduler& scheduler_;
  const Clock& clock_;
  std::vector<SimNode*> nodes_;
  bool uses_mset_ = false;
  bool is_stopped_ = false;
  std::vector<Write> writes_;
};

}  // namespace seshat
