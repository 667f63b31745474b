#include "cross_shard/scattered_reads.h"

#include <fmt/format.h>

#include <algorithm>
#include <iterator>
#include <map>
#include <utility>
#include <vector>

#include "clients/owned_arguments.h"
#include "cross_shard/shard_transaction.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/random.h"
#include "seshat/replica/outcome_replies.h"

namespace seshat {
namespace {

// As a read, which no lock turns away. Only absent keys need the log.
void WatchInShard(const ShardCalls& calls, GroupId group, int database, Arguments watch,
                  ShardCalls::Done done) {
  calls.Read(group, database, watch,
             [calls, group, database, again = OwnedArguments(watch),
              done = std::move(done)](Reply reply) mutable {
               if (!reply.IsNull()) return done(std::move(reply));
               calls.Write(group, database, again.view(), std::move(done));
             });
}

void WatchInEachShard(const ShardCalls& calls, const DataCommand& command, ShardCalls::Done done) {
  const Arguments keys = Arguments(command.arguments).subspan(1);
  std::map<GroupId, std::vector<std::size_t>> shards;  // which of the keys each one has
  for (std::size_t i = 0; i < keys.size(); ++i)
    shards[calls.table()->ShardOf(SlotOf(keys[i]))].push_back(i);
  const auto revisions = std::make_shared<std::vector<Reply>>(keys.size());
  const Joined all([revisions, done = std::move(done)](const Reply& reply) mutable {
    done(reply.IsError() ? reply : Reply::Array(*revisions));
  });
  for (const auto& [group, places] : shards) {
    std::vector<std::string_view> watch = {"watch"};
    for (std::size_t place : places) watch.push_back(keys[place]);
    WatchInShard(calls, group, command.database, watch,
                 [revisions, at = places, part = all.Part()](Reply reply) mutable {
                   for (std::size_t i = 0; i < std::min(at.size(), reply.items.size()); ++i) {
                     (*revisions)[at[i]] = reply.items[i];
                   }
                   part(std::move(reply));
                 });
  }
}

std::size_t TextBytesOf(const Reply& reply) {
  std::size_t bytes = reply.text.size();
  for (const Reply& item : reply.items) bytes += TextBytesOf(item);
  return bytes;
}

// The replies to kReadPart, added up.
// Threads: owned by the lane's executor.
class ReadParts : public std::enable_shared_from_this<ReadParts> {
 public:
  ReadParts(const ShardCalls& calls, const CommandSpec& spec, const DataCommand& command)
      : calls_(calls),
        name_(spec.full_name),
        database_(command.database),
        arguments_(command.arguments),
        random_(calls.context().NextSeed()) {}

  void Read(ShardCalls::Done done) {
    std::vector<std::string_view> call = {kReadPart};
    std::ranges::copy(arguments_.view(), std::back_inserter(call));
    const Joined all(
        [self = shared_from_this(), done = std::move(done)](const Reply& reply) mutable {
          done(reply.IsError() ? reply : self->Whole());
        });
    for (const auto& [group, scope] : calls_.table()->Split({.slots = SlotSet::All()})) {
      calls_.Read(group, database_, call,
                  [self = shared_from_this(), part = all.Part()](Reply reply) mutable {
                    part(self->Add(std::move(reply)));
                  });
    }
  }

 private:
  Reply Add(Reply part) {
    if (part.IsError()) return part;
    const std::optional<SlotSet> slots =
        part.items.size() == 3 ? SlotSet::Decode(part.items[0].text) : std::nullopt;
    if (!slots) return Unreadable("another node's answer does not decode");
    if (slots_.Overlaps(*slots)) return ReplyOf(TurnedAway::kElsewhere);
    slots_.Add(*slots);
    const auto keys = static_cast<std::uint64_t>(part.items[1].integer);
    keys_ += keys;
    Reply& reply = part.items[2];
    if (reply.type == Reply::Type::kBulkString && keys_ > 0 &&
        (picked_.IsNull() || random_.Below(keys_) < keys)) {
      picked_ = reply;
    }
    std::ranges::move(reply.items, std::back_inserter(listed_.items));
    if (name_ == "seshat.range") KeepFirstByName();
    const std::size_t bytes_max = calls_.context().options.reply_bytes_max;
    if (TextBytesOf(listed_) <= bytes_max) return Reply::Ok();
    listed_.items.clear();
    return Reply::Error(fmt::format(
        "ERR the reply would have more than {} bytes (limits.client_output_hard_bytes_max)",
        bytes_max));
  }

  void KeepFirstByName() {
    std::vector<Reply>& entries = listed_.items;
    std::erase_if(entries, [](const Reply& entry) { return entry.items.empty(); });
    std::ranges::sort(entries, {},
                      [](const Reply& entry) { return std::string_view(entry.items[0].text); });
    const Arguments arguments = arguments_.view();
    std::size_t limit = entries.size();
    for (std::size_t i = 2; i + 1 < arguments.size(); i += 2) {
      if (!EqualsIgnoringCase(arguments[i], "limit")) continue;
      limit = static_cast<std::size_t>(ParseInteger(arguments[i + 1]).value_or(0));
    }
    entries.resize(std::min(limit, entries.size()));
  }

  Reply Whole() {
    if (!slots_.IsAll()) return ReplyOf(TurnedAway::kElsewhere);
    if (name_ == "dbsize") return Reply::Integer(static_cast<std::int64_t>(keys_));
    return std::move(name_ == "randomkey" ? picked_ : listed_);
  }

  const ShardCalls calls_;
  const std::string_view name_;
  const int database_;
  const OwnedArguments arguments_;
  Random random_;
  SlotSet slots_;
  std::uint64_t keys_ = 0;
  Reply picked_;
  Reply listed_ = Reply::Array({});
};

}  // namespace

bool IsScattered(const CommandSpec& spec) {
  const std::string_view name = spec.full_name;
  return name == "dbsize" || name == "keys" || name == "randomkey" || name == "seshat.range" ||
         name == "watch";
}

void Scatter(const ShardCalls& calls, const CommandSpec& spec, const DataCommand& command,
             ShardCalls::Done done) {
  if (spec.full_name == "watch") return WatchInEachShard(calls, command, std::move(done));
  const auto parts = std::make_shared<ReadParts>(calls, spec, command);
  if (spec.full_name != "seshat.range") return parts->Read(std::move(done));
  HoldAllShards(calls, [parts, done = std::move(done)](
                           Reply held, std::shared_ptr<ShardTransaction> locks) mutable {
    if (held.IsError()) return done(std::move(held));
    parts->Read([locks, done = std::move(done)](Reply whole) mutable {
      locks->Commit({},
                    [whole = std::move(whole), done = std::move(done)](const Reply& end) mutable {
                      done(end.IsError() ? AsNotApplied(end) : std::move(whole));
                    });
    });
  });
}

}  // namespace seshat
