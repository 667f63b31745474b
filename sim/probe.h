// Probe: a key of one client's own. An old expiry must not hurt the value that came after it, and a
// value of any type, also one that fills many pages, must be what its commands made of it.
#pragma once

#include <cstdint>
#include <deque>
#include <string>

#include "story.h"

namespace seshat {

// One client's probes, one after the other, each on a key of its own.
// Threads: owned by the simulation's thread.
class Probe final : public Story {
 public:
  // `wanders`: between the steps the key is renamed or copied to other slots, some steps run in a
  // script that writes to another slot too, and the key is left to expire.
  explicit Probe(bool wanders = false) : wanders_(wanders) {}

  // The next command of the probe that is under way, or the first of a new one.
  std::vector<CommandText> NextCommands(Random& random, std::size_t client) override;
  bool IsUnderWay() const { return !steps_.empty(); }
  bool IsAwaitingReply() const override { return is_awaiting_reply_; }
  // That the cluster cannot answer ends the probe.
  std::optional<std::string> OnReply(const Reply& reply) override;
  void GiveUp() override;

 private:
  struct Step {
    CommandText command;  // its key comes second, or where it says KEY
    std::optional<Reply> expected = {};
  };

  void TellOfExpiry(Random& random);
  void TellOfFieldExpiry(Random& random);
  void TellOfHash(Random& random);
  void TellOfSortedSet(Random& random);
  void TellOfString(Random& random);
  void TellOfList(Random& random);
  void TellOfSet(Random& random);
  void TellOfStream(Random& random);
  void TellOfScript(Random& random);
  void Tell(Random& random);
  void NameKeys(Random& random, std::size_t client);

  bool wanders_;
  std::deque<Step> steps_;  // the first is the next, or under way
  bool is_awaiting_reply_ = false;
  std::uint64_t probes_ = 0;
};

}  // namespace seshat
