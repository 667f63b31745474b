#include "key_reader.h"

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "held_expiry.h"
#include "import_failure.h"
#include "seshat/base/number_text.h"
#include "seshat/rdb/quoted_text.h"
#include "seshat/rdb/rdb_reader.h"

namespace seshat {
namespace {

constexpr std::int64_t kDumpBytesMax = std::int64_t{1} << 20;      // by MEMORY USAGE
constexpr std::int64_t kPipelineBytesMax = std::int64_t{8} << 20;  // of the dumps asked at once
constexpr std::size_t kPageBytes = std::size_t{512} << 10;

std::size_t BytesOfReply(const Reply& reply) {
  std::size_t bytes = sizeof reply + reply.text.size();
  for (const Reply& item : reply.items) bytes += BytesOfReply(item);
  return bytes;
}

RdbStreamId IdOfReply(const Reply& reply) {
  RdbStreamId id;
  const char* const end = reply.text.data() + reply.text.size();
  const char* const dash = std::from_chars(reply.text.data(), end, id.ms).ptr;
  if (dash != end) std::from_chars(dash + 1, end, id.sequence);
  return id;
}

// Empty after the highest id. Redis 5 has no exclusive ranges.
std::string TextOfIdAfter(RdbStreamId id) {
  if (++id.sequence == 0 && ++id.ms == 0) return "";
  return fmt::format("{}-{}", id.ms, id.sequence);
}

// Reads one key with the commands of its type. Threads: owned by its user.
class PagedKey {
 public:
  PagedKey(ServerClient& client, const RdbKey& key, RdbVisitor& visitor)
      : client_(client), key_(key), visitor_(visitor) {}

  void Read();

 private:
  void ReadString();
  void ReadDocument();
  void ReadList();
  void ReadStream();
  RdbGroup ReadGroup(const Reply& info);
  void Scan(std::string_view command, const std::function<void(std::span<const Reply>)>& on_page);
  void AddMembers(std::span<const Reply> page);
  void AddFields(std::span<const Reply> page);

  Reply Call(std::initializer_list<std::string_view> words) {
    return client_.Call(key_.database, words);
  }
  // Elements may have any size, so pages begin short and grow until they have kPageBytes.
  Reply Page(std::initializer_list<std::string_view> words) {
    Reply page = Call(words);
    count_ = std::clamp<std::size_t>(count_ * kPageBytes / BytesOfReply(page), 1, 2 * count_);
    count_ = std::min<std::size_t>(count_, 4096);
    return page;
  }
  std::string Count() const { return std::to_string(count_); }

