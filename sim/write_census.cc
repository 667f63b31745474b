#include "write_census.h"

#include <algorithm>

#include <fmt/format.h>
#include <fmt/ranges.h>

#include "job_ledger.h"

namespace seshat {

void WriteCensus::OnCommitted(std::string_view record) {
  v1::VersionedLogEntry entry;
  v1::ProposalBatch batch;
  if (!entry.ParseFromArray(record.data(), static_cast<int>(record.size())) ||
      entry.entry_type() != v1::LOG_ENTRY_TYPE_NORMAL || !batch.ParseFromString(entry.data())) {
    return;
  }
  for (const std::string& bytes : batch.commands()) {
    v1::DataCommand command;
    if (!command.ParseFromString(bytes)) continue;
    // A node that lost the leader sends a command again: it counts once.
    if (command.session() != 0 && !numbers_.emplace(command.session(), command.number()).second) {
      continue;
    }
    // The log does not show whether a read was over its bound. If so, it and the commands behind it
    // were rejected, and come again under new numbers.
    if (command.is_bounded() ||
        (command.follows() &&
         maybe_rejected_.contains({command.session(), command.number() - 1}))) {
      maybe_rejected_.emplace(command.session(), command.number());
      continue;
    }
    CountApplied(command, entry);
    for (const std::string& part : command.transaction().commands()) {
      v1::DataCommand queued;
      if (queued.ParseFromString(part)) CountApplied(queued, entry);
    }
  }
}

void WriteCensus::CountApplied(const v1::DataCommand& command, const v1::VersionedLogEntry& entry) {
  if (!command.has_client()) return;
  const auto is_job_queue = [](const std::string& word) {
    return word.starts_with(kJobQueuePrefix);
  };
  if (std::ranges::any_of(command.client().arguments(), is_job_queue)) return;  // see JobLedger
  const CommandText text(command.client().arguments().begin(), command.client().arguments().end());
  if (text.front().starts_with("seshat.")) return;  // a node's own
  const std::uint64_t applied = ++applied_[text];
  if (applied <= sent_[text]) return;
  fail_(fmt::format("{} is applied {} times by entry {}/{}, but was sent {} times",
                    fmt::join(text, " "), applied, entry.term(), entry.index(), sent_[text]));
}

}  // namespace seshat
