#include "seshat/resp/reply_encoder.h"

#include <array>
#include <charconv>

#include "seshat/base/check.h"
#include "seshat/base/number_text.h"

namespace seshat {
namespace {

constexpr std::string_view kLineEnd = "\r\n";

template <typename Integer>
void AppendHeader(char type, Integer value, std::string& out) {
  std::array<char, 24> text{type};
  const auto [end, code] = std::to_chars(&text[1], &text[text.size() - kLineEnd.size()], value);
  SESHAT_CHECK(code == std::errc());
  out.append(text.data(),
             static_cast<std::size_t>(end - text.data()) + kLineEnd.copy(end, kLineEnd.size()));
}

// A line of text; line ends inside it would be taken for the end of the reply.
void AppendLine(char type, std::string_view text, std::string& out) {
  while (text.ends_with('\r') || text.ends_with('\n')) text.remove_suffix(1);
  out.push_back(type);
  const std::size_t begin = out.size();
  out.append(text);
  for (std::size_t i = begin; i < out.size(); ++i) {
    if (out[i] == '\r' || out[i] == '\n') out[i] = ' ';
  }
  out.append(kLineEnd);
}

void AppendVerbatim(std::string_view text, std::string& out) {
  constexpr std::string_view kFormat = "txt:";
  AppendHeader('=', text.size() + kFormat.size(), out);
  out.append(kFormat);
  out.append(text);
  out.append(kLineEnd);
}

void AppendItems(const Reply& reply, RespVersion version, std::string& out) {
  for (const Reply& item : reply.items) EncodeReply(item, version, out);
}

// An array of arrays of two.
void AppendPairs(const Reply& reply, RespVersion version, std::string& out) {
  SESHAT_CHECK(reply.items.size() % 2 == 0);
  EncodeArrayHeader(reply.items.size() / 2, out);
  for (std::size_t i = 0; i < reply.items.size(); ++i) {
    if (i % 2 == 0) EncodeArrayHeader(2, out);
    EncodeReply(reply.items[i], version, out);
  }
}

void AppendResp2(const Reply& reply, std::string& out) {
  using Type = Reply::Type;
  switch (reply.type) {
    case Type::kVerbatim:
    case Type::kBigNumber:
    case Type::kDecimal:
      return EncodeBulk(reply.text, out);
    case Type::kDouble:
      return EncodeBulk(FormatDouble(reply.number), out);
    case Type::kBoolean:
      return AppendHeader(':', reply.integer != 0 ? 1 : 0, out);
    case Type::kNullArray:
      out.append("*-1\r\n");
      return;
    case Type::kPairsOrMap:
      return AppendPairs(reply, RespVersion::kResp2, out);
    default:  // kSet, kMap, kPairs, kPush
      EncodeArrayHeader(reply.items.size(), out);
      return AppendItems(reply, RespVersion::kResp2, out);
  }
}

void AppendResp3(const Reply& reply, std::string& out) {
  using Type = Reply::Type;
  switch (reply.type) {
    case Type::kVerbatim:
      return AppendVerbatim(reply.text, out);
    case Type::kBigNumber:
      return AppendLine('(', reply.text, out);
    case Type::kDouble:
      return AppendLine(',', FormatDouble(reply.number), out);
    case Type::kDecimal:
      return AppendLine(',', reply.text, out);
    case Type::kBoolean:
      out.append(reply.integer != 0 ? "#t\r\n" : "#f\r\n");
      return;
    case Type::kNullArray:
      return AppendLine('_', "", out);
    case Type::kSet:
      AppendHeader('~', reply.items.size(), out);
      break;
    case Type::kMap:
    case Type::kPairsOrMap:
      SESHAT_CHECK(reply.items.size() % 2 == 0);
      AppendHeader('%', reply.items.size() / 2, out);
      break;
    case Type::kPairs:
      return AppendPairs(reply, RespVersion::kResp3, out);
    default:  // kPush
      AppendHeader('>', reply.items.size(), out);
      break;
  }
  AppendItems(reply, RespVersion::kResp3, out);
}

}  // namespace

void EncodeReply(const Reply& reply, RespVersion version, std::string& out) {
  switch (reply.type) {
    case Reply::Type::kSimpleString:
      return AppendLine('+', reply.text, out);
    case Reply::Type::kError:
      return EncodeError(reply.text, out);
    case Reply::Type::kInteger:
      return AppendHeader(':', reply.integer, out);
    case Reply::Type::kBulkString:
      return EncodeBulk(reply.text, out);
    case Reply::Type::kNull:
      out.append(version == RespVersion::kResp2 ? "$-1\r\n" : "_\r\n");
      return;
    case Reply::Type::kArray:
      EncodeArrayHeader(reply.items.size(), out);
      return AppendItems(reply, version, out);
    case Reply::Type::kByProtocol:
      SESHAT_CHECK(reply.items.size() == 2);
      return EncodeReply(reply.items[version == RespVersion::kResp2 ? 0 : 1], version, out);
    case Reply::Type::kNone:
      return;
    default:
      return version == RespVersion::kResp2 ? AppendResp2(reply, out) : AppendResp3(reply, out);
  }
}

void EncodeError(std::string_view text, std::string& out) {
  AppendLine('-', text, out);
}

void EncodeBulk(std::string_view text, std::string& out) {
  AppendHeader('$', text.size(), out);
  // Or the line end would double the buffer of a large value.
  if (text.size() > out.capacity()) out.reserve(out.size() + text.size() + kLineEnd.size());
  out.append(text);
  out.append(kLineEnd);
}

void EncodeArrayHeader(std::size_t count, std::string& out) {
  AppendHeader('*', count, out);
}

}  // namespace seshat
