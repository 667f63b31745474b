#include "seshat/apply/user_digests.h"

#include <xxhash.h>

#include <cstddef>

#include "seshat/keyspace/key_layout.h"
#include "seshat/keyspace/transaction.h"

namespace seshat {
namespace {

Reply ReadUserDigests(Transaction& txn, Arguments /*args*/) {
  Reply reply = Reply::Array({});
  txn.rows().Scan(kUserRowPrefix, PrefixEnd(kUserRowPrefix),
                  [&](std::string_view row_key, std::string_view row) {
                    row_key.remove_prefix(kUserRowPrefix.size());
                    reply.items.push_back(Reply::Bulk(std::string(row_key)));
                    reply.items.push_back(Reply::Integer(DigestOfUserRow(row)));
                    return true;
                  });
  return reply;
}

}  // namespace

std::int64_t DigestOfUserRow(std::string_view row) {
  return static_cast<std::int64_t>(XXH3_64bits(row.data(), row.size()) >> 1);
}

UserDigests ToUserDigests(const Reply& reply) {
  UserDigests digests;
  for (std::size_t i = 0; i + 1 < reply.items.size(); i += 2) {
    digests[reply.items[i].text] = reply.items[i + 1].integer;
  }
  return digests;
}

std::span<const CommandSpec> UserDigestCommands() {
  static constexpr CommandSpec kCommands[] = {
      {.full_name = kReadUserDigests,
       .arity = 1,
       .flags = CommandFlag::kBetweenNodes,
       .run = ReadUserDigests,
       .level = kFeatureLevelResilient},
  };
  return kCommands;
}

}  // namespace seshat
