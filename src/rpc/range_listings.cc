#include "range_listings.h"

#include <algorithm>
#include <utility>

#include "seshat/base/big_endian.h"
#include "seshat/base/hmac.h"

namespace seshat {
namespace {

constexpr char kTokenVersion = 1;
constexpr std::size_t kListingTextBytesMax = 16 << 20;
constexpr std::size_t kListingsBytesMax = 32 << 20;
constexpr std::size_t kListingsMax = 1024;
constexpr int kIdleTicksMax = 60;

}  // namespace

std::string PageToken::Encode() const {
  std::string bytes(1, kTokenVersion);
  AppendBigEndian64(bytes, listing);
  return bytes + after;
}

std::optional<PageToken> PageToken::Decode(std::string_view bytes) {
  constexpr std::size_t kHeadBytes = 9;
  if (bytes.size() < kHeadBytes || bytes.front() != kTokenVersion) return std::nullopt;
  return PageToken{ReadBigEndian64(bytes.substr(1)), std::string(bytes.substr(kHeadBytes))};
}

RangeListing::RangeListing(std::uint32_t database, std::string prefix, std::span<const Reply> names)
    : database_(database), prefix_(std::move(prefix)) {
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

bool RangeListings::HasRoom() const {
  const MutexLock lock(mutex_);
  std::size_t bytes = 0;
  for (const auto& [id, entry] : entries_) bytes += entry.listing->bytes();
  return bytes < kListingsBytesMax && entries_.size() < kListingsMax;
}

std::uint64_t RangeListings::Add(std::shared_ptr<const RangeListing> listing) {
  const std::uint64_t id = ReadBigEndian64(UnpredictableBytes(sizeof id));
  const MutexLock lock(mutex_);
  entries_[id] = {std::move(listing)};
  return id;
}

std::shared_ptr<const RangeListing> RangeListings::Find(std::uint64_t id) {
  const MutexLock lock(mutex_);
  const auto found = entries_.find(id);
  if (found == entries_.end()) return nullptr;
  found->second.idle_ticks = 0;
  return found->second.listing;
}

void RangeListings::Remove(std::uint64_t id) {
  const MutexLock lock(mutex_);
  entries_.erase(id);
}

void RangeListings::Tick() {
  const MutexLock lock(mutex_);
  for (auto entry = entries_.begin(); entry != entries_.end();) {
    entry = ++entry->second.idle_ticks > kIdleTicksMax ? entries_.erase(entry) : std::next(entry);
  }
}

}  // namespace seshat
