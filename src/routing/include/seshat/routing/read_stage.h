// ReadStage: reads that could not be served on the spot: they need a read index, or the disk, or a
// due key's expiry or the end of a lock to be applied. A node without a replica of the shard
// forwards them to one.
//
// One permit serves them all. They are executed in order, so a connection never sees time go back.
// A reply that the memory account has no room for is dropped, and read again when there is room.
// The stage ends once its replies are large or its time slice is used, and turns the remaining
// reads away (kNoRoom). They are thus dropped if the client has left.
#pragma once

#include <cstddef>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

#include "seshat/apply/command_read_ahead.h"
#include "seshat/apply/executor.h"
#include "seshat/clients/owned_arguments.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/leader_client.h"
#include "seshat/routing/stage.h"

namespace seshat {

// As a DataCommand. Those of EXEC are its name and the encoded transaction.
std::string EncodeRead(int database, const CommandSpec& spec, Arguments arguments);

// What a reply takes in memory, about.
inline std::size_t ReplyMemoryBytes(const Reply& reply) {
  std::size_t bytes = sizeof(Reply) + reply.text.size();
  for (const Reply& item : reply.items) bytes += ReplyMemoryBytes(item);
  return bytes;
}

// For a read that has waited in vain for the client memory account.
Reply NoRoomForReply(const Environment& env, std::size_t bytes);

// Threads: as Stage, but for a walk on the read pool: until it returns the stage is the pool's.
class ReadStage final : public Stage, private LeaderClient {
 public:
  ReadStage(StageSetup its_setup, std::shared_ptr<const RoutingTable> table, const ShardRoute& to);

  // Before Launch. When to read as of is not known yet, so `options` needs no `read_time`.
  // `is_long`: it goes to the read pool at once, and the others of the stage with it.
  void Add(const CommandSpec& spec, Arguments arguments, const ReadOptions& options, bool is_long);
  // The same for a DataCommand. Pre: it only reads.
  void AddEncoded(std::string_view command);
  // All its replies are in memory at once: what is left goes next.
  bool IsFull() const { return open_.size() >= kCommandsMax; }
  // Before Launch: a permit that is there already.
  void UsePermit(const ReadPermit& permit) { permit_ = permit; }
  // Before Launch: it starts when the memory account has room for so many bytes.
  void ExpectReply(std::size_t bytes) { expected_bytes_ = bytes; }
  // Before Launch: the caller has charged the client for a first reply of so many bytes.
  void AssumeRoomFor(std::size_t bytes) {
    first_reply_bytes_ = bytes;
    has_reserved_ = true;
  }
  // Before Launch: another node has so much room for the replies; 0: it has named none.
  void LimitReplies(std::size_t room) { peer_room_ = room; }
  // Before Launch: the first read has just missed in memory.
  void ExpectDiskRead() { has_missed_ = true; }
  // In the place of Launch: gives its commands to a stage that can take more kinds.
  template <typename Other>
  void MoveInto(Other& other) {
    auto open = open_.begin();
    for (Answer& answer : answers_) {
      if (answer.settled) {
        other.AddSettled(answer.spec, std::move(answer.reply));
        continue;
      }
      other.Add(*answer.spec, open->arguments.view(), open->options, is_long_ || has_missed_);
      ++open;
    }
  }

 private:
  static constexpr std::size_t kCommandsMax = 128;

  struct Open {
    std::size_t index = 0;  // into answers_
    OwnedArguments arguments;
    ReadOptions options;
    std::vector<TransactionId> awaited_locks = {};
  };
  // Why a walk over the open reads ended.
  enum class Pause { kNone, kWouldBlock, kLoaded, kKeyDue, kNotYet, kNoMemory, kFailed };
  struct Walk {
    Pause pause = Pause::kNone;
    LogIndex applied_before = {};  // kKeyDue, kNotYet: as of before the read
    DueKey due = {};               // kKeyDue
  };

  void Start() override { BeginRequest(Share<LeaderClient>(this)); }
  void OnFinished() override { EndRequest(); }

  bool ServeHere() override;
  std::size_t WindowBytes() const override { return ForwardedRoom(); }
  ForwardRequest BeginForward() override;
  void OnForwarded(NodeId from, ForwardReply reply) override;
  void GiveUp(const Error& why) override { SettleAll(UnreadableBecause(why)); }
  MonotonicTime deadline() const override;
  void OnDeadline() override;
  std::string WhyNoLeader() const override;
  void OnReplicaChanged() override { permit_.reset(); }
  void OnShardRemoved() override;

  // For the replies of a forwarded request; 0: there is no limit.
  std::size_t ForwardedRoom() const;
  Result<ReadOutcome> ExecuteNext(const ReadableRows& rows, bool is_slice_used);
  // False: the reply must be dropped, and the stage retried.
  bool AdmitReply(std::size_t bytes);
  // False: there is no room yet for the reply that was dropped.
  bool ReserveExpected();
  // Although this node has a replica. Stale reads must work without a leader.
  bool MayBeForwarded() const;
  void AskPermit();
  std::string Encode(const Open& open) const;
  void OnPermit(Result<ReadPermit> permit);
  // Executes open reads from `next_` on, in order, until one cannot be served.
  Walk Execute(ReadTier tier);
  void OnSettled(const Open& open);
  void Continue();
  // Loads the rows of the open reads in parallel if that helps, or else goes to the read pool.
  void OnMiss();
  void AddRows(CommandRows& rows, std::size_t i) const;
  void ContinueOnPool();
  void OnWalked(Walk walk);
  void WaitForMore(Walk walk);

  std::vector<Open> open_;
  std::size_t next_ = 0;  // into open_
  ReplyBudget budget_;
  const std::unique_ptr<ClientMemory> peer_memory_;  // stands for the client of another node
  ClientMemory* const memory_;                       // null: the node's own reads
  MemoryCharge reply_charge_{memory_, MemoryUse::kReads};
  std::size_t reply_bytes_ = 0;
  std::size_t first_reply_bytes_ = 0;  // if that is known
  std::size_t peer_room_ = 0;
  std::size_t used_room_ = 0;
  std::size_t expected_bytes_ = 0;  // it waits for room for them
  bool has_reserved_ = false;       // for the next reply
  std::optional<ReadPermit> permit_;
  std::string permit_error_;  // of the last attempt, if it was made here
  MonotonicTime asked_at_;    // for the permit; 0: nobody had to be asked
  bool is_long_ = false;
  bool has_missed_ = false;
  bool has_read_ahead_ = false;
  bool on_pool_ = false;
  bool is_turned_away_ = false;  // one of them, and so all behind it
  bool awaits_change_ = false;
};

}  // namespace seshat
