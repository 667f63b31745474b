// KeyWriter: turns the keys of a snapshot into ordinary commands, a few hundred elements at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "checks/source_document.h"
#include "command_spool.h"
#include "filter/import_filter.h"
#include "import_batch.h"
#include "import_report.h"
#include "import_target.h"
#include "seshat/rdb/rdb_visitor.h"

namespace seshat {

inline constexpr std::size_t kImportedStringBytesMax = std::size_t{512} << 20;

enum class ExistingKeys {
  kRefuse,            // they are looked up before each transaction
  kRefuseAtomically,  // see ImportTarget::EnableConditions
  kReplace,
};

struct WriteRules {
  TargetFacts target = {};
  ImportFilter filter = {};
  ExistingKeys existing_keys = ExistingKeys::kRefuse;
  bool replaces_libraries = false;
  // Else keys and fields that have expired are left out.
  bool holds_times = false;
  // Is told of what the target cannot take. If it returns, that is left out.
  std::function<void(const std::string&)> refuse = {};
  // If set, it is called after each key, and decides where the batch ends.
  std::function<void(bool is_written)> end_key = {};
};

// Threads: owned by its user. Lifetime: its arguments outlive it.
class KeyWriter final : public RdbVisitor {
 public:
  KeyWriter(const WriteRules& rules, BatchBuilder& out, ImportReport& report)
      : rules_(rules), out_(out), report_(report) {}

  // As OnKey, for a key that a replayed command overwrites.
  void OnRestoredKey(const RdbKey& key);

  // Where the commands after the snapshot begin. A source that is a replica does not repeat SELECT.
  std::uint64_t stream_database() const { return stream_database_; }

  void OnAuxiliary(std::string_view name, std::string_view value) override;
  void OnLibrary(std::string_view code) override;
  void OnKey(const RdbKey& key) override;
  void OnKeyEnd() override;
  void OnType(RdbType type) override;
  void OnStringPiece(std::string_view piece) override;
  void OnElement(std::string_view element) override;
  void OnMember(std::string_view member, double score) override;
  void OnField(std::string_view field, std::string_view value, UnixMillis expires_at) override;
  void OnEntry(RdbStreamId id, std::span<const std::string> fields) override;
  void OnStream(const RdbStream& stream) override;
  void OnUnsupported(std::string_view what) override;
  void OnIgnored(std::string_view what) override;

 private:
  // `what` follows "key NAME has".
  void Refuse(std::string_view what);
  void LeaveOut(std::string_view what);
  // Whether a key may be left out for its content, even after a part was written. Not in a replay,
  // where later commands would create it again without that content.
  bool SkipsContent() const {
    return rules_.filter.selection.skips_unsupported && !rules_.holds_times;
  }
  // Whether the key is still written, after a check of the element's size.
  bool Accepts(std::string_view element);
  // False: it has expired, or was refused.
  bool ConvertTime(UnixMillis& time);
  // Before the key's first command.
  void Begin();
  bool IsConditional() const { return rules_.existing_keys == ExistingKeys::kRefuseAtomically; }
  void AllowCutWithinKey();
  void AddSet(CommandWords set);
  void Write(const CommandWords& words);
  void AddToChunk(std::string_view command, std::initializer_list<std::string_view> words);
  void EndChunk();
  void EndString();
  void EndDocument();
  void WriteGroups(const RdbStream& stream);

  const WriteRules& rules_;
  BatchBuilder& out_;
  ImportReport& report_;

  std::uint64_t stream_database_ = 0;
  RdbKey key_;  // with the time that the target gets
  RdbType type_ = RdbType::kOther;
  bool is_restored_ = false;
  bool is_skipped_ = false;
  bool has_begun_ = false;
  std::string string_;  // the part that is not written yet
  std::size_t string_bytes_ = 0;
  CommandWords chunk_;  // a command that takes more elements
  std::size_t chunk_bytes_ = 0;
  std::vector<std::pair<std::string, UnixMillis>> field_times_;  // of the chunk
  CommandSpool entries_;
  SourceDocument document_;
};

// From the first line, "#!lua name=NAME".
std::string LibraryNameOf(std::string_view code);

}  // namespace seshat
