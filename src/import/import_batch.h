// ImportBatch: the commands of one transaction on the target. BatchBuilder decides where one ends.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

#include "checkpoint.h"
#include "command_list.h"
#include "seshat/base/slot.h"

namespace seshat {

struct ImportBatch {
  CommandList commands = {};                            // they begin in database 0
  std::map<std::uint64_t, CommandWords> new_keys = {};  // must not exist; by database
  // Set if all commands add to one large key, which an earlier batch has begun.
  std::optional<Slot> only_slot = {};
  std::size_t primary = 0;                      // whose stream it comes from
  std::optional<StreamPosition> position = {};  // of that stream after the commands
  std::uint64_t key_count = 0;
  std::uint64_t expired_count = 0;  // keys that were left out
  bool holds_keys = false;
  bool holds_fields = false;
};

// Threads: owned by its user.
class BatchBuilder {
 public:
  using Deliver = std::function<void(ImportBatch)>;

  explicit BatchBuilder(Deliver deliver) : deliver_(std::move(deliver)) {}

  // The batch that the next command goes to.
  ImportBatch& batch() { return batch_; }

  // For the next commands.
  void Select(std::uint64_t database);
  std::uint64_t database() const { return database_; }

  void Add(std::initializer_list<std::string_view> words) { Commands().Add(words); }
  void Add(const CommandWords& words) { Commands().Add(words); }
  // Neighbors share an MSET, which costs the target less than a SET for each.
  void AddString(std::string key, std::string value);

  // Each of these ends the batch if it is full. Once the stream has had a position, only Reach ends
  // one of the usual size, so that a crash rarely finds the target between two positions.
  void Reach(const StreamPosition& position);
  void AllowCut();
  void AllowCutWithin(std::string_view key);

  // Ends the batch unless it is empty.
  void Flush();

 private:
  CommandList& Commands();
  void EndStrings();
  void EnterDatabase();
  bool IsFull(std::size_t factor) const;

  const Deliver deliver_;
  ImportBatch batch_;
  std::uint64_t database_ = 0;
  std::uint64_t batch_database_ = 0;
  CommandWords strings_;  // an MSET that is not in the batch yet
  std::size_t string_bytes_ = 0;
  bool has_had_position_ = false;
  bool began_within_key_ = false;  // and that key has not ended
};

}  // namespace seshat