  ServerClient& client_;
  const RdbKey& key_;
  RdbVisitor& visitor_;
  std::size_t count_ = 2;
};

void PagedKey::Read() {
  const std::string type = Call({"TYPE", key_.name}).text;
  if (type == "none") return;
  constexpr std::string_view kNames[] = {"string", "list",   "set",      "zset",
                                         "hash",   "stream", "ReJSON-RL"};
  const auto known = static_cast<RdbType>(std::ranges::find(kNames, type) - std::begin(kNames));
  visitor_.OnKey(key_);
  visitor_.OnType(known);
  switch (known) {
    case RdbType::kString:
      ReadString();
      break;
    case RdbType::kList:
      ReadList();
      break;
    case RdbType::kSet:
      Scan("SSCAN", [&](std::span<const Reply> page) {
        for (const Reply& member : page) visitor_.OnElement(member.text);
      });
      break;
    case RdbType::kSortedSet:
      Scan("ZSCAN", [&](std::span<const Reply> page) { AddMembers(page); });
      break;
    case RdbType::kHash:
      Scan("HSCAN", [&](std::span<const Reply> page) { AddFields(page); });
      break;
    case RdbType::kStream:
      ReadStream();
      break;
    case RdbType::kJson:
      ReadDocument();
      break;
    case RdbType::kOther:
      visitor_.OnUnsupported("the type " + EscapedText(type));
      break;
  }
  visitor_.OnKeyEnd();
}

void PagedKey::ReadString() {
  for (std::size_t at = 0;; at += kPageBytes) {
    const Reply piece =
        Call({"GETRANGE", key_.name, std::to_string(at), std::to_string(at + kPageBytes - 1)});
    visitor_.OnStringPiece(piece.text);
    if (piece.text.size() < kPageBytes) return;
  }
}

// DUMP is preferred, because JSON.GET of Redis 8.8 rounds the numbers of some arrays.
void PagedKey::ReadDocument() {
  const Reply dump = client_.Try(key_.database, {"DUMP", key_.name});
  if (const std::optional<RdbPayload> payload = OpenRdbPayload(dump.text, RdbFormats::kAll)) {
    ValueOrFail(ReadRdbValue(*payload, visitor_), DescribeKey(key_.database, key_.name));
    return;
  }
  const std::string text = Call({"JSON.GET", key_.name}).text;
  for (std::size_t at = 0; at < text.size(); at += kPageBytes) {
    visitor_.OnStringPiece(std::string_view(text).substr(at, kPageBytes));
  }
}

void PagedKey::ReadList() {
  for (std::size_t at = 0;;) {
    const Reply page =
        Page({"LRANGE", key_.name, std::to_string(at), std::to_string(at + count_ - 1)});
    if (page.items.empty()) return;
    for (const Reply& element : page.items) visitor_.OnElement(element.text);
    at += page.items.size();
  }
}

void PagedKey::Scan(std::string_view command,
                    const std::function<void(std::span<const Reply>)>& on_page) {
  std::string cursor = "0";
  do {
    const Reply page = Page({command, key_.name, cursor, "COUNT", Count()});
    cursor = ItemOf(page, 0).text;
    on_page(ItemOf(page, 1).items);
  } while (cursor != "0");
}

void PagedKey::AddMembers(std::span<const Reply> page) {
  for (std::size_t i = 0; i + 1 < page.size(); i += 2) {
    const std::optional<double> score = ParseDouble(page[i + 1].text);
    if (!score) {
      FailImport(ErrorCode::kCorruption, "{} has an invalid score",
                 DescribeKey(key_.database, key_.name));
    }
    visitor_.OnMember(page[i].text, *score);
  }
}

void PagedKey::AddFields(std::span<const Reply> page) {
  if (page.empty()) return;
  CommandWords words = {"HPEXPIRETIME", key_.name, "FIELDS", std::to_string(page.size() / 2)};
  for (std::size_t i = 0; i + 1 < page.size(); i += 2) words.push_back(page[i].text);
  CommandList commands;
  commands.Add(words);
  Reply times = std::move(client_.Ask(key_.database, commands)[0]);
  if (times.IsError() && !times.text.starts_with("ERR unknown command")) {
    times = std::move(client_.Call(key_.database, commands)[0]);
  }
  for (std::size_t i = 0; i + 1 < page.size(); i += 2) {
    const std::int64_t time = ItemOf(times, i / 2).integer;  // -1: no TTL; -2: gone
    if (time == -2) continue;
    visitor_.OnField(page[i].text, page[i + 1].text, UnixMillis{std::max<std::int64_t>(time, 0)});
  }
}

void PagedKey::ReadStream() {
  std::int64_t length = 0;
  for (std::string first = "-"; !first.empty();) {
    const Reply page = Page({"XRANGE", key_.name, first, "+", "COUNT", Count()});
    first.clear();
    for (const Reply& entry : page.items) {
      std::vector<std::string> fields;
      for (const Reply& field : ItemOf(entry, 1).items) fields.push_back(field.text);
      const RdbStreamId id = IdOfReply(ItemOf(entry, 0));
      visitor_.OnEntry(id, fields);
      first = TextOfIdAfter(id);
      ++length;
    }
  }
  const Reply info = Call({"XINFO", "STREAM", key_.name});
  RdbStream stream{.last_id = IdOfReply(FieldOf(info, "last-generated-id")),
                   .highest_deleted = IdOfReply(FieldOf(info, "max-deleted-entry-id")),
                   .added_count = static_cast<std::uint64_t>(
                       std::max(length, FieldOf(info, "entries-added").integer))};
  const Reply groups = Call({"XINFO", "GROUPS", key_.name});
  for (const Reply& group : groups.items) stream.groups.push_back(ReadGroup(group));
  visitor_.OnStream(stream);
}

RdbGroup PagedKey::ReadGroup(const Reply& info) {
  const Reply& entries_read = FieldOf(info, "entries-read");
  RdbGroup group{.name = FieldOf(info, "name").text,
                 .last_id = IdOfReply(FieldOf(info, "last-delivered-id")),
                 .entries_read = entries_read.IsNull() ? -1 : entries_read.integer};
  std::map<std::string, std::size_t> indexes;
  const auto index_of = [&](const std::string& name) {
    const auto [place, is_new] = indexes.try_emplace(name, group.consumers.size());
    if (is_new) group.consumers.push_back({.name = name});
    return place->second;
  };
  const Reply consumers = Call({"XINFO", "CONSUMERS", key_.name, group.name});
  for (const Reply& consumer : consumers.items) index_of(FieldOf(consumer, "name").text);
  for (std::string first = "-"; !first.empty();) {
    const Reply page = Call({"XPENDING", key_.name, group.name, first, "+", "1000"});
    const std::int64_t now = WallClockNow().value;
    first.clear();
    for (const Reply& entry : page.items) {
      const std::int64_t idle = ItemOf(entry, 2).integer;  // -1: released by XNACK
      group.pending.push_back({.id = IdOfReply(ItemOf(entry, 0)),
                               .consumer = index_of(ItemOf(entry, 1).text),
                               .delivered_at = UnixMillis{idle < 0 ? 0 : now - idle},
                               .deliveries = ItemOf(entry, 3).integer});
      first = TextOfIdAfter(group.pending.back().id);
    }
  }
  return group;
}

// Those of keys that are gone are empty.
std::vector<std::optional<RdbKey>> ReadTimes(ServerClient& client, std::uint64_t database,
                                             std::span<const std::string> names) {
  const bool is_absolute = !client.Try(database, {"PEXPIRETIME", names[0]}).IsError();  // 7.0
  CommandList commands;
  for (const std::string& name : names) commands.Add({is_absolute ? "PEXPIRETIME" : "PTTL", name});
  const std::vector<Reply> times = client.Call(database, commands);
  const std::int64_t start = is_absolute ? 0 : WallClockNow().value;
  std::vector<std::optional<RdbKey>> keys(names.size());
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (times[i].integer != -2) keys[i] = RdbKey{.database = database, .name = names[i]};
    if (times[i].integer >= 0) keys[i]->expires_at = UnixMillis{start + times[i].integer};
  }
  return keys;
}

void ReadPaged(ServerClient& client, std::uint64_t database, const std::string& name,
               RdbVisitor& visitor) {
  const std::optional<RdbKey> key = ReadTimes(client, database, std::span(&name, 1))[0];
  if (key) PagedKey(client, *key, visitor).Read();
}

void ReadDumped(ServerClient& client, std::uint64_t database, const CommandWords& names,
                RdbVisitor& visitor) {
  if (names.empty()) return;
  CommandList commands;
  for (const std::string& name : names) commands.Add({"DUMP", name});
  const std::vector<Reply> dumps = client.Ask(database, commands);
  const std::vector<std::optional<RdbKey>> keys = ReadTimes(client, database, names);
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (!keys[i] || dumps[i].IsNull()) continue;
    const std::optional<RdbPayload> payload = OpenRdbPayload(dumps[i].text, RdbFormats::kAll);
    if (!payload) {  // DUMP is forbidden, or has a later format
      PagedKey(client, *keys[i], visitor).Read();
      continue;
    }
    visitor.OnKey(*keys[i]);
    if (const Status status = ReadRdbValue(*payload, visitor); !status) {
      ValueOrFail(status, DescribeKey(database, names[i]));
    }
    visitor.OnKeyEnd();
  }
}

}  // namespace

