#include "seshat/apply/shard_messages.h"

#include <fmt/format.h>

#include <algorithm>
#include <string>
#include <utility>

#include "seshat/apply/data_command.h"
#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/value.h"
#include "seshat/v1/shard.pb.h"

namespace seshat {

Reply TooLargeAcrossShards() {
  return Reply::Error(fmt::format(
      "ERR a command on several shards may write {} MiB besides large values; not applied. Keys "
      "with the same hash tag, such as {{a}}1 and {{a}}2, are in one shard",
      kTransactionBytesMax >> 20));
}

bool IsSoundRoot(const v1::Root& root) {
  return IsRootKey(root.row_key()) && (root.row().empty() || HasSoundHead(root.row())) &&
         std::all_of(root.pages().begin(), root.pages().end(),
                     [](const v1::TreePage& page) { return page.number() > 0; });
}

void AddPage(v1::Root& root, std::string_view page_row_key, std::string_view bytes) {
  v1::TreePage& page = *root.add_pages();
  page.set_number(PageOfRow(page_row_key));
  page.set_row(std::string(bytes));
}

v1::WatchedKey ToProto(const WatchedKey& watched) {
  v1::WatchedKey message;
  message.set_key(std::string(watched.key));
  message.set_revision(watched.revision.value());
  message.set_database(static_cast<std::uint32_t>(watched.database));
  return message;
}

v1::ReadSet ToProto(const ReadSet& reads) {
  v1::ReadSet message;
  message.set_since(reads.since.value());
  message.mutable_buckets()->Add(reads.buckets.begin(), reads.buckets.end());
  message.set_has_all_rows(reads.has_all_rows);
  message.set_slots(reads.slots.Encode());
  message.set_expires_at_ms(reads.expires_at.value);
  return message;
}

std::optional<ReadSet> FromProto(const v1::ReadSet& reads) {
  std::optional<SlotSet> slots = SlotSet::Decode(reads.slots());
  const auto is_bucket = [](std::uint32_t bucket) { return bucket < kChangeBucketCount; };
  if (!slots || !std::ranges::all_of(reads.buckets(), is_bucket)) return std::nullopt;
  return ReadSet{.since = LogIndex(reads.since()),
                 .buckets = {reads.buckets().begin(), reads.buckets().end()},
                 .has_all_rows = reads.has_all_rows(),
                 .slots = *std::move(slots),
                 .expires_at = {reads.expires_at_ms()}};
}

}  // namespace seshat
