// KeyDigest: a key's content in a few numbers, whatever its encoding and the order of its elements.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "checks/source_document.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

struct KeyDigest {
  RdbKey key = {};
  RdbType type = RdbType::kOther;
  std::uint64_t content = 0;
  std::uint64_t field_times = 0;
  std::uint64_t unreplicated = 0;   // a stream's delivery counts and idle consumers
  std::uint64_t element_bytes = 0;  // of all, with an overhead for each
  // These tell whether the target can take the key.
  std::uint64_t element_bytes_max = 0;
  std::uint64_t string_bytes = 0;
  bool is_unsupported = false;
};

// How the target's key differs from the source's, to follow "key NAME". Empty if it does not.
// `tolerance_ms` is for the key's expiration time.
std::string DescribeDifference(const std::optional<KeyDigest>& source,
                               const std::optional<KeyDigest>& target, std::int64_t tolerance_ms);

// Leaves out keys and fields that have expired at `now`, and of streams the counters and idle
// times, which also differ between Redis and its replicas. Threads: owned by its user.
class KeyDigester final : public RdbVisitor {
 public:
  KeyDigester(UnixMillis now, std::function<void(KeyDigest)> on_digest)
      : now_(now), on_digest_(std::move(on_digest)) {}

  // Code by name.
  const std::map<std::string, std::string>& libraries() const { return libraries_; }

  void OnLibrary(std::string_view code) override;
  void OnKey(const RdbKey& key) override;
  void OnKeyEnd() override;
  void OnType(RdbType type) override { digest_.type = type; }
  void OnStringPiece(std::string_view piece) override;
  void OnElement(std::string_view element) override;
  void OnMember(std::string_view member, double score) override;
  void OnField(std::string_view field, std::string_view value, UnixMillis expires_at) override;
  void OnEntry(RdbStreamId id, std::span<const std::string> fields) override;
  void OnStream(const RdbStream& stream) override;
  void OnUnsupported(std::string_view /*what*/) override { digest_.is_unsupported = true; }

 private:
  void Measure(std::string_view element);
  void AddUnordered(std::uint64_t hash);

  const UnixMillis now_;
  const std::function<void(KeyDigest)> on_digest_;
  std::map<std::string, std::string> libraries_;
  KeyDigest digest_;
  std::string string_start_;  // longer than any HyperLogLog if the string is
  SourceDocument document_;
  bool has_elements_ = false;
};

}  // namespace seshat
