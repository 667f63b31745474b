// The seam between a TCP connection and whoever answers its requests.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "seshat/base/time.h"
#include "seshat/base/unique_function.h"
#include "seshat/ports/executor.h"
#include "seshat/resp/request.h"

namespace seshat {

class ClientMemory;

// The last reply of a client that is cut off. It stands for all those that the client is owed.
inline std::string CutOffError(std::string_view reason) {
  return std::string("UNKNOWN outcome: the node closed the connection, because ").append(reason);
}

// The connection's side: where replies go. Calls after the connection has closed do nothing.
// Threads: owned by the connection's I/O executor.
class ReplySink {
 public:
  virtual ~ReplySink() = default;

  // Queues encoded replies, whatever their size. What is queued in one turn of the I/O thread
  // leaves in one write.
  virtual void Send(std::string bytes) = 0;
  // What has been queued includes replies of writes, which the client could not ask for again.
  virtual void NoteRepliesOfWrites() {}
  // Queues a message that the client has not asked for. Its sender cannot be made to wait, so a
  // client that falls too far behind is cut off.
  virtual void SendMessage(std::string bytes) { Send(std::move(bytes)); }
  // True: the client has so much output to take that no further command should run.
  // RequestHandler::OnOutputTaken follows.
  virtual bool IsBackedUp() { return false; }
  // Queues bytes that are no reply, and calls `sent` when everything queued has left. `sent` is
  // destroyed without a call if the connection closes first, or cannot carry such bytes.
  virtual void SendRaw(std::string /*bytes*/, UniqueFunction<void()> /*sent*/) {}
  // Closes once everything queued has left.
  virtual void CloseAfterFlush() = 0;
  // Drops what is queued and closes. `reason` goes to the log, and to the client if possible.
  virtual void CutOff(std::string_view /*reason*/) { CloseAfterFlush(); }
  // Reading pauses while RequestHandler::WantsMore() is false; call this when it is true again.
  virtual void ResumeReading() = 0;
  // RequestHandler::InFlight() has fallen without a reply. A client that has hung up is closed now.
  virtual void OnNothingOwed() {}
  // When bytes of the client came last; 0: not known.
  virtual MonotonicTime LastRead() const { return {}; }
};

// Of the output that waits for one client. A size of 0 selects the server's (TcpServerOptions).
struct OutputLimits {
  std::size_t hard_bytes = 0;
  std::size_t soft_bytes = 0;
  Duration soft_duration{0};  // used only with soft_bytes
};

// The service's side of one connection.
// Threads: owned by the connection's I/O executor.
class RequestHandler {
 public:
  virtual ~RequestHandler() = default;

  // Every complete request that the socket had, in order. The views die at return.
  virtual void OnRequests(std::span<const Arguments> requests) = 0;
  // The bytes after the last request are malformed. `error` is the whole reply line, as in
  // "ERR Protocol error: invalid bulk length": answer what came before, then this, then close.
  virtual void OnProtocolError(std::string_view error) = 0;
  // The peer is gone or was cut off; no more calls follow and nothing can be sent. The handler is
  // destroyed next, then the sink: what is still in flight must not touch either.
  virtual void OnClosed() = 0;
  // False to stop reading from this client for a while (too much in flight).
  virtual bool WantsMore() const = 0;
  // ReplySink::IsBackedUp is no longer true.
  virtual void OnOutputTaken() {}
  // Largest request the client may send now, bytes: small before authentication.
  virtual std::size_t RequestBytesMax() const = 0;
  // True while the client has yet to authenticate: requests are then parsed one at a time and under
  // Redis's limits for strangers (10 arguments of 16 KiB).
  virtual bool NeedsAuthentication() const = 0;
  // Requests taken and not yet answered. A client that has shut down its sending side, and every
  // client of a server that drains, is closed once this is zero and its output has left.
  virtual std::size_t InFlight() const = 0;
  // The client is closed after so long without traffic and with nothing in flight; 0: never.
  virtual Duration IdleTimeout() const { return Duration(0); }
  virtual OutputLimits LimitsOfOutput() const { return {}; }
  // What the connection's buffers are charged to; it lives as long as the handler. Null: nothing.
  virtual ClientMemory* memory() { return nullptr; }
};

struct PeerAddress {
  std::string remote;  // "127.0.0.1:52011"
  std::string local;   // "127.0.0.1:6379"
  bool is_loopback = false;
  bool can_be_redirected = true;  // false: its protocol has nothing like MOVED
};

// Makes the service's side of a new connection. Null refuses it: `refusal` is then sent, as Redis
// does for "ERR max number of clients reached", and the connection closed.
// Threads: thread-safe.
class RequestHandlerFactory {
 public:
  virtual ~RequestHandlerFactory() = default;

  // `sink` and `executor` outlive the handler.
  virtual std::unique_ptr<RequestHandler> Accept(const PeerAddress& peer, ReplySink& sink,
                                                 Executor& executor, std::string& refusal) = 0;
  // So many bytes were read from clients, and so many written to them: for statistics.
  virtual void CountTraffic(std::size_t bytes_in, std::size_t bytes_out) = 0;
};

}  // namespace seshat
