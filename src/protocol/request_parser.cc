#include "seshat/resp/request_parser.h"

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstring>
#include <utility>

#include "seshat/base/ascii_case.h"
#include "seshat/base/integer_text.h"

namespace seshat {
namespace {

constexpr std::size_t kUnauthenticatedArgumentsMax = 10;
constexpr std::size_t kUnauthenticatedBulkBytesMax = 16 * 1024;
// Memory kept between requests; what a rare wide request needed beyond it is given back.
constexpr std::size_t kPiecesKept = 256;
constexpr std::size_t kBatchArgumentsKept = 64 * 1024;
constexpr std::size_t kCommonLineBytesMax = 8;

// Reads a complete line of `type` and a positive number of a few digits, and moves `at` behind it.
// 0: there is something else.
std::size_t TakeCommonLength(std::string_view request, char type, std::size_t& at) {
  if (at + 1 >= request.size() || request[at] != type || request[at + 1] == '0') return 0;
  const std::size_t end = std::min(request.size() - 1, at + kCommonLineBytesMax);
  std::size_t length = 0;
  for (std::size_t i = at + 1; i < end; ++i) {
    if (request[i] == '\r') {
      at = i + 2;
      return length;
    }
    if (request[i] < '0' || request[i] > '9') break;
    length = 10 * length + static_cast<std::size_t>(request[i] - '0');
  }
  return 0;
}

// Nearly every request is short, well-formed and complete, and needs no state. Appends the
// arguments of such a one and returns its size. 0: it is another case, and nothing was appended.
std::size_t TakeCommonRequest(std::string_view request, const RequestLimits& limits,
                              std::vector<std::string_view>& arguments) {
  if (limits.unauthenticated || limits.inline_bytes_max < kCommonLineBytesMax) return 0;
  request = request.substr(0, std::min(limits.request_bytes_max, limits.bulk_bytes_max));
  std::size_t at = 0;
  const std::size_t count = TakeCommonLength(request, '*', at);
  if (count == 0 || count > std::min(limits.arguments_max, kPiecesKept)) return 0;
  for (std::size_t i = 0; i < count; ++i) {
    const std::size_t bytes = TakeCommonLength(request, '$', at);
    if (bytes == 0 || at + bytes + 2 > request.size()) {
      arguments.resize(arguments.size() - i);
      return 0;
    }
    arguments.emplace_back(request.data() + at, bytes);
    at += bytes + 2;
  }
  return at;
}

// Any page in a browser can have a POST sent to this port, with commands in its body. Before the
// body there is always a line "Host: ...", and its first line could be a command itself where the
// page may choose the method: "SET /key HTTP/1.1".
bool IsHttp(Arguments request, bool is_inline) {
  const std::string_view name = request[0];
  if (EqualsIgnoringCase(name, "post") || EqualsIgnoringCase(name, "host:")) return true;
  return is_inline && request.size() == 3 && request[1].starts_with('/') &&
         request[2].starts_with("HTTP/");
}

// What may stand between arguments; inside one, a vertical tab or form feed is an ordinary byte.
bool IsSpace(char c) {
  return c == ' ' || (c >= '\t' && c <= '\r');
}
bool EndsArgument(char c) {
  return c == ' ' || c == '\t' || c == '\n' || c == '\r';
}

char Unescape(char c) {
  constexpr std::string_view kLetters = "nrtba";
  constexpr std::string_view kControls = "\n\r\t\b\a";
  const std::size_t index = kLetters.find(c);
  return index == std::string_view::npos ? c : kControls[index];
}

// Reads a "..." whose opening quote is before `at`; leaves `at` after the closing one.
bool ReadDoubleQuoted(std::string_view line, std::size_t& at, std::string& out) {
  while (at < line.size()) {
    const char c = line[at];
    if (c == '"') {
      ++at;
      return true;
    }
    if (c != '\\' || at + 1 == line.size()) {
      out.push_back(c);
      ++at;
      continue;
    }
    if (line[at + 1] == 'x' && at + 3 < line.size()) {
      const char* const digits = line.data() + at + 2;
      unsigned char byte = 0;
      if (std::from_chars(digits, digits + 2, byte, 16).ptr == digits + 2) {
        out.push_back(static_cast<char>(byte));
        at += 4;
        continue;
      }
    }
    out.push_back(Unescape(line[at + 1]));
    at += 2;
  }
  return false;
}

// The same for '...'.
bool ReadSingleQuoted(std::string_view line, std::size_t& at, std::string& out) {
  while (at < line.size()) {
    const char c = line[at];
    if (c == '\'') {
      ++at;
      return true;
    }
    const bool escaped_quote = c == '\\' && at + 1 < line.size() && line[at + 1] == '\'';
    out.push_back(escaped_quote ? '\'' : c);
    at += escaped_quote ? 2 : 1;
  }
  return false;
}

}  // namespace

bool SplitInlineArguments(std::string_view line, std::vector<std::string_view>& arguments,
                          std::deque<std::string>& unquoted) {
  std::size_t at = 0;
  for (;;) {
    while (at < line.size() && IsSpace(line[at])) ++at;
    if (at == line.size()) return true;
    const std::size_t begin = at;
    while (at < line.size() && !EndsArgument(line[at]) && line[at] != '"' && line[at] != '\'') ++at;
    const std::string_view plain = line.substr(begin, at - begin);
    if (at == line.size() || EndsArgument(line[at])) {
      arguments.push_back(plain);
      continue;
    }
    // Quotes may open in the middle of an argument, but a closing quote ends it.
    std::string& text = unquoted.emplace_back(plain);
    const char quote = line[at++];
    const bool closed =
        quote == '"' ? ReadDoubleQuoted(line, at, text) : ReadSingleQuoted(line, at, text);
    if (!closed || (at < line.size() && !IsSpace(line[at]))) return false;
    arguments.push_back(text);
  }
}

void RequestBatch::Clear() {
  if (arguments_.capacity() > kBatchArgumentsKept) arguments_ = std::vector<std::string_view>();
  arguments_.clear();
  ends_.clear();
  unquoted_.clear();
  requests_.clear();
}

std::span<const Arguments> RequestBatch::requests() {
  requests_.clear();
  std::size_t begin = 0;
  for (const std::size_t end : ends_) {
    requests_.emplace_back(arguments_.data() + begin, end - begin);
    begin = end;
  }
  return requests_;
}

ParseProgress RequestParser::Parse(std::string_view buffer, const RequestLimits& limits,
                                   std::size_t requests_max, RequestBatch& batch) {
  progress_ = {};
  const std::size_t size_max = batch.size() + requests_max;
  while (progress_.consumed < buffer.size() && batch.size() < size_max) {
    const std::string_view request = buffer.substr(progress_.consumed);
    const bool is_inline = request[0] != '*';
    const std::size_t arguments_before = batch.arguments_.size();
    const Step step =
        is_inline ? ParseInline(request, limits, batch) : ParseMultibulk(request, limits, batch);
    if (step != Step::kDone) break;
    const Arguments arguments = Arguments(batch.arguments_).subspan(arguments_before);
    if (!arguments.empty() && IsHttp(arguments, is_inline)) {
      batch.arguments_.resize(arguments_before);
      batch.ends_.pop_back();
      progress_.is_http = true;
      break;
    }
    progress_.consumed += position_;
    StartNext();
  }
  return std::move(progress_);
}

RequestParser::Step RequestParser::ParseMultibulk(std::string_view request,
                                                  const RequestLimits& limits,
                                                  RequestBatch& batch) {
  if (position_ == 0) {
    position_ = TakeCommonRequest(request, limits, batch.arguments_);
    if (position_ > 0) {
      batch.ends_.push_back(batch.arguments_.size());
      return Step::kDone;
    }
  }
  // Only the lines with a count or a length are read. Each says where the next one begins.
  while (position_ <= request.size() && (position_ == 0 || pieces_.size() < argument_count_)) {
    const Line line = FindLine(request, '\r', limits.inline_bytes_max);
    if (line == Line::kPartial) return Step::kNeedMore;
    const bool is_first = position_ == 0;
    if (line == Line::kTooLong) {
      return Fail(is_first ? "too big mbulk count string" : "too big bulk count string");
    }
    const std::string_view text = request.substr(position_, line_end_ - position_);
    position_ = line_end_ + 2;
    if ((is_first ? TakeCount(text, limits) : TakeLength(text, limits)) == Step::kError) {
      return Step::kError;
    }
  }
  if (position_ > request.size()) {
    progress_.missing = position_ - request.size();
    return Step::kNeedMore;
  }
  // A count of zero or less is a request of nothing: skipped.
  if (pieces_.empty()) return Step::kDone;
  for (const Piece& piece : pieces_) {
    batch.arguments_.push_back(request.substr(piece.offset, piece.bytes));
  }
  batch.ends_.push_back(batch.arguments_.size());
  return Step::kDone;
}

RequestParser::Step RequestParser::TakeCount(std::string_view line, const RequestLimits& limits) {
  const std::int64_t count = ParseInteger(line.substr(1)).value_or(INT64_MAX);
  argument_count_ = static_cast<std::size_t>(std::max<std::int64_t>(count, 0));
  if (argument_count_ > limits.arguments_max) return Fail("invalid multibulk length");
  if (limits.unauthenticated && argument_count_ > kUnauthenticatedArgumentsMax) {
    return Fail("unauthenticated multibulk length");
  }
  return Step::kDone;
}

RequestParser::Step RequestParser::TakeLength(std::string_view line, const RequestLimits& limits) {
  if (!line.starts_with('$')) {
    const char shown = line.empty() || line[0] == '\n' ? ' ' : line[0];
    return Fail(std::string("expected '$', got '") + shown + "'");
  }
  // A negative length is above every limit.
  const auto bytes = static_cast<std::size_t>(ParseInteger(line.substr(1)).value_or(-1));
  if (bytes > limits.bulk_bytes_max) return Fail("invalid bulk length");
  if (limits.unauthenticated && bytes > kUnauthenticatedBulkBytesMax) {
    return Fail("unauthenticated bulk length");
  }
  pieces_.push_back({position_, bytes});
  // The two bytes after an argument are taken to be its CRLF and not looked at, as in Redis.
  position_ += bytes + 2;
  if (position_ <= limits.request_bytes_max) return Step::kDone;
  progress_.is_too_large = !limits.unauthenticated;
  return Fail("request exceeds the limit of " + std::to_string(limits.request_bytes_max) +
              (limits.unauthenticated ? " bytes" : " bytes (limits.request_bytes_max)"));
}

RequestParser::Step RequestParser::ParseInline(std::string_view request,
                                               const RequestLimits& limits, RequestBatch& batch) {
  const std::size_t bytes_max = std::min(limits.inline_bytes_max, limits.request_bytes_max);
  const Line line = FindLine(request, '\n', bytes_max);
  if (line == Line::kTooLong) return Fail("too big inline request");
  if (line == Line::kPartial) return Step::kNeedMore;
  std::string_view text = request.substr(0, line_end_);
  if (text.ends_with('\r')) text.remove_suffix(1);
  const std::size_t arguments_before = batch.arguments_.size();
  if (!SplitInlineArguments(text, batch.arguments_, batch.unquoted_)) {
    batch.arguments_.resize(arguments_before);
    return Fail("unbalanced quotes in request");
  }
  position_ = line_end_ + 1;
  if (batch.arguments_.size() > arguments_before) batch.ends_.push_back(batch.arguments_.size());
  return Step::kDone;
}

// Looks for the end of the line that begins at position_, never twice at the same byte.
RequestParser::Line RequestParser::FindLine(std::string_view request, char terminator,
                                            std::size_t bytes_max) {
  const std::size_t end = std::min(request.size(), position_ + bytes_max + 1);
  const std::size_t begin = std::min(std::max(scanned_, position_), end);
  const void* const found = std::memchr(request.data() + begin, terminator, end - begin);
  if (found == nullptr) {
    scanned_ = end;
    return request.size() - position_ > bytes_max ? Line::kTooLong : Line::kPartial;
  }
  line_end_ = static_cast<std::size_t>(static_cast<const char*>(found) - request.data());
  scanned_ = line_end_;
  // After a '\r' one more byte belongs to the line.
  const bool whole = terminator == '\n' || line_end_ + 1 < request.size();
  return whole ? Line::kComplete : Line::kPartial;
}

RequestParser::Step RequestParser::Fail(std::string_view what) {
  progress_.error = std::string("ERR Protocol error: ").append(what);
  return Step::kError;
}

void RequestParser::StartNext() {
  position_ = 0;
  scanned_ = 0;
  if (pieces_.capacity() > kPiecesKept) pieces_ = std::vector<Piece>();
  pieces_.clear();
}

}  // namespace seshat
