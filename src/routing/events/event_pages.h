// The reply to an EventPoll, as bytes (question.proto).
#pragma once

#include <optional>
#include <string>

#include "seshat/replica/event_log.h"
#include "seshat/routing/peer_messages.h"

namespace seshat {

struct PolledPage {
  EventPage page = {};
  NodeId leader = {};
};

// Whether `page` has anything that `poll` asks for. Only that is encoded.
bool HasNews(const EventPage& page, const EventPoll& poll);
std::string EncodePage(const EventPage& page, const EventPoll& poll, NodeId leader);
// Nothing: the bytes are malformed, or none.
std::optional<PolledPage> DecodePage(const std::string& bytes);

}  // namespace seshat
