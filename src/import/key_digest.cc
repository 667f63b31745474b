#include "key_digest.h"

#include <fmt/format.h>
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstddef>
#include <cstdlib>

#include "held_expiry.h"
#include "key_writer.h"
#include "seshat/rdb/crc64.h"
#include "seshat/types/hyperloglog.h"

namespace seshat {
namespace {

std::uint64_t HashOfText(std::string_view text, std::uint64_t seed) {
  return XXH3_64bits_withSeed(text.data(), text.size(), seed);
}

std::uint64_t HashOfNumber(std::uint64_t number, std::uint64_t seed) {
  return XXH3_64bits_withSeed(&number, sizeof number, seed);
}

std::uint64_t HashOfId(RdbStreamId id, std::uint64_t seed) {
  return HashOfNumber(id.sequence, HashOfNumber(id.ms, seed));
}

// Of its registers. The same commands may leave another encoding, and another cached count.
std::optional<std::uint64_t> HashOfHyperLogLog(std::string_view bytes) {
  if (bytes.size() > HyperLogLog::kBytesMax || !HyperLogLog::IsOne(bytes, bytes.size())) {
    return std::nullopt;
  }
  const std::optional<HyperLogLog> decoded = HyperLogLog::Decode(std::string(bytes));
  if (!decoded) return std::nullopt;
  const HyperLogLog::Registers registers = decoded->registers();
  return XXH3_64bits(registers.data(), registers.size());
}

bool ExpireTogether(const RdbKey& a, const RdbKey& b, std::int64_t tolerance_ms) {
  if (!a.expires_at || !b.expires_at) return a.expires_at == b.expires_at;
  return std::abs(a.expires_at->value - b.expires_at->value) <= tolerance_ms;
}

}  // namespace

std::string DescribeDifference(const std::optional<KeyDigest>& source,
                               const std::optional<KeyDigest>& target, std::int64_t tolerance_ms) {
  if (!source) return target ? "is only in the target" : "";
  if (!target) return "is missing from the target";
  if (source->type != target->type) return "has another type in the target";
  if (source->content != target->content) return "has another value in the target";
  if (!ExpireTogether(source->key, target->key, tolerance_ms))
    return "has another TTL in the target";
  return source->field_times != target->field_times ? "has other field TTLs in the target" : "";
}

void KeyDigester::OnLibrary(std::string_view code) {
  libraries_[LibraryNameOf(code)] = code;
}

void KeyDigester::OnKey(const RdbKey& key) {
  digest_ = {.key = key};
  has_elements_ = false;
  string_start_.clear();
}

void KeyDigester::OnKeyEnd() {
  if (digest_.type == RdbType::kJson) {
    const Result<std::uint64_t> content = std::exchange(document_, {}).Digest();
    digest_.is_unsupported |= !content;
    digest_.content = content.value_or(digest_.content);
    has_elements_ = true;
  }
  if (const std::optional<std::uint64_t> hash = HashOfHyperLogLog(string_start_))
    digest_.content = *hash;
  const bool exists =
      has_elements_ || digest_.type == RdbType::kString || digest_.type == RdbType::kOther;
  const std::optional<UnixMillis> expires_at = digest_.key.expires_at;
  if (exists && (!expires_at || *expires_at > now_)) on_digest_(std::move(digest_));
}

// Pieces end at different places on the two sides, which a CRC does not notice. It would miss zeros
// at the front, were it to start from zero.
void KeyDigester::OnStringPiece(std::string_view piece) {
  digest_.string_bytes += piece.size();
  digest_.content = ~Crc64(~digest_.content, piece);
  if (digest_.type == RdbType::kJson) return document_.Append(piece);
  string_start_ += piece.substr(0, HyperLogLog::kBytesMax + 1 - string_start_.size());
}

void KeyDigester::AddUnordered(std::uint64_t hash) {
  digest_.content += hash;
  has_elements_ = true;
}

void KeyDigester::Measure(std::string_view element) {
  digest_.element_bytes += element.size() + 16;
  digest_.element_bytes_max = std::max(digest_.element_bytes_max, element.size());
}

void KeyDigester::OnElement(std::string_view element) {
  Measure(element);
  if (digest_.type == RdbType::kSet) return AddUnordered(HashOfText(element, 0));
  digest_.content = HashOfText(element, digest_.content);
  has_elements_ = true;
}

void KeyDigester::OnMember(std::string_view member, double score) {
  Measure(member);
  // Adding zero turns -0 into 0, as Seshat stores it.
  AddUnordered(HashOfNumber(std::bit_cast<std::uint64_t>(score + 0.0), HashOfText(member, 0)));
}

void KeyDigester::OnField(std::string_view field, std::string_view value, UnixMillis expires_at) {
  Measure(field);
  Measure(value);
  const bool has_ttl = expires_at.value != 0;
  if (has_ttl && expires_at <= now_) return;
  AddUnordered(HashOfText(value, HashOfText(field, 0)));
  if (has_ttl)
    digest_.field_times += HashOfText(field, static_cast<std::uint64_t>(expires_at.value));
}

void KeyDigester::OnEntry(RdbStreamId id, std::span<const std::string> fields) {
  std::uint64_t hash = HashOfId(id, 0);
  for (const std::string& text : fields) {
    Measure(text);
    hash = HashOfText(text, hash);
  }
  AddUnordered(hash);
}

void KeyDigester::OnStream(const RdbStream& stream) {
  AddUnordered(HashOfId(stream.last_id, 1));
  for (const RdbGroup& group : stream.groups) {
    const std::uint64_t of_group = HashOfId(group.last_id, HashOfText(group.name, 0));
    AddUnordered(of_group);
    for (const RdbConsumer& consumer : group.consumers) {
      // The unnamed consumer of XNACK stays in the target when its entries have been claimed.
      if (!consumer.name.empty()) digest_.unreplicated += HashOfText(consumer.name, of_group);
    }
    for (const RdbPending& pending : group.pending) {
      const std::uint64_t of_consumer =
          HashOfText(group.consumers[pending.consumer].name, of_group);
      const std::uint64_t of_entry = HashOfId(pending.id, of_consumer);
      AddUnordered(of_entry);
      digest_.unreplicated +=
          HashOfNumber(static_cast<std::uint64_t>(pending.deliveries), of_entry);
    }
  }
}

}  // namespace seshat
