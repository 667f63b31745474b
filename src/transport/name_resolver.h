// NameResolver: the addresses of peers, found without one name waiting for another.
//
// Asio's resolver runs all look-ups on one thread, in turn, and cannot cancel one. Here a numeric
// address needs none, and each name has a thread of its own while it is looked up.
#pragma once

#include <asio/io_context.hpp>
#include <asio/ip/address.hpp>
#include <memory>
#include <string>
#include <vector>

#include "seshat/base/error.h"
#include "seshat/base/unique_function.h"
#include "seshat/transport/transport_options.h"

namespace seshat {

// Threads: thread-safe. Lifetime: `io` outlives it. Its destructor waits for no look-up.
class NameResolver {
 public:
  using Addresses = std::vector<asio::ip::address>;
  using Done = UniqueFunction<void(const Result<Addresses>&)>;

  // `look_up`: as in TransportOptions.
  NameResolver(asio::io_context& io, TransportOptions::LookUp look_up);
  ~NameResolver();
  NameResolver(const NameResolver&) = delete;
  NameResolver& operator=(const NameResolver&) = delete;

  // Looks `host` up, or joins the look-up that is running. If that fails or is slow, the answer is
  // the last good one. `done` runs on `io`, never inside the call. Errors: kUnavailable.
  void Resolve(const std::string& host, Done done);
  // Whether callers wait for a look-up of `host` because there is no earlier answer.
  bool IsWaitingFor(const std::string& host) const;

 private:
  class Names;
  const std::shared_ptr<Names> names_;  // shared with the threads of look-ups
};

}  // namespace seshat
