#include "append_history.h"

#include <algorithm>
#include <cstddef>
#include <map>
#include <string_view>
#include <unordered_map>
#include <utility>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "precedence_graph.h"

namespace seshat {
namespace {

using Values = std::vector<std::uint64_t>;
using Anomaly = std::optional<std::string>;

constexpr std::size_t kValuesToldMax = 12;
// Each read of the whole list is held against these. More would find little more, at a price that
// grows with the square of the history.
constexpr std::size_t kUnreadMax = 16;

struct ListAppend {
  std::uint32_t transaction = 0;
  bool is_last = true;  // of its transaction's to this list
  bool is_read = false;
};

struct AppendedList {
  std::unordered_map<std::uint64_t, ListAppend> appends;  // by value
  std::span<const std::uint64_t> order;                   // of the appends: the longest read
  std::uint32_t reader = 0;                               // whose read that is
  Values unread;                                          // one of each transaction's, few
};

std::string Tell(std::span<const std::uint64_t> values) {
  if (values.size() <= kValuesToldMax) return fmt::format("[{}]", fmt::join(values, " "));
  return fmt::format("[{} others {}]", values.size() - kValuesToldMax,
                     fmt::join(values.last(kValuesToldMax), " "));
}

std::string Tell(const AppendTransaction& transaction) {
  const auto seconds = [](SimTime time) { return static_cast<double>(time.count()) / 1e9; };
  std::string text = fmt::format("{} [{:.6f}, ", transaction.where, seconds(transaction.called));
  switch (transaction.outcome) {
    case TransactionOutcome::kDone:
      text += fmt::format("{:.6f}]", seconds(transaction.returned));
      break;
    case TransactionOutcome::kNotApplied:
      text += "not applied]";
      break;
    case TransactionOutcome::kUnknown:
      text += "outcome unknown]";
      break;
  }
  for (const AppendOperation& operation : transaction.operations) {
    if (operation.is_append) {
      text += fmt::format(" append {} {};", operation.key, operation.values.front());
    } else if (transaction.outcome == TransactionOutcome::kDone) {
      text += fmt::format(" read {} {};", operation.key, Tell(operation.values));
    }
  }
  text.pop_back();
  return text;
}

std::string Tell(const PrecedenceEdge& edge, std::size_t one, std::size_t other) {
  const std::string before = fmt::format("{} comes before {}: ", one, other);
  switch (edge.why) {
    case Precedence::kMissedAppend:
      return before + fmt::format("it read {} without {}", edge.key, edge.value);
    case Precedence::kSeenAppend:
      return before +
             fmt::format("it appended {} to {}, which {} read", edge.value, edge.key, other);
    case Precedence::kAppend:
      return before + fmt::format("its append to {} is followed by {}", edge.key, edge.value);
    case Precedence::kPipeline:
      return before + "it was ahead in their pipeline";
    case Precedence::kRealTime:
    case Precedence::kImplied:
      break;
  }
  return before + fmt::format("it had returned before {} was called", other);
}

class HistoryCheck {
 public:
  explicit HistoryCheck(std::span<const AppendTransaction> history)
      : history_(history), graph_(2 * history.size()) {
    for (std::uint32_t i = 0; i < history.size(); ++i) {
      if (history[i].outcome == TransactionOutcome::kDone) {
        done_.emplace_back(history[i].returned, i);
      }
    }
    std::ranges::sort(done_);
  }

  Anomaly Run() {
    if (Anomaly anomaly = CollectAppends()) return anomaly;
    if (Anomaly anomaly = OrderAppends()) return anomaly;
    CollectUnread();
    for (const auto& [returned, reader] : done_) {
      if (Anomaly anomaly = CheckReads(reader)) return anomaly;
    }
    AddAppendOrder();
    AddRealTime();
    AddPipelineOrder();
    const PrecedenceGraph::Cycle cycle = graph_.FindCycle();
    return cycle.empty() ? CheckLengths() : Anomaly(TellCycle(cycle));
  }

 private:
  const AppendTransaction& At(std::uint32_t transaction) const { return history_[transaction]; }

  Anomaly CollectAppends() {
    for (std::uint32_t i = 0; i < history_.size(); ++i) {
      std::map<std::string_view, ListAppend*> last;
      for (const AppendOperation& operation : At(i).operations) {
        AppendedList& list = lists_[operation.key];
        if (!operation.is_append) continue;
        const std::uint64_t value = operation.values.front();
        const auto [place, is_new] = list.appends.try_emplace(value, ListAppend{i});
        if (!is_new) {
          return fmt::format("unusable history: {} is appended to {} by two:\n  {}\n  {}", value,
                             operation.key, Tell(At(place->second.transaction)), Tell(At(i)));
        }
        ListAppend*& previous = last[operation.key];
        if (previous != nullptr) previous->is_last = false;
        previous = &place->second;
      }
    }
    return std::nullopt;
  }

