// Keyspace events: messages about what happens to keys. Each node tells its own subscribers
// (shard_feed.h). Source: Redis 7.0.15, notify.c.
#pragma once

#include <cstdint>
#include <expected>
#include <span>
#include <string>
#include <string_view>

#include "clients/subscriptions.h"
#include "seshat/keyspace/client_events.h"

namespace seshat {

// notify-keyspace-events as bits, or what is wrong with it in Redis's words.
std::expected<std::uint64_t, std::string_view> ParseEventKinds(std::string_view letters);
bool IsEventKind(char letter);
std::string EventKindsText(std::uint64_t kinds);

void PublishKeyEvents(std::span<const KeyChange> changes, std::uint64_t kinds,
                      Subscriptions& subscriptions);

}  // namespace seshat
