#include "value_pages.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <nlohmann/json.hpp>
#include <optional>
#include <utility>
#include <vector>

#include "seshat/base/integer_text.h"
#include "seshat/base/try.h"

namespace seshat {
namespace {

constexpr std::size_t kValuePageRows = 100;
constexpr std::size_t kValuePageReadBytes = std::size_t{1} << 20;
constexpr std::size_t kValuePageTextBytes = std::size_t{16} << 10;

// A page of a collection while it is read.
struct ElementPage {
  std::string key = {};
  std::optional<std::string> cursor = {};  // "0": the start; empty: the end
  nlohmann::json rows = nlohmann::json::array();
  std::size_t bytes_read = 0;

  void Add(const std::vector<std::string_view>& cells) {
    nlohmann::json& row = rows.emplace_back(nlohmann::json::array());
    for (const std::string_view cell : cells) {
      row.push_back(ExcerptJson(cell));
      bytes_read += cell.size();
    }
  }
  void ContinueAt(std::string next, bool has_more) {
    cursor = std::move(next);
    if (!has_more) cursor.reset();
  }
};

ConsoleResult<std::size_t> CursorAsOffset(std::string_view cursor) {
  const std::int64_t offset = ParseInteger(cursor).value_or(-1);
  if (offset < 0) return ConsoleRefusal("ERR invalid cursor");
  return static_cast<std::size_t>(offset);
}

ConsoleResult<void> ReadHashRows(ConsoleSession& session, std::size_t count, ElementPage& page) {
  SESHAT_TRY_ASSIGN(const Reply reply,
                    session.Run({"HSCAN", page.key, *page.cursor, "COUNT", std::to_string(count)}));
  const std::vector<Reply>& items = reply.items[1].items;
  for (std::size_t i = 0; i + 1 < items.size(); i += 2)
    page.Add({items[i].text, items[i + 1].text});
  page.ContinueAt(reply.items[0].text, reply.items[0].text != "0");
  return {};
}

ConsoleResult<void> ReadSetRows(ConsoleSession& session, std::size_t count, ElementPage& page) {
  SESHAT_TRY_ASSIGN(const Reply reply,
                    session.Run({"SSCAN", page.key, *page.cursor, "COUNT", std::to_string(count)}));
  for (const Reply& member : reply.items[1].items) page.Add({member.text});
  page.ContinueAt(reply.items[0].text, reply.items[0].text != "0");
  return {};
}

// This and the next two read one extra element, to learn whether the collection goes on.
ConsoleResult<void> ReadListRows(ConsoleSession& session, std::size_t count, ElementPage& page) {
  SESHAT_TRY_ASSIGN(const std::size_t first, CursorAsOffset(*page.cursor));
  const std::string next = std::to_string(first + count);
  SESHAT_TRY_ASSIGN(const Reply reply, session.Run({"LRANGE", page.key, *page.cursor, next}));
  for (std::size_t i = 0; i < std::min(count, reply.items.size()); ++i) {
    page.Add({std::to_string(first + i), reply.items[i].text});
  }
  page.ContinueAt(next, reply.items.size() > count);
  return {};
}

ConsoleResult<void> ReadRankedRows(ConsoleSession& session, std::size_t count, ElementPage& page) {
  SESHAT_TRY_ASSIGN(const std::size_t first, CursorAsOffset(*page.cursor));
  const std::string next = std::to_string(first + count);
  SESHAT_TRY_ASSIGN(const Reply reply,
                    session.Run({"ZRANGE", page.key, *page.cursor, next, "WITHSCORES"}));
  for (std::size_t i = 0; i < std::min(count, reply.items.size() / 2); ++i) {
    page.Add({std::to_string(first + i), reply.items[2 * i].text, reply.items[2 * i + 1].text});
  }
  page.ContinueAt(next, reply.items.size() / 2 > count);
  return {};
}

// An entry's fields share one cell, so that the cut also bounds their number.
ConsoleResult<void> ReadStreamRows(ConsoleSession& session, std::size_t count, ElementPage& page) {
  SESHAT_TRY_ASSIGN(const Reply reply, session.Run({"XRANGE", page.key, *page.cursor, "+", "COUNT",
                                                    std::to_string(count + 1)}));
  for (std::size_t i = 0; i < std::min(count, reply.items.size()); ++i) {
    const std::vector<Reply>& words = reply.items[i].items[1].items;
    std::string fields;
    for (std::size_t j = 0; j < words.size(); ++j) {
      if (j > 0) fields += j % 2 == 1 ? ": " : ", ";
      fields += words[j].text;
    }
    page.Add({reply.items[i].items[0].text, fields});
  }
  page.cursor.reset();
  if (reply.items.size() > count) page.cursor = reply.items.back().items[0].text;
  return {};
}

struct BrowsedCollection {
  std::string_view type = {};
  const char* length_command = nullptr;
  // Adds about `count` rows, and advances the cursor.
  ConsoleResult<void> (*read)(ConsoleSession&, std::size_t count, ElementPage&) = nullptr;
};

constexpr BrowsedCollection kBrowsedCollections[] = {
    {"hash", "HLEN", ReadHashRows},     {"set", "SCARD", ReadSetRows},
    {"list", "LLEN", ReadListRows},     {"zset", "ZCARD", ReadRankedRows},
    {"stream", "XLEN", ReadStreamRows},
};

ConsoleResult<nlohmann::json> WithValueLength(ConsoleSession& session, nlohmann::json page,
                                              const ConsoleSession::Command& command) {
  SESHAT_TRY_ASSIGN(const std::vector<Reply> replies, session.RunPermitted({command}));
  page["length"] = nullptr;
  if (!replies[0].IsNull()) page["length"] = replies[0].integer;
  return page;
}

// No command limits its reply by bytes, so the steps start small in case the elements are large.
ConsoleResult<nlohmann::json> ReadCollectionPage(ConsoleSession& session,
                                                 const BrowsedCollection& collection,
                                                 ElementPage page) {
  for (const std::size_t count : {1, 4, 15, 40, 40}) {
    SESHAT_TRY(collection.read(session, count, page));
    const bool is_full =
        page.rows.size() >= kValuePageRows || page.bytes_read >= kValuePageReadBytes;
    if (is_full || !page.cursor) break;
  }
  nlohmann::json body = {{"rows", std::move(page.rows)}, {"next", nullptr}};
  if (page.cursor) body["next"] = *page.cursor;
  return WithValueLength(session, std::move(body), {collection.length_command, page.key});
}

// `rest`: the text from `offset` on, or at least one byte more than a page.
nlohmann::json TextPageJson(std::string_view rest, std::size_t offset, std::string_view kept) {
  const std::string_view shown = CutUserText(rest, kValuePageTextBytes);
  nlohmann::json page = {{"text", EscapeUserText(shown, kept)}, {"next", nullptr}};
  if (shown.size() < rest.size()) page["next"] = std::to_string(offset + shown.size());
  return page;
}

}  // namespace

ConsoleResult<nlohmann::json> ReadValuePage(ConsoleSession& session, const std::string& key,
                                            std::string_view type, const ConsoleQuery& query) {
  const std::string cursor = query("cursor").value_or("0");
  for (const BrowsedCollection& collection : kBrowsedCollections) {
    if (collection.type == type) {
      return ReadCollectionPage(session, collection, {.key = key, .cursor = cursor});
    }
  }
  SESHAT_TRY_ASSIGN(const std::size_t offset, CursorAsOffset(cursor));
  if (type == "string") {
    const std::string last = std::to_string(offset + kValuePageTextBytes);
    SESHAT_TRY_ASSIGN(const Reply range, session.Run({"GETRANGE", key, cursor, last}));
    return WithValueLength(session, TextPageJson(range.text, offset, "\""), {"STRLEN", key});
  }
  if (type != "ReJSON-RL") return ConsoleRefusal("ERR the console cannot show this type");
  SESHAT_TRY_ASSIGN(const Reply document,
                    session.Run({"JSON.GET", key, "INDENT", "  ", "NEWLINE", "\n", "SPACE", " ",
                                 query("path").value_or(".")}));
  const std::string_view text = document.text;
  nlohmann::json page = TextPageJson(text.substr(std::min(offset, text.size())), offset, "\"\\\n");
  page["length"] = nullptr;
  return page;
}

}  // namespace seshat
