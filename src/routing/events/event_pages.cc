#include "events/event_pages.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/clients/subscriptions.h"
#include "seshat/v1/question.pb.h"

namespace seshat {
namespace {

bool IsForAsker(const ServedClient& served, const EventPoll& poll) {
  return served.session - poll.first_session < kSessionsOfANode;
}

bool HasWantedEvents(const ClientEvents& events, const EventPoll& poll) {
  if (poll.interest >= Interest::kMessages && !events.messages.empty()) return true;
  const bool has_keys = !events.changes.empty() || !events.reading_scripts.empty();
  if (poll.interest == Interest::kKeys && has_keys) return true;
  return std::ranges::any_of(events.served,
                             [&](const ServedClient& served) { return IsForAsker(served, poll); });
}

// Not as RESP: only the client's node knows in which version it wants the reply.
void WriteServedReply(const Reply& reply, v1::EventPage::Reply& out) {
  out.set_type(static_cast<std::uint32_t>(reply.type));
  out.set_integer(reply.integer);
  out.set_number(reply.number);
  out.set_text(reply.text);
  for (const Reply& item : reply.items) WriteServedReply(item, *out.add_items());
}

bool ReadServedReply(const v1::EventPage::Reply& in, Reply& reply) {
  using Type = Reply::Type;
  if (in.type() > static_cast<std::uint32_t>(Type::kPairsOrMap)) return false;
  reply.type = static_cast<Type>(in.type());
  const bool has_pairs =
      reply.type == Type::kMap || reply.type == Type::kPairs || reply.type == Type::kPairsOrMap;
  if (has_pairs && in.items_size() % 2 != 0) return false;
  reply.integer = in.integer();
  reply.number = in.number();
  reply.text = in.text();
  if (reply.IsError()) reply = Reply::Error(in.text());
  return std::all_of(in.items().begin(), in.items().end(), [&](const auto& item) {
    return ReadServedReply(item, reply.items.emplace_back());
  });
}

void WriteEvents(const ClientEvents& events, const EventPoll& poll, v1::EventPage::Entry& entry) {
  for (const ServedClient& served : events.served) {
    if (!IsForAsker(served, poll)) continue;
    auto& out = *entry.add_served();
    out.set_session(served.session);
    out.set_number(served.number);
    WriteServedReply(served.reply, *out.mutable_reply());
  }
  if (poll.interest < Interest::kMessages) return;
  for (const PublishedMessage& message : events.messages) {
    auto& out = *entry.add_messages();
    out.set_is_for_shard(message.is_for_shard);
    out.set_channel(message.channel);
    out.set_text(message.text);
    out.set_session(message.session);
    out.set_number(message.number);
    out.set_changes_before(message.changes_before);
  }
  if (poll.interest < Interest::kKeys) return;
  for (const KeyChange& change : events.changes) {
    auto& out = *entry.add_changes();
    out.set_database(static_cast<std::uint32_t>(change.database));
    out.set_key(change.key);
    out.set_is_flush(change.is_flush);
    out.set_is_repeated(change.is_repeated);
    out.set_session(change.session);
    out.set_number(change.number);
    for (const KeyEvent& event : change.events) {
      out.add_events(std::string(1, event.kind).append(event.name));
    }
  }
  for (const ReadingScript& script : events.reading_scripts) {
    auto& out = *entry.add_reading_scripts();
    out.set_session(script.number.session);
    out.set_number(script.number.number);
    for (const std::string& key : script.keys) out.add_read_keys(key);
  }
}

bool ReadEvents(const v1::EventPage::Entry& entry, ClientEvents& events) {
  for (const auto& in : entry.served()) {
    events.served.push_back({.session = in.session(), .number = in.number()});
    if (!ReadServedReply(in.reply(), events.served.back().reply)) return false;
  }
  for (const auto& in : entry.messages()) {
    events.messages.push_back({.is_for_shard = in.is_for_shard(),
                               .channel = in.channel(),
                               .text = in.text(),
                               .session = in.session(),
                               .number = in.number(),
                               .changes_before = in.changes_before()});
  }
  for (const auto& in : entry.changes()) {
    events.changes.push_back({.database = static_cast<int>(in.database()),
                              .key = in.key(),
                              .is_flush = in.is_flush(),
                              .is_repeated = in.is_repeated(),
                              .session = in.session(),
                              .number = in.number()});
    for (std::string_view event : in.events()) {
      if (event.empty() || !IsEventKind(event.front())) return false;
      events.changes.back().events.push_back({event.front(), std::string(event.substr(1))});
    }
  }
  return true;
}

}  // namespace

bool HasNews(const EventPage& page, const EventPoll& poll) {
  if (page.has_more || page.lost_through) return true;
  if (page.lacks_keys && poll.interest == Interest::kKeys) return true;
  return std::ranges::any_of(page.entries,
                             [&](const auto& events) { return HasWantedEvents(*events, poll); });
}

std::string EncodePage(const EventPage& page, const EventPoll& poll, NodeId leader) {
  v1::EventPage message;
  message.set_through_index(page.through.value());
  if (page.lost_through) message.set_lost_through_revision(page.lost_through->value());
  message.set_lacks_keys(page.lacks_keys);
  message.set_has_more(page.has_more);
  message.set_leader(leader.value());
  for (const auto& events : page.entries) {
    if (HasWantedEvents(*events, poll)) WriteEvents(*events, poll, *message.add_entries());
  }
  return message.SerializeAsString();
}

std::optional<PolledPage> DecodePage(const std::string& bytes) {
  v1::EventPage message;
  if (!message.ParseFromString(bytes) || !message.has_through_index()) return std::nullopt;
  EventPage page{.through = LogIndex(message.through_index()),
                 .lacks_keys = message.lacks_keys(),
                 .has_more = message.has_more()};
  if (message.has_lost_through_revision()) {
    page.lost_through = Revision(message.lost_through_revision());
  }
  for (const auto& entry : message.entries()) {
    const auto events = std::make_shared<ClientEvents>();
    if (!ReadEvents(entry, *events)) return std::nullopt;
    page.entries.push_back(events);
  }
  return PolledPage{std::move(page), NodeId(message.leader())};
}

}  // namespace seshat
