#include "follow/cutover_receipt.h"

#include <fmt/format.h>

#include <chrono>
#include <thread>

#include "held_expiry.h"
#include "import_failure.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"

namespace seshat {
namespace {

std::string ReceiptFor(std::uint64_t follower) {
  return fmt::format("-- seshat import: a cutover has replaced follower {}\n", follower);
}

}  // namespace

void LeaveCutoverReceipt(ImportRun& run, std::uint64_t follower) {
  if (!run.target.client().Try(0, {"SCRIPT", "LOAD", ReceiptFor(follower)}).IsError()) return;
  std::this_thread::sleep_for(std::chrono::seconds(1));  // for the follower to see the new owner
}

std::string ExplainLostCheckpoint(ImportRun& run) {
  const std::string receipt = ReceiptFor(run.target.checkpoint().value().owner);
  if (run.target.Load()) return "Stopped following: a cutover or another import has taken over.";
  ServerClient& target = run.target.client();
  const Reply found = target.Try(0, {"SCRIPT", "EXISTS", ToHex(Sha1(receipt))});
  if (ItemOf(found, 0).integer == 1) return "Stopped following: a cutover has taken over.";
  if (found.IsError() && !IsExpiryHeld(target) && !target.KeyCounts().empty()) {
    return "Stopped following: the checkpoint is gone. Only the exit status of --cutover tells "
           "whether the copy is complete.";
  }
  FailImport(ErrorCode::kIo,
             "the key {} is gone from the target, and no cutover was seen; if the target was "
             "flushed, empty it and copy again",
             kCheckpointKey);
}

}  // namespace seshat
