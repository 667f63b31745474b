// The ids of CLIENT IDEMPOTENCY, and the sessions (commands/sessions.h) that they name.
//
// An id is a random number from 2^52 to 2^53 - 1, which JavaScript and Lua represent exactly. Its
// session is a hash of the id and the user's name, so the id is unknown to every other user. Lower
// ids were issued below kFeatureLevelBounded. They have no owner and name their session directly.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "clients/environment.h"

namespace seshat {

// The internal command for CLIENT IDEMPOTENCY BEGIN. Its reply is the new id.
std::vector<std::string> BeginSessionCommand(Environment& env, std::string_view user);

// Always has the bit kClientSession, so a client cannot name a node's session.
std::uint64_t SessionOfId(std::string_view user, std::uint64_t id);

}  // namespace seshat