  // The longest read of a list has the order of all that were read.
  Anomaly OrderAppends() {
    for (const auto& [returned, i] : done_) {
      for (const AppendOperation& operation : At(i).operations) {
        AppendedList& list = lists_.at(operation.key);
        if (operation.is_append || operation.values.size() <= list.order.size()) {
          continue;
        }
        list.order = operation.values;
        list.reader = i;
      }
    }
    for (auto& [key, list] : lists_) {
      for (const std::uint64_t value : list.order) {
        const auto append = list.appends.find(value);
        const auto tell = [&](std::string_view what) {
          return fmt::format("{}: {} in {}:\n  {}", what, value, key, Tell(At(list.reader)));
        };
        if (append == list.appends.end()) return tell("a read of what nobody appended");
        if (append->second.is_read) return tell("one append is there twice");
        append->second.is_read = true;
        const AppendTransaction& writer = At(append->second.transaction);
        if (writer.outcome == TransactionOutcome::kNotApplied) {
          return tell("a read of what was not applied") + "\n  " + Tell(writer);
        }
      }
    }
    return std::nullopt;
  }

  Anomaly CheckReads(std::uint32_t reader) {
    std::map<std::string_view, Values> own;  // appended by this transaction so far
    for (const AppendOperation& operation : At(reader).operations) {
      Values& appended = own[operation.key];
      if (operation.is_append) {
        appended.push_back(operation.values.front());
        continue;
      }
      const AppendedList& list = lists_.at(operation.key);
      const std::span<const std::uint64_t> read = operation.values;
      if (!std::ranges::equal(read, list.order.first(read.size()))) {
        return fmt::format("two orders of the appends to {}:\n  {}\n  {}", operation.key,
                           Tell(At(list.reader)), Tell(At(reader)));
      }
      const bool has_own = read.size() >= appended.size() &&
                           std::ranges::equal(read.last(appended.size()), appended);
      const auto others = read.first(has_own ? read.size() - appended.size() : 0);
      if (!has_own || (!others.empty() && WriterOf(list, others.back()) == reader)) {
        return fmt::format("a transaction that does not see of {} what it appended before:\n  {}",
                           operation.key, Tell(At(reader)));
      }
      if (!others.empty() && !list.appends.at(others.back()).is_last) {
        return fmt::format("a read of half a transaction: {} in {}:\n  {}\n  {}", others.back(),
                           operation.key, Tell(At(reader)),
                           Tell(At(WriterOf(list, others.back()))));
      }
      AddRead(reader, operation.key, list, others.size());
    }
    return std::nullopt;
  }

  Anomaly CheckLengths() const {
    for (const auto& [returned, i] : done_) {
      for (const AppendOperation& operation : At(i).operations) {
        if (operation.length == 0) continue;
        const AppendedList& list = lists_.at(operation.key);
        const std::uint64_t value = operation.values.front();
        if (operation.length > list.order.size() ? !list.appends.at(value).is_read
                                                 : list.order[operation.length - 1] == value) {
          continue;
        }
        return fmt::format("an append is not where its reply said: {} at {} in {}:\n  {}\n  {}",
                           value, operation.length, operation.key, Tell(At(i)),
                           Tell(At(list.reader)));
      }
    }
    return std::nullopt;
  }

  static std::uint32_t WriterOf(const AppendedList& list, std::uint64_t value) {
    return list.appends.at(value).transaction;
  }

  // Appends that took effect, or the whole transaction would not have, and that no read shows.
  void CollectUnread() {
    std::vector<std::uint32_t> effective;  // first those that a later read has to show
    for (const auto& [returned, i] : done_) effective.push_back(i);
    for (std::uint32_t i = 0; i < history_.size(); ++i) {
      if (At(i).outcome != TransactionOutcome::kUnknown) continue;
      const bool is_seen = std::ranges::any_of(At(i).operations, [&](const auto& operation) {
        return operation.is_append &&
               lists_.at(operation.key).appends.at(operation.values.front()).is_read;
      });
      if (is_seen) effective.push_back(i);
    }
    for (const std::uint32_t i : effective) {
      for (const AppendOperation& operation : At(i).operations) {
        if (!operation.is_append) continue;
        AppendedList& list = lists_.at(operation.key);
        const std::uint64_t value = operation.values.front();
        if (list.appends.at(value).is_read || list.unread.size() == kUnreadMax) continue;
        if (list.unread.empty() || WriterOf(list, list.unread.back()) != i) {
          list.unread.push_back(value);
        }
      }
    }
  }

