// ProposalBatch: several commands proposed together, and one call when all their outcomes are
// known.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/trace_context.h"
#include "seshat/base/unique_function.h"
#include "seshat/replica/command_waiter.h"
#include "seshat/replica/shard_group.h"

namespace seshat {

// Below kFeatureLevelKeptReplies, nothing else bounds the memory that the replies of a stage take.
// Counts the reply of an applied command, and replaces it with an error if it is too much.
// An error is shortened instead: it may say that a transaction was aborted.
void DropIfOverLimit(Reply& reply, std::size_t& pipeline_bytes, std::size_t bytes_max);

// Proposes `commands` in order. `done` is called once, with an outcome for each, on the thread that
// brings the last one, which may be this one before this function returns. `trace`: of all of them.
// Large replies that would bring the values of the batch over `reply_bytes_max` become errors.
// Pre: commands is not empty.
void ProposeBatch(ShardGroup& group, std::vector<std::string> commands, const TraceContext& trace,
                  UniqueFunction<void(std::vector<CommandOutcome>)> done,
                  std::size_t reply_bytes_max = SIZE_MAX);

}  // namespace seshat
