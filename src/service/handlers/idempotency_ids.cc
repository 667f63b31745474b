#include "handlers/idempotency_ids.h"

#include "seshat/apply/data_command.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/hmac.h"

namespace seshat {
namespace {

constexpr std::uint64_t kOwnedIdMin = std::uint64_t{1} << 52;
// Keeps hashed sessions apart from those that an id names directly.
constexpr std::uint64_t kOwnedSession = std::uint64_t{1} << 62;

}  // namespace

std::vector<std::string> BeginSessionCommand(Environment& env, std::string_view user) {
  if (env.Cluster()->feature_level < kFeatureLevelBounded) {
    return {std::string(kBeginSession)};
  }
  const std::string random =
      HmacSha256(env.options.idempotency_key, std::to_string(env.NextSeed()));
  const std::uint64_t id = kOwnedIdMin + ReadBigEndian64(random) % kOwnedIdMin;
  return {"seshat.beginownedsession", std::to_string(SessionOfId(user, id) & ~kClientSession),
          std::to_string(id)};
}

std::uint64_t SessionOfId(std::string_view user, std::uint64_t id) {
  if (id < kOwnedIdMin) return kClientSession | id;
  return kClientSession | kOwnedSession | ReadBigEndian64(HmacSha256(std::to_string(id), user));
}

}  // namespace seshat
