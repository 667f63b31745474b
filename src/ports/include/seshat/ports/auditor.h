// Auditor: where a layer reports who did what. Source: docs/security.md#audit-log.
#pragma once

#include <cstdint>
#include <string>

namespace seshat {

// kStarted precedes the outcome of an action, which may take effect although this node fails.
enum class AuditOutcome { kOk, kDenied, kFailed, kUnknown, kStarted };

// No ACL user can have one of these names, because they contain a space.
inline constexpr char kAuditedOperator[] = "(cluster operator)";
inline constexpr char kAuditedAnonymous[] = "(not authenticated)";
inline constexpr char kAuditedUnknownUser[] = "(unknown user)";

// No member may contain a secret, a key or a value. Error messages quote arguments, so they count
// as values.
struct AuditEvent {
  std::string user = {};
  std::string address = {};  // "host:port"
  std::string via = {};  // "resp", "multi", "script", "console", "grpc", "http", "signal", "file"
  std::string action = {};  // the name of a command, method or route
  std::string object = {};  // what it applies to
  AuditOutcome outcome = AuditOutcome::kOk;
  std::string reason = {};  // an error code
  std::uint64_t count = 1;
};

// Threads: thread-safe.
class Auditor {
 public:
  virtual ~Auditor() = default;

  // Escapes and truncates the texts. May block on the log.
  virtual void Record(AuditEvent event) = 0;
};

}  // namespace seshat
