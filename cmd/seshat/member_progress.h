// How far a node has come that joins or leaves, as its cluster tells.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "seshat/rpc/operator_client.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// Whether `node` votes in the system group and shard 1, and the cluster knows it; or it stays their
// learner, because they have all the voters that they may have.
bool IsVoter(const v1::StatusReport& status, std::uint64_t node);

// Null when `node` is no member. Lifetime: that of `status`.
const v1::MemberReport* FindMember(const v1::StatusReport& status, std::uint64_t node);

// What is still to do for `node` to join or leave, in words, and how much of it is done.
struct MemberProgress {
  std::string text;
  std::optional<double> done;  // 0 to 1, where it can be told
};

// Asks the leaders, and `node` itself, for what the `status` of `asked` does not tell, where they
// can be reached.
MemberProgress ProgressOf(const OperatorClient& asked, const v1::StatusReport& status,
                          std::uint64_t node);
// The same for a shard whose replicas move.
MemberProgress ReplicaProgress(const OperatorClient& asked, const v1::StatusReport& status,
                               const v1::ShardReport& shard);

// Shows the progress of one change on standard error: a line with a bar on a terminal, else a line
// whenever the words change.
// Threads: owned by its caller.
class ProgressLine {
 public:
  ProgressLine();
  // Clears the line.
  ~ProgressLine();
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  void Show(const MemberProgress& progress);

 private:
  const bool is_terminal_;
  std::string last_text_;
};

// Shows what `progress_of` makes of the status of `asked`, until that is nothing: then it is done.
// Errors: `asked` has been silent for 30 s.
Result<OperatorAnswer> AwaitChange(
    const OperatorClient& asked,
    const std::function<std::optional<MemberProgress>(const v1::StatusReport&)>& progress_of);

}  // namespace seshat
