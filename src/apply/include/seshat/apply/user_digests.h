// Digests of the users' rows, by which a node whose replica of shard 1 is stuck learns which users
// have changed. Source: docs/design.md#users.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <span>
#include <string>
#include <string_view>

#include "seshat/commands/command_spec.h"

namespace seshat {

// An internal read of shard 1, without arguments. Needs kFeatureLevelResilient.
inline constexpr std::string_view kReadUserDigests = "seshat.userdigests";

using UserDigests = std::map<std::string, std::int64_t, std::less<>>;  // by name

std::int64_t DigestOfUserRow(std::string_view row);
// From the reply to kReadUserDigests.
UserDigests ToUserDigests(const Reply& reply);

std::span<const CommandSpec> UserDigestCommands();

}  // namespace seshat
