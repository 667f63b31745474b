// ReplyWriter: all that goes out to one client, and the count of the replies that it is owed.
#pragma once

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

#include "connection/connection_audit.h"
#include "connection/session.h"
#include "seshat/resp/connection.h"
#include "seshat/resp/reply_encoder.h"

namespace seshat {

// Threads: owned by the connection's I/O executor. Lifetime: what it is given outlives it.
class ReplyWriter {
 public:
  ReplyWriter(Session& session, ReplySink& sink, ConnectionAudit& audit)
      : session_(session), sink_(sink), audit_(audit) {}

  // Requests that are taken and not yet answered; each reply removes one at the next Flush.
  std::size_t in_flight() const { return in_flight_; }
  void AddInFlight(std::size_t requests);
  void RemoveInFlight(std::size_t requests);

  // `spec` is null if the request named no command.
  void Write(const CommandSpec* spec, const Reply& reply, MonotonicTime started_at);
  void Write(const Stage::Answer& answer, MonotonicTime started_at);
  void WriteProtocolError(std::string_view error) { EncodeError(error, out_); }
  // Whether the client has to read some output before a further command runs.
  bool IsBackedUp() { return sink_.IsBackedUp(); }
  std::size_t buffered_bytes() const { return out_.size(); }
  void Flush();
  // Ends Session::holds_output.
  void ReleaseOutput();

  // A message of a channel, or an invalidation. The latter may be about a command that is running:
  // if `awaits_reply`, it is held until SendHeldMessages.
  void Deliver(const Reply& message, bool awaits_reply);
  void SendHeldMessages();

 private:
  // A reply that is yet to be counted.
  struct Done {
    bool operator==(const Done&) const = default;

    const CommandSpec* spec = nullptr;
    bool is_error = false;
    MonotonicTime started_at;
  };

  // CLIENT REPLY.
  bool DropsReply(const CommandSpec* spec);
  void SendIfAbove(std::size_t bytes);
  void Hold(const Reply& invalidation);

  Session& session_;
  ReplySink& sink_;
  ConnectionAudit& audit_;
  RequestMetrics& metrics_ = session_.node->clients.metrics;
  std::size_t in_flight_ = 0;
  std::string out_;
  bool has_replies_of_writes_ = false;  // in `out_`
  std::vector<Done> done_;
  std::vector<Reply> held_messages_;
  std::size_t held_bytes_ = 0;
};

}  // namespace seshat
