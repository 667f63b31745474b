#include "seshat/commands/key_events.h"

#include <string>
#include <string_view>

#include "value_types.h"

namespace seshat {

void NameEvents(const CommandSpec& spec, Arguments arguments, EventNames names,
                std::span<KeyChange> changes) {
  const TypeTraits& type = TraitsOf(spec.categories);
  if (names.name.empty()) names.name = spec.data.event.value_or(spec.full_name);
  for (KeyChange& change : changes) {
    if (!change.events.empty() || change.is_flush) continue;
    const auto add = [&](char kind, std::string_view name) {
      if (!name.empty()) change.events.push_back({kind, std::string(name)});
    };
    const bool is_source = !names.source.empty() && change.key == arguments[1];
    const std::string_view own = is_source ? names.source : names.name;
    if (change.fate == KeyFate::kGivenLifetime) {
      add('g', "expire");
    } else if (change.fate == KeyFate::kMadeLasting) {
      add('g', "persist");
    } else if (change.fate == KeyFate::kRemoved) {
      if (names.removal.empty() && type.ends_when_empty) add(type.event_class, own);
      add('g', names.removal.empty() ? "del" : names.removal);
    } else {
      if (change.fate == KeyFate::kCreated) add('n', "new");
      if (is_source && arguments[1] == arguments[2]) add(type.event_class, names.name);
      add(type.event_class, own);
      if (change.gets_lifetime && type.event_class == '$') add('g', "expire");
    }
  }
}

}  // namespace seshat
