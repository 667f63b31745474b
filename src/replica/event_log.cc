#include "seshat/replica/event_log.h"

#include <algorithm>
#include <utility>

#include "seshat/keyspace/command_budget.h"

namespace seshat {
namespace {

std::size_t MemoryOf(const ClientEvents& events) {
  std::size_t bytes = sizeof(events);
  for (const ReadingScript& script : events.reading_scripts) {
    bytes += sizeof(script);
    for (const std::string& key : script.keys) bytes += sizeof(std::string) + key.size();
  }
  for (const ServedClient& served : events.served) bytes += MemoryOf(served.reply);
  for (const PublishedMessage& message : events.messages) {
    bytes += sizeof(message) + message.channel.size() + message.text.size();
  }
  for (const KeyChange& change : events.changes) {
    bytes += sizeof(change) + change.key.size() + change.events.size() * sizeof(KeyEvent);
  }
  return bytes;
}

}  // namespace

void EventLog::Reset(LogIndex applied, Revision revision) {
  MutexLock lock(mutex_);
  kept_.clear();
  bytes_ = 0;
  applied_ = applied;
  lost_index_ = applied;
  lost_revision_ = revision;
}

void EventLog::Append(std::vector<EntryEvents> entries, LogIndex applied, bool lacks_keys) {
  MutexLock lock(mutex_);
  while (!entries.empty() && bytes_ > bytes_max_) DropFirst();
  for (EntryEvents& entry : entries) {
    const std::size_t bytes = MemoryOf(*entry.events);
    if (!entry.events->changes.empty() || !entry.events->messages.empty())
      last_change_ = entry.index;
    kept_.push_back({std::move(entry), bytes});
    bytes_ += bytes;
  }
  applied_ = applied;
  if (lacks_keys) lacks_keys_through_ = applied;
}

LogIndex EventLog::last_change() const {
  MutexLock lock(mutex_);
  return last_change_;
}

bool EventLog::empty() const {
  MutexLock lock(mutex_);
  return kept_.empty();
}

void EventLog::DropOld() {
  MutexLock lock(mutex_);
  while (!kept_.empty() && kept_.front().entry.index <= old_through_) DropFirst();
  old_through_ = applied_;
}

void EventLog::DropFirst() {
  lost_index_ = kept_.front().entry.index;
  lost_revision_ = kept_.front().entry.revision;
  bytes_ -= kept_.front().bytes;
  kept_.pop_front();
}

EventPage EventLog::Read(LogIndex after, std::size_t bytes_max) const {
  MutexLock lock(mutex_);
  EventPage page{.through = after,
                 .lacks_keys = after < std::max(lost_index_, lacks_keys_through_)};
  if (after < lost_index_) page.lost_through = lost_revision_;
  auto next = std::ranges::partition_point(
      kept_, [&](const Kept& kept) { return kept.entry.index <= after; });
  for (std::size_t bytes = 0; next != kept_.end() && bytes <= bytes_max; ++next) {
    page.entries.push_back(next->entry.events);
    page.through = next->entry.index;
    bytes += next->bytes;
  }
  page.has_more = next != kept_.end();
  if (!page.has_more) page.through = std::max(after, applied_);
  return page;
}

}  // namespace seshat
