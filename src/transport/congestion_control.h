// Recovery of a TCP socket's congestion control after packet loss.
#pragma once

namespace seshat {

// Restarts BBR if it paces the socket at under 1 Mbit/s. BBR takes a loss of 20% for a traffic
// policer, and then keeps the rate of that period for 48 round trips, even if the loss ends. At
// such a rate, that can take over a minute. Best effort; other algorithms are left alone.
void RestartBbrIfThrottled(int socket);

}  // namespace seshat
