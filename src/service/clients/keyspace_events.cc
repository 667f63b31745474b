#include "clients/keyspace_events.h"

#include <fmt/format.h>

#include <cstddef>

namespace seshat {
namespace {

// A letter's place is its bit. In Redis's order, which CONFIG GET shows.
constexpr std::string_view kLetters = "g$lshzxetdnKEm";
constexpr std::string_view kAll = "g$lshzxetd";

constexpr std::uint64_t BitsOf(std::string_view letters) {
  std::uint64_t bits = 0;
  for (char letter : letters) bits |= std::uint64_t{1} << kLetters.find(letter);
  return bits;
}

}  // namespace

std::expected<std::uint64_t, std::string_view> ParseEventKinds(std::string_view letters) {
  std::uint64_t kinds = 0;
  for (char letter : letters) {
    if (letter == 'A') {
      kinds |= BitsOf(kAll);
    } else if (kLetters.contains(letter)) {
      kinds |= BitsOf({&letter, 1});
    } else {
      return std::unexpected("Invalid event class character. Use 'Ag$lshzxeKEtmdn'.");
    }
  }
  return kinds;
}

bool IsEventKind(char letter) {
  return kLetters.contains(letter);
}

std::string EventKindsText(std::uint64_t kinds) {
  const bool has_all = (kinds & BitsOf(kAll)) == BitsOf(kAll);
  std::string text = has_all ? "A" : "";
  for (char letter : kLetters) {
    const bool is_said = has_all && (kAll.contains(letter) || letter == 'n');
    if (!is_said && (kinds & BitsOf({&letter, 1})) != 0) text += letter;
  }
  return text;
}

void PublishKeyEvents(std::span<const KeyChange> changes, std::uint64_t kinds,
                      Subscriptions& subscriptions) {
  const bool by_key = (kinds & BitsOf("K")) != 0;
  const bool by_event = (kinds & BitsOf("E")) != 0;
  if (!by_key && !by_event) return;
  for (const KeyChange& change : changes) {
    for (const KeyEvent& event : change.events) {
      if ((kinds & BitsOf({&event.kind, 1})) == 0) continue;
      if (by_key) {
        subscriptions.Publish(fmt::format("__keyspace@{}__:{}", change.database, change.key),
                              event.name);
      }
      if (by_event) {
        subscriptions.Publish(fmt::format("__keyevent@{}__:{}", change.database, event.name),
                              change.key);
      }
    }
  }
}

}  // namespace seshat
