// What the commands that work on any type need to know about each type.
#pragma once

#include <string>
#include <string_view>

#include "seshat/commands/command_spec.h"
#include "seshat/keyspace/transaction.h"
#include "seshat/types/redis_dump.h"

namespace seshat {

struct TypeTraits {
  AclCategory categories = AclCategory::kNone;  // of the commands on this type
  char event_class = 'g';                       // a letter of notify-keyspace-events
  bool ends_when_empty = false;                 // the key is removed with its last element
  // OBJECT ENCODING. Pre: the key has this type.
  std::string_view (*encoding)(Transaction&, std::string_view key) = nullptr;
  // Pre: the key does not exist.
  void (*restore)(Transaction&, std::string_view key, const DumpedValue&) = nullptr;
};

const TypeTraits& TraitsOf(ValueType type);
// The first type that has one of these categories, or the defaults.
const TypeTraits& TraitsOf(AclCategory categories);

}  // namespace seshat
