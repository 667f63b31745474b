// What a node asks another one about shards that it has no replica of, and the answers, as bytes
// (question.proto). They share the stream of forwarded commands, but never enter a log.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <variant>

#include "scripts/running_script.h"
#include "seshat/base/ids.h"
#include "seshat/replica/event_log.h"

namespace seshat {

// Which events a node's clients want. Each includes those before it.
enum class Interest { kReplies, kMessages, kKeys };

struct EventPoll {
  GroupId group = {};
  LogIndex after = {};
  std::uint64_t first_session = 0;  // of the node that asks
  Interest interest = Interest::kReplies;
  Interest next_interest = Interest::kReplies;  // behind this page; if higher, it comes at once
};

struct PolledPage {
  EventPage page = {};
  NodeId leader = {};
};

struct NodeQuestion {
  bool wants_keys = false;  // all replicas there are to record changes of keys for a while
  bool wants_shards = false;
  bool wants_script = false;
};

struct KeyCounts {
  std::uint64_t all = 0;
  std::uint64_t with_expiry = 0;
};

// A shard as its leader sees it.
struct LedShard {
  Term term = {};
  std::map<int, KeyCounts> databases = {};  // those that have keys
};

struct NodeAnswer {
  std::uint64_t first_session = 0;
  std::map<GroupId, LedShard> led = {};
  std::optional<ScriptStatus> script = {};
};

inline bool IsPeerQuestion(std::string_view request) {
  return request.starts_with('\0');
}
std::string EncodeQuestion(const EventPoll& poll);
std::string EncodeQuestion(const NodeQuestion& question);
// Neither: the bytes are malformed. Pre: IsPeerQuestion.
std::variant<std::monostate, EventPoll, NodeQuestion> DecodeQuestion(std::string_view request);

// Whether `page` has anything that `poll` asks for. Only that is encoded.
bool HasNews(const EventPage& page, const EventPoll& poll);
std::string EncodePage(const EventPage& page, const EventPoll& poll, NodeId leader);
std::string EncodeNodeAnswer(const NodeAnswer& answer);

// Nothing: the bytes are malformed, or none.
std::optional<PolledPage> DecodePage(const std::string& bytes);
std::optional<NodeAnswer> DecodeNodeAnswer(const std::string& bytes);

}  // namespace seshat
