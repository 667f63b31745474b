#include "key_writer.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "held_expiry.h"
#include "seshat/base/integer_text.h"
#include "seshat/base/size_limits.h"
#include "seshat/rdb/quoted_text.h"
#include "staging_key.h"

namespace seshat {
namespace {

constexpr std::size_t kChunkWords = 512;
constexpr std::size_t kChunkBytes = std::size_t{512} << 10;
// One request carries a payload, with its key and the checkpoint.
constexpr std::size_t kPayloadBytesMax = kDefaultRequestBytesMax - (std::size_t{1} << 20);

std::string TextOfId(RdbStreamId id) {
  return fmt::format("{}-{}", id.ms, id.sequence);
}

}  // namespace

std::string LibraryNameOf(std::string_view code) {
  const std::string_view line = code.substr(0, code.find('\n'));
  const std::size_t found = line.find("name=");
  const std::string_view rest = found == std::string_view::npos ? "" : line.substr(found + 5);
  return std::string(rest.substr(0, rest.find_first_of(" \t\r")));
}

void KeyWriter::OnAuxiliary(std::string_view name, std::string_view value) {
  if (name != "repl-stream-db") return;
  stream_database_ =
      static_cast<std::uint64_t>(std::max<std::int64_t>(ParseInteger(value).value_or(0), 0));
}

// Every primary of a Redis Cluster has the same libraries, hence REPLACE.
void KeyWriter::OnLibrary(std::string_view code) {
  const std::string name = LibraryNameOf(code);
  const auto existing = rules_.target.libraries.find(name);
  if (!rules_.replaces_libraries && existing != rules_.target.libraries.end() &&
      existing->second != code) {
    return rules_.refuse(
        fmt::format("library {} exists in the target; --replace overwrites it", QuotedText(name)));
  }
  out_.Add({"FUNCTION", "LOAD", "REPLACE", code});
  out_.AllowCut();
}

void KeyWriter::OnIgnored(std::string_view what) {
  report_.NoticeOnce(fmt::format("not copied: {}", what));
}

void KeyWriter::OnKey(const RdbKey& key) {
  key_ = key;
  is_restored_ = is_skipped_ = has_begun_ = false;
  const TargetFacts& target = rules_.target;
  if (!rules_.filter.Admit(key.database, key.name, report_)) {
    is_skipped_ = true;
  } else if (key.expires_at && !ConvertTime(*key_.expires_at)) {
    if (!is_skipped_) ++out_.batch().expired_count;
    is_skipped_ = true;
  } else if (key.database >= target.database_count) {
    Refuse(fmt::format("no place: the target has {} databases", target.database_count));
  } else if (key.name.size() > target.key_bytes_max) {
    Refuse(fmt::format("a name of more than {} bytes (--key-bytes-max)", target.key_bytes_max));
  } else if (key.database == 0 && key.name.starts_with(kCheckpointKey)) {
    Refuse("a name that is reserved for the import's checkpoint");
  }
}

void KeyWriter::OnRestoredKey(const RdbKey& key) {
  OnKey(key);
  is_restored_ = true;
}

void KeyWriter::OnType(RdbType type) {
  type_ = type;
  string_bytes_ = 0;
}

void KeyWriter::OnUnsupported(std::string_view what) {
  type_ == RdbType::kOther&& rules_.filter.selection.skips_unsupported ? LeaveOut(what)
                                                                       : Refuse(what);
}

void KeyWriter::Refuse(std::string_view what) {
  if (SkipsContent()) return LeaveOut(what);
  if (std::exchange(is_skipped_, true)) return;
  rules_.refuse(fmt::format("{} has {}{}", DescribeKey(key_.database, key_.name), what,
                            rules_.filter.selection.skips_unsupported
                                ? "; with --follow or an AOF, only --exclude leaves it out"
                                : ""));
}

void KeyWriter::LeaveOut(std::string_view what) {
  if (std::exchange(is_skipped_, true)) return;
  report_.LeftOut(key_.database, key_.name, fmt::format("has {}", what));
  if (std::exchange(has_begun_, false) || is_restored_) out_.Add({"DEL", key_.name});
}

bool KeyWriter::Accepts(std::string_view element) {
  if (element.size() > rules_.target.value_bytes_max) {
    Refuse(fmt::format("an element of {} bytes, more than {} (limits.value_bytes_max)",
                       element.size(), rules_.target.value_bytes_max));
  }
  return !is_skipped_;
}

bool KeyWriter::ConvertTime(UnixMillis& time) {
  if (!rules_.holds_times) return time > WallClockNow();
  time = HeldTime(time);
  return true;
}

void KeyWriter::Begin() {
  if (std::exchange(has_begun_, true)) return;
  out_.Select(key_.database);
  if (!is_restored_ && !SkipsContent()) ++out_.batch().key_count;
  if (!is_restored_ && rules_.existing_keys != ExistingKeys::kReplace) {
    out_.batch().new_keys[key_.database].push_back(key_.name);
    if (IsConditional() && type_ != RdbType::kString) out_.Add({"EXISTS", key_.name});
  } else if (type_ != RdbType::kString) {
    out_.Add({"DEL", key_.name});
  }
}

// Between two transactions the value has a temporary name, so that no client can write to it.
void KeyWriter::AllowCutWithinKey() {
  if (!IsConditional() || !out_.IsFull()) return out_.AllowCutWithin(key_.name);
  const std::string staging = StagingKey(kCheckpointKey, key_.name);
  const bool may_become_empty = type_ == RdbType::kHash;  // its fields may expire
  if (may_become_empty) out_.Add({"HSET", key_.name, staging, ""});
  out_.Add({"RENAME", key_.name, staging});
  out_.Add({"EXPIRE", staging, kStagingTtlSeconds});
  out_.AllowCutWithin(key_.name);
  out_.batch().new_keys[key_.database].push_back(key_.name);
  out_.Add({"PERSIST", staging});
  out_.Add({"RENAMENX", staging, key_.name});
  if (may_become_empty) out_.Add({"HDEL", key_.name, staging});
}

void KeyWriter::AddSet(CommandWords set) {
  Begin();
  if (IsConditional()) set.emplace_back("NX");
  out_.Add(set);
}

void KeyWriter::Write(const CommandWords& words) {
  Begin();
  out_.Add(words);
  AllowCutWithinKey();
}

void KeyWriter::OnKeyEnd() {
  if (!is_skipped_ && type_ == RdbType::kJson) EndDocument();
  if (!is_skipped_) type_ == RdbType::kString ? EndString() : EndChunk();
  if (has_begun_ && SkipsContent()) ++out_.batch().key_count;
  if (has_begun_ && key_.expires_at) {
    out_.Add({"PEXPIREAT", key_.name, std::to_string(key_.expires_at->value)});
  }
  string_.clear();
  chunk_.clear();
  chunk_bytes_ = 0;
  field_times_.clear();
  entries_ = {};
  document_ = {};
  rules_.end_key ? rules_.end_key(has_begun_) : out_.AllowCut();
}

// --- Strings and JSON documents.

void KeyWriter::OnStringPiece(std::string_view piece) {
  string_bytes_ += piece.size();
  if (string_bytes_ > kImportedStringBytesMax) Refuse("a string of more than 512 MiB");
  if (is_skipped_) return;
  if (type_ == RdbType::kJson) return document_.Append(piece);
  string_ += piece;
  const std::size_t part = std::min(kChunkBytes, rules_.target.value_bytes_max);
  while (string_.size() > part) {
    const std::string first = string_.substr(0, part);
    has_begun_ ? out_.Add({"APPEND", key_.name, first}) : AddSet({"SET", key_.name, first});
    AllowCutWithinKey();
    string_.erase(0, part);
  }
}

void KeyWriter::EndString() {
  if (has_begun_) return out_.Add({"APPEND", key_.name, string_});
  Begin();
  if (!key_.expires_at) return out_.AddString(key_.name, string_, IsConditional());
  AddSet({"SET", key_.name, string_, "PXAT", std::to_string(key_.expires_at->value)});
  key_.expires_at.reset();
}

void KeyWriter::EndDocument() {
  if (const Result<std::uint64_t> digest = document_.Digest(); !digest) {
    return Refuse(digest.error().message());
  }
  const std::string_view text = document_.text();
  const bool takes_pieces = rules_.target.Has("seshat.tojson");
  if (text.size() > kPayloadBytesMax && !takes_pieces) {
    return Refuse(
        "a JSON document of more than 63 MiB, for which the target needs feature level 5");
  }
  Begin();
  const std::size_t part = std::min(kChunkBytes, rules_.target.value_bytes_max);
  if (text.size() <= part) {
    out_.Add({"JSON.SET", key_.name, "$", text});
  } else if (text.size() > kPayloadBytesMax / 2 && takes_pieces) {
    for (std::size_t at = 0; at < text.size(); at += part) {
      out_.Add({"APPEND", key_.name, text.substr(at, part)});
      AllowCutWithinKey();
    }
    out_.Add({"SESHAT.TOJSON", key_.name});
  } else {  // a payload may exceed the limits on an argument and on the steps of JSON.SET
    out_.Add({"RESTORE", key_.name, "0", document_.Payload()});
  }
}

// --- Collections.

void KeyWriter::AddToChunk(std::string_view command,
                           std::initializer_list<std::string_view> words) {
  if (chunk_.empty()) chunk_ = {std::string(command), key_.name};
  for (const std::string_view word : words) chunk_bytes_ += chunk_.emplace_back(word).size();
  if (chunk_.size() < kChunkWords && chunk_bytes_ < kChunkBytes) return;
  EndChunk();
  AllowCutWithinKey();
}

void KeyWriter::EndChunk() {
  if (chunk_.empty()) return;
  Begin();
  out_.Add(chunk_);
  for (const auto& [field, time] : field_times_) {
    out_.Add({"HPEXPIREAT", key_.name, std::to_string(time.value), "FIELDS", "1", field});
  }
  chunk_.clear();
  chunk_bytes_ = 0;
  field_times_.clear();
}

void KeyWriter::OnElement(std::string_view element) {
  if (Accepts(element)) AddToChunk(type_ == RdbType::kList ? "RPUSH" : "SADD", {element});
}

void KeyWriter::OnMember(std::string_view member, double score) {
  if (Accepts(member)) AddToChunk("ZADD", {fmt::format("{}", score), member});
}

void KeyWriter::OnField(std::string_view field, std::string_view value, UnixMillis expires_at) {
  if (!Accepts(field) || !Accepts(value)) return;
  if (expires_at.value != 0) {
    if (!ConvertTime(expires_at)) return;
    field_times_.emplace_back(field, expires_at);
  }
  AddToChunk("HSET", {field, value});
}

// --- Streams. Their groups come last in a snapshot, but must be written first.

void KeyWriter::OnEntry(RdbStreamId id, std::span<const std::string> fields) {
  if (!std::ranges::all_of(fields, [&](const std::string& text) { return Accepts(text); })) return;
  CommandWords words = {"XADD", key_.name, TextOfId(id)};
  words.insert(words.end(), fields.begin(), fields.end());
  entries_.Add(words);
}

void KeyWriter::OnStream(const RdbStream& stream) {
  if (is_skipped_) return;
  // The only way to create an empty stream without a group.
  Write({"XADD", key_.name, "MAXLEN", "0", "0-1", "", ""});
  Write({"XSETID", key_.name, "0-0"});
  WriteGroups(stream);
  entries_.Drain([&](const CommandWords& words) { Write(words); });
  Write({"XSETID", key_.name, TextOfId(stream.last_id), "ENTRIESADDED",
         std::to_string(stream.added_count), "MAXDELETEDID",
         TextOfId(std::min(stream.highest_deleted, stream.last_id))});
  for (const RdbGroup& group : stream.groups) {
    Write({"XGROUP", "SETID", key_.name, group.name, TextOfId(group.last_id), "ENTRIESREAD",
           std::to_string(group.entries_read)});
  }
}

// XCLAIM takes only entries that exist, but a pending one may have been deleted. So each gets a
// placeholder that is trimmed at once, which leaves it pending.
void KeyWriter::WriteGroups(const RdbStream& stream) {
  for (const RdbGroup& group : stream.groups) {
    out_.batch().has_groups = true;
    Write({"XGROUP", "CREATE", key_.name, group.name, "0-0"});
    for (const RdbConsumer& consumer : group.consumers) {
      Write({"XGROUP", "CREATECONSUMER", key_.name, group.name, consumer.name});
    }
    for (const RdbPending& pending : group.pending) {
      const std::string id = TextOfId(pending.id);
      Write({"XADD", key_.name, "MAXLEN", "1", id, "", ""});
      Write({"XCLAIM", key_.name, group.name, group.consumers[pending.consumer].name, "0", id,
             "TIME", std::to_string(pending.delivered_at.value), "RETRYCOUNT",
             std::to_string(pending.deliveries), "FORCE", "JUSTID"});
    }
    if (group.pending.empty()) continue;
    Write({"XTRIM", key_.name, "MAXLEN", "0"});
    Write({"XSETID", key_.name, "0-0"});
  }
}

}  // namespace seshat
