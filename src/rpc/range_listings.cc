#include "range_listings.h"

#include <algorithm>
#include <utility>

#include "chunk_checksum.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/hmac.h"

namespace seshat {
namespace {

constexpr char kTokenVersion = 1;
constexpr std::size_t kListingTextBytesMax = 16 << 20;
constexpr std::size_t kListingsBytesMax = 32 << 20;
constexpr std::size_t kListingsMax = 1024;
constexpr int kIdleTicksMax = 60;

std::uint32_t ChecksumOfToken(std::string_view body, std::uint32_t database,
                              std::string_view prefix) {
  return ChunkChecksum(body, ChunkChecksum(prefix, database));
}

}  // namespace

std::uint64_t PageToken::NewWalk() {
  return ReadBigEndian64(UnpredictableBytes(sizeof walk));
}

std::string PageToken::Encode(std::uint32_t database, std::string_view prefix) const {
  std::string body;
  AppendBigEndian64(body, walk);
  body += after;
  std::string head(1, kTokenVersion);
  AppendBigEndian32(head, ChecksumOfToken(body, database, prefix));
  return head + body;
}

std::optional<PageToken> PageToken::Decode(std::string_view bytes, std::uint32_t database,
                                           std::string_view prefix) {
  constexpr std::size_t kHeadBytes = 5;
  if (bytes.size() < kHeadBytes + sizeof walk || bytes.front() != kTokenVersion)
    return std::nullopt;
  const std::string_view body = bytes.substr(kHeadBytes);
  if (ReadBigEndian32(bytes.substr(1)) != ChecksumOfToken(body, database, prefix))
    return std::nullopt;
  return PageToken{ReadBigEndian64(body), std::string(body.substr(sizeof walk))};
}

RangeListing::RangeListing(std::string after, std::span<const Reply> names)
    : after_(std::move(after)) {
  std::size_t count = 0;
  for (; count < names.size() && text_.size() < kListingTextBytesMax; ++count) {
    text_.append_range(names[count].text);
  }
  text_.shrink_to_fit();
  is_complete_ = count == names.size() && count < kNamesMax;
  names_.reserve(count);
  const char* next = text_.data();
  for (const Reply& name : names.first(count)) {
    next += names_.emplace_back(next, name.text.size()).size();
  }
}

std::span<const std::string_view> RangeListing::Page(std::string_view after,
                                                     std::size_t count) const {
  const std::span rest(std::ranges::upper_bound(names_, after), names_.end());
  return rest.first(std::min(count, rest.size()));
}

bool RangeListings::BeginListing() {
  const MutexLock lock(mutex_);
  std::size_t bytes = 0;
  for (const auto& [id, entry] : entries_) bytes += entry.listing->bytes();
  const bool has_room = bytes < kListingsBytesMax && entries_.size() < kListingsMax;
  return has_room && !std::exchange(is_listing_, true);
}

void RangeListings::EndListing(std::uint64_t walk, std::shared_ptr<const RangeListing> listing) {
  const MutexLock lock(mutex_);
  is_listing_ = false;
  if (listing != nullptr) entries_[walk] = {std::move(listing)};
}

std::shared_ptr<const RangeListing> RangeListings::Find(std::uint64_t walk) {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(walk);
  if (found == entries_.end()) return nullptr;
  found->second.idle_ticks = 0;
  return found->second.listing;
}

void RangeListings::Remove(std::uint64_t walk) {
  const MutexLock lock(mutex_);
  entries_.erase(walk);
}

void RangeListings::Tick() {
  const MutexLock lock(mutex_);
  for (auto entry = entries_.begin(); entry != entries_.end();) {
    entry = ++entry->second.idle_ticks > kIdleTicksMax ? entries_.erase(entry) : std::next(entry);
  }
}

}  // namespace seshat
