// Workload: the commands that simulated clients send, as the seed would have it.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "connection.h"
#include "key_model.h"
#include "seshat/base/random.h"

namespace seshat {

// A few keys, so that clients meet: four strings; a counter each as a string, in a hash and in a
// sorted set; and four of all these types that are read and written together. Every value is new,
// so that a reply says which write it saw.
// Threads: owned by the simulation's thread.
class Workload {
 public:
  // `spreads_keys`: those that are used together lie in different slots.
  explicit Workload(bool spreads_keys = false) : tag_(spreads_keys ? "m" : "{m}") {}

  KeyCommand Next(Random& random);

 private:
  KeyCommand OfString(Random& random, std::string key);
  KeyCommand OfCounter(Random& random);
  KeyCommand OfSeveral(Random& random);
  std::string NewValue() { return "v" + std::to_string(++last_value_); }

  const std::string tag_;
  std::uint64_t last_value_ = 0;
};

// The model (key_model.h) knows nothing but strings. Its key "h.f" is the field f of the hash h,
// and "z.m" the member m of the sorted set z: there HSET is a SET, and ZINCRBY an INCR.

// Whether one command can do it. Otherwise it takes a transaction with one for each key.
bool FitsOneCommand(const KeyCommand& command);
// As a client sends it. Pre: as_transaction || FitsOneCommand(command).
std::vector<CommandText> TextOf(const KeyCommand& command, bool as_transaction);
// What the reply to the last of these commands is to the model.
Reply ToModel(const KeyCommand& command, bool as_transaction, Reply reply);

}  // namespace seshat
