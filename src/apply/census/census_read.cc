// kReadCensus: counts or measures one page of a shard's keys (proto/seshat/v1/top.proto).
#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>

#include "command_runs.h"
#include "seshat/apply/data_command_table.h"
#include "seshat/base/heavy_hitters.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/types/value_size.h"
#include "seshat/v1/top.pb.h"
#include "shard_writes.h"

namespace seshat {
namespace {

// The work of one page, as bytes read. A client waits for counts, but sizes are background work.
constexpr std::uint64_t kCountingWorkMax = 256 << 20;
constexpr std::uint64_t kMeasuringWorkMax = 1 << 20;
constexpr std::uint64_t kCensusWorkPerKey = 256;

std::string_view PrefixByRule(std::string_view key, const v1::PrefixRule& rule) {
  std::size_t end = 0;
  for (std::uint64_t depth = 0; depth < rule.depth() && !rule.delimiter().empty(); ++depth) {
    const std::size_t found = key.find(rule.delimiter(), end);
    if (found == std::string_view::npos) break;
    end = found + rule.delimiter().size();
  }
  return key.substr(0, end);
}

// Threads: owned by its user.
class CensusReader {
 public:
  CensusReader(Transaction& txn, const v1::CensusRequest& request) : txn_(txn), request_(request) {}

  const v1::CensusPage& Read(const SlotSet& slots) {
    const std::string from = RowPrefix(RowKind::kValue, txn_.place()) + request_.from();
    for (const SlotRange& range : slots) {
      const RowRange rows = RowsOfSlots(RowKind::kValue, txn_.place(), range);
      if (!page_.next().empty() || from >= rows.end) continue;
      txn_.rows().Scan(std::max(rows.first, from), rows.end,
                       std::bind_front(&CensusReader::Visit, this));
    }
    return page_;
  }

 private:
  bool Visit(std::string_view row_key, std::string_view row) {
    if (work_ >= (request_.has_rule() ? kMeasuringWorkMax : kCountingWorkMax)) {
      page_.set_next(std::string(row_key.substr(2)));
      return false;
    }
    work_ += kCensusWorkPerKey + row_key.size() + row.size();
    if (ReadHead(row).IsDue(txn_.expiry_time())) return true;
    ++(*page_.mutable_keys_by_slot())[SlotOfRow(row_key).value()];
    if (request_.has_rule()) Measure(row_key, row);
    return true;
  }

  void Measure(std::string_view row_key, std::string_view row) {
    const ValueSize size = MeasureValue(txn_.rows(), row_key, row, {.is_in_scan = true});
    work_ += size.bytes_read;
    const std::string_view name = UserKeyOf(row_key).substr(0, kReportedNameBytesMax);
    v1::PrefixSize& prefix = RowOf(PrefixByRule(name, request_.rule()));
    prefix.set_keys(prefix.keys() + 1);
    prefix.set_bytes(prefix.bytes() + size.bytes);
    if (size.bytes <= request_.larger_than()) return;
    v1::KeySize& key = *page_.add_keys();
    key.set_key(std::string(name));
    key.set_key_bytes(UserKeyOf(row_key).size());
    key.set_type(std::string(NameOf(ReadHead(row).type)));
    key.set_elements(size.elements);
    key.set_bytes(size.bytes);
  }

  v1::PrefixSize& RowOf(std::string_view prefix) {
    if (const auto found = prefixes_.find(prefix); found != prefixes_.end()) return *found->second;
    v1::PrefixSize& row = *page_.add_prefixes();
    row.set_prefix(std::string(prefix));
    prefixes_.emplace(row.prefix(), &row);
    return row;
  }

  Transaction& txn_;
  const v1::CensusRequest& request_;
  v1::CensusPage page_;
  std::map<std::string_view, v1::PrefixSize*> prefixes_;  // into page_
  std::uint64_t work_ = 0;
};

Reply ReadCensus(Transaction& txn, Arguments args) {
  const auto request = Parsed<v1::CensusRequest>(args[1]);
  const std::optional<SlotSet> slots = SlotSet::Decode(request.slots());
  RequireSound(slots.has_value());
  txn.LoadApplied();
  if (txn.rows().applied().shard.foreign.Overlaps(*slots)) return ReplyOf(TurnedAway::kElsewhere);
  txn.rows().SetBudget({});  // a page has its own bound
  return Reply::Bulk(CensusReader(txn, request).Read(*slots).SerializeAsString());
}

}  // namespace

std::span<const CommandSpec> CensusCommands() {
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kReadCensus,
       .arity = 2,
       .flags = CommandFlag::kBetweenNodes,
       .run = ReadCensus,
       .level = kFeatureLevelResilient},
  };
  return kCommands;
}

}  // namespace seshat
