// A FitnessReport on the wire: a RaftMessageBatch without messages, which earlier releases ignore.
#pragma once

#include <string>
#include <string_view>

#include "seshat/base/error.h"
#include "seshat/raft/fitness.h"

namespace seshat {

std::string EncodeFitnessReport(const FitnessReport& report);
// Looks only at the first bytes.
bool IsFitnessReport(std::string_view payload);
// Errors: as ParseRecord.
Result<FitnessReport> DecodeFitnessReport(std::string_view payload);

}  // namespace seshat
