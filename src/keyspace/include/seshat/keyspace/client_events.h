// What applying log entries has to tell the clients of a node, besides their replies. Every replica
// makes its own from the entries that it applies: it is no part of the state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/base/time.h"
#include "seshat/resp/reply.h"

namespace seshat {

// A blocking command has its reply (waiting_clients.h).
struct ServedClient {
  std::uint64_t session = 0;  // of the command (CommandOrigin)
  std::uint64_t number = 0;   // of the waiting client
  Reply reply = {};
};

// What a script or a pipeline published.
struct PublishedMessage {
  bool is_for_shard = false;
  std::string channel = {};
  std::string text = {};
  // Set for the message of a pipeline, which is also broadcast.
  std::uint64_t session = 0;
  std::uint64_t number = 0;
  UnixMillis logged_at = {};
  std::size_t changes_before = 0;  // how many of ClientEvents::changes are delivered first
};

enum class KeyFate { kCreated, kWritten, kGivenLifetime, kMadeLasting, kRemoved, kExpired };

// As Redis names it in keyspace events.
struct KeyEvent {
  char kind = 'g';  // a letter of notify-keyspace-events
  std::string name = {};
};

// What a running command says about its keyspace events. An empty name keeps the default.
// Lifetime: the names are literals.
struct EventNames {
  std::string_view name = {};     // default: the event of the command's row
  std::string_view source = {};   // of the first key, if an element moves from it to the second
  std::string_view removal = {};  // the only event of a removed key; default: see NameEvents
};

// What a command did to a key. Only while somebody wants to know (Keyspace::ReportKeys).
struct KeyChange {
  int database = 0;
  std::string key = {};
  KeyFate fate = KeyFate::kWritten;
  bool gets_lifetime = false;  // together with its value
  bool is_flush = false;       // all keys are gone, or may have changed: there is no key here
  bool is_repeated = false;    // of a flush: the home of its transaction reports it, too
  std::uint64_t session = 0;   // of the command (CommandOrigin); 0: not known, or nobody's
  std::uint64_t number = 0;
  std::vector<KeyEvent> events = {};  // in Redis's order; some changes have none
};

// A command of a client, as in CommandOrigin.
struct CommandNumber {
  std::uint64_t session = 0;
  std::uint64_t number = 0;
};

// A script that has read keys, for CLIENT TRACKING.
struct ReadingScript {
  CommandNumber number = {};
  std::vector<std::string> keys = {};  // none: those that it declared stand for them
};

// ACL SETUSER and DELUSER.
struct UserChange {
  std::string name = {};
  std::string rules = {};         // as in the user's row; empty: there is no such user any more
  bool ends_connections = false;  // a password file has closed a user that needed no password
};

// Threads: a value type.
struct ClientEvents {
  std::vector<ServedClient> served = {};
  std::vector<PublishedMessage> messages = {};
  std::vector<KeyChange> changes = {};
  // Below kFeatureLevelKeptReplies, for the nodes of release 1.0.0 that poll for events.
  std::vector<ReadingScript> reading_scripts = {};
  std::vector<UserChange> users = {};

  bool empty() const {
    return served.empty() && messages.empty() && changes.empty() && reading_scripts.empty() &&
           users.empty();
  }
};

}  // namespace seshat
