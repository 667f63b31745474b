// Limits and conversions for the messages of proto/seshat/v1/shard.proto.
#pragma once

#include <cstddef>
#include <optional>
#include <string_view>

#include "seshat/keyspace/change_table.h"
#include "seshat/resp/reply.h"

namespace seshat {

namespace v1 {
class Decision;
class FetchReply;
class FetchRequest;
class ReadSet;
class Root;
class ShardWrite;
class WatchedKey;
}  // namespace v1

struct WatchedKey;

// Of a decision, and of the reply to a fetch. Each is one message.
inline constexpr std::size_t kTransactionBytesMax = 48 << 20;
Reply TooLargeAcrossShards();

// Whether a root from another node can be stored.
bool IsSoundRoot(const v1::Root& root);
void AddPage(v1::Root& root, std::string_view page_row_key, std::string_view bytes);

v1::WatchedKey ToProto(const WatchedKey& watched);
v1::ReadSet ToProto(const ReadSet& reads);
// Nothing: it is malformed.
std::optional<ReadSet> FromProto(const v1::ReadSet& reads);

}  // namespace seshat
