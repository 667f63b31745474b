// Which user of this machine is at the other end of a TCP connection on loopback.
#pragma once

#include <string_view>

#include "seshat/base/error.h"
#include "seshat/base/host_port.h"

namespace seshat {

// Succeeds if the socket at `remote`, which is connected to `local`, belongs to the user of this
// process or to root. A wildcard or a name in `local` stands for every address. Source:
// sock_diag(7). Errors: kPermissionDenied: it is another user's. kUnavailable: it is closed, or is
// not on this
//         machine. kIo: the kernel does not tell.
Status CheckSameUser(std::string_view remote, const HostPort& local);

}  // namespace seshat