void ReadKeys(ServerClient& client, std::uint64_t database, const CommandWords& names,
              RdbVisitor& visitor) {
  if (names.empty()) return;
  CommandList commands;
  for (const std::string& name : names) commands.Add({"MEMORY", "USAGE", name});
  const std::vector<Reply> sizes = client.Ask(database, commands);
  CommandWords small;
  std::int64_t bytes = 0;
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (sizes[i].IsError() || sizes[i].integer > kDumpBytesMax) {
      ReadPaged(client, database, names[i], visitor);
    } else if (!sizes[i].IsNull()) {
      small.push_back(names[i]);
      bytes += sizes[i].integer;
    }
    if (bytes > kPipelineBytesMax || i + 1 == names.size()) {
      ReadDumped(client, database, small, visitor);
      small.clear();
      bytes = 0;
    }
  }
}

void ReadServer(ServerClient& client, const ImportFilter& filter, ImportReport& report,
                RdbVisitor& visitor, const std::function<void()>& after_page) {
  for (const auto& [name, code] : client.Libraries()) visitor.OnLibrary(code);
  client.ScanKeys([&](std::uint64_t database, CommandWords names) {
    std::erase_if(names,
                  [&](const std::string& name) { return !filter.Admit(database, name, report); });
    ReadKeys(client, database, names, visitor);
    if (after_page) after_page();
  });
}

}  // namespace seshat
