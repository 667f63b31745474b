// CensusWalk: goes through the keys of some slots in bounded reads, one shard at a time.
//
// Its position is a place in a slot, so it visits a key once even if the slot moves meanwhile. The
// pages are from different moments.
#pragma once

#include <expected>
#include <string>
#include <utility>

#include "seshat/routing/shard_calls.h"
#include "seshat/v1/top.pb.h"

namespace seshat {

// Threads: owned by the lane's executor.
class CensusWalk {
 public:
  CensusWalk(ShardCalls calls, int database, SlotSet slots)
      : calls_(std::move(calls)), database_(database), remaining_(std::move(slots)) {}

  bool IsDone() const { return remaining_.empty(); }
  // Sets `slots` and `from` of the request itself. After an error it may be called again.
  // Pre: !IsDone(). Lifetime: the walk outlives the call.
  Future<std::expected<v1::CensusPage, Reply>> Next(v1::CensusRequest request);

 private:
  const ShardCalls calls_;
  const int database_;
  SlotSet remaining_;
  std::string next_;  // of the last page; its slot remains
};

}  // namespace seshat
