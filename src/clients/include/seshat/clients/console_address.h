// How the connections of the web console are told from those of clients.
#pragma once

#include <string_view>

namespace seshat {

// Their PeerAddress::local, and so their `laddr` in CLIENT LIST.
inline constexpr std::string_view kConsoleAddress = "console";

}  // namespace seshat
