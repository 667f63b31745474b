#include "replies/stage_replies.h"

#include "seshat/apply/data_command.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/wire_format.h"
#include "seshat/keyspace/command_stops.h"
#include "seshat/keyspace/key_layout.h"

namespace seshat {
namespace {

constexpr char kReferenceByte = '\xff';  // no type of reply has this number

std::string StageRowKey(std::uint64_t session, std::uint64_t stage) {
  std::string row_key(kStageRepliesRowPrefix);
  AppendBigEndian64(row_key, session);
  AppendBigEndian64(row_key, stage);
  return row_key;
}

}  // namespace

StageReplies::StageReplies(Keyspace& rows, std::uint64_t session, std::uint64_t stage)
    : rows_(rows), session_(session), stage_(stage), row_(rows.Find(StageRowKey(session, stage))) {}

std::optional<std::uint64_t> StageReplies::ReferredToBy(std::string_view kept) {
  if (!kept.starts_with(kReferenceByte)) return std::nullopt;
  kept.remove_prefix(1);
  std::uint64_t stage = 0;
  if (!TakeVarint(kept, stage)) ThrowCorruption("the row of a session does not decode");
  return stage;
}

std::uint64_t StageReplies::BytesOfClients(Keyspace& rows) {
  const Row& total = rows.Find(kStageRepliesRowPrefix);
  if (!total.exists()) return 0;
  if (total.bytes.size() != sizeof(std::uint64_t)) ThrowMalformedRow(total.key);
  return ReadBigEndian64(total.bytes);
}

std::string StageReplies::Add(std::uint64_t number, std::string_view reply) {
  const std::size_t old_bytes = bytes();
  std::string& row = rows_.Edit(row_);
  AppendVarint(row, number);
  AppendWithLength(row, reply);
  CountChange(old_bytes);
  std::string reference(1, kReferenceByte);
  AppendVarint(reference, stage_);
  return reference;
}

std::string_view StageReplies::Find(std::uint64_t number) const {
  std::string_view rest = row_.bytes;
  std::string_view reply;
  for (std::uint64_t next = 0; TakeVarint(rest, next) && TakeWithLength(rest, reply);) {
    if (next == number) return reply;
  }
  ThrowMalformedRow(row_.key);
}

void StageReplies::Erase() {
  const std::size_t old_bytes = bytes();
  rows_.Edit(row_).clear();
  CountChange(old_bytes);
}

void StageReplies::CountChange(std::size_t old_bytes) {
  if ((session_ & kClientSession) == 0) return;
  const std::uint64_t total = BytesOfClients(rows_) - old_bytes + bytes();
  std::string& row = rows_.Edit(rows_.Find(kStageRepliesRowPrefix));
  row.clear();
  if (total > 0) AppendBigEndian64(row, total);
}

}  // namespace seshat