  // `reader` has seen the first `seen` appends to a list, and of others' no more.
  void AddRead(std::uint32_t reader, std::string_view key, const AppendedList& list,
               std::size_t seen) {
    if (seen > 0) {
      const std::uint64_t value = list.order[seen - 1];
      graph_.Add(WriterOf(list, value), {reader, Precedence::kSeenAppend, key, value});
    }
    const auto missed = seen < list.order.size() ? list.order.subspan(seen, 1) : list.unread;
    for (const std::uint64_t value : missed) {
      const std::uint32_t writer = WriterOf(list, value);
      if (writer != reader) graph_.Add(reader, {writer, Precedence::kMissedAppend, key, value});
    }
  }

  void AddAppendOrder() {
    for (const auto& [key, list] : lists_) {
      for (std::size_t i = 1; i < list.order.size(); ++i) {
        const std::uint32_t earlier = WriterOf(list, list.order[i - 1]);
        const std::uint32_t later = WriterOf(list, list.order[i]);
        if (earlier != later) {
          graph_.Add(earlier, {later, Precedence::kAppend, key, list.order[i]});
        }
      }
    }
  }

  // An edge from each transaction to each that was called after it had returned would be too many.
  // They go by way of moments: nodes behind those of the transactions, one for each return.
  void AddRealTime() {
    const auto moment = [&](std::size_t i) {
      return static_cast<std::uint32_t>(history_.size() + i);
    };
    for (std::size_t i = 0; i < done_.size(); ++i) {
      graph_.Add(done_[i].second, {.to = moment(i), .why = Precedence::kRealTime});
      if (i > 0) graph_.Add(moment(i - 1), {.to = moment(i)});
    }
    for (std::uint32_t i = 0; i < history_.size(); ++i) {
      const auto later = std::ranges::lower_bound(done_, std::pair(At(i).called, 0U));
      if (later == done_.begin()) continue;
      graph_.Add(moment(static_cast<std::size_t>(later - done_.begin()) - 1), {.to = i});
    }
  }

  // A write of unknown outcome may still be applied after the commands behind it.
  void AddPipelineOrder() {
    std::map<std::uint64_t, std::uint32_t> last_done;  // by pipeline
    for (std::uint32_t i = 0; i < history_.size(); ++i) {
      const std::uint64_t pipeline = At(i).pipeline;
      if (pipeline == 0) continue;
      if (const auto ahead = last_done.find(pipeline); ahead != last_done.end())
        graph_.Add(ahead->second, {.to = i, .why = Precedence::kPipeline});
      if (At(i).outcome == TransactionOutcome::kDone) last_done[pipeline] = i;
    }
  }

  std::string TellCycle(const PrecedenceGraph::Cycle& cycle) const {
    const auto count = [&](Precedence why) {
      return std::ranges::count(cycle, why, [](const auto& step) { return step.edge.why; });
    };
    const auto missed = count(Precedence::kMissedAppend);
    std::string_view name = "G2";
    if (missed == 1) name = "G-single";
    if (missed == 0) name = count(Precedence::kSeenAppend) > 0 ? "G1c" : "G0";
    std::string text = fmt::format("no order explains these transactions ({}{}):", name,
                                   count(Precedence::kRealTime) > 0 ? ", in real time" : "");
    for (std::size_t i = 0; i < cycle.size(); ++i) {
      text += fmt::format("\n  {}: {}", i + 1, Tell(At(cycle[i].from)));
    }
    for (std::size_t i = 0; i < cycle.size(); ++i) {
      text += "\n  " + Tell(cycle[i].edge, i + 1, (i + 1) % cycle.size() + 1);
    }
    return text;
  }

  const std::span<const AppendTransaction> history_;
  std::vector<std::pair<SimTime, std::uint32_t>> done_;  // when each returned, in that order
  std::map<std::string, AppendedList> lists_;
  PrecedenceGraph graph_;
};

}  // namespace

bool AppendTransaction::IsRead() const {
  return std::ranges::all_of(operations, [](const auto& each) { return !each.is_append; });
}

std::optional<std::string> FindAnomaly(std::span<const AppendTransaction> history) {
  return HistoryCheck(history).Run();
}

}  // namespace seshat
