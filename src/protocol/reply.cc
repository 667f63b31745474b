#include "seshat/resp/reply.h"

namespace seshat {
namespace {

Reply OfText(Reply::Type type, std::string&& text) {
  return {.type = type, .text = std::move(text), .items = {}};
}

Reply OfItems(Reply::Type type, std::vector<Reply> items) {
  Reply reply;
  reply.type = type;
  reply.items = std::move(items);
  return reply;
}

Reply OfInteger(Reply::Type type, std::int64_t value) {
  Reply reply;
  reply.type = type;
  reply.integer = value;
  return reply;
}

}  // namespace

Reply Reply::Simple(std::string_view text) {
  return {.type = Type::kSimpleString, .text = std::string(text), .items = {}};
}
Reply Reply::Integer(std::int64_t value) {
  return OfInteger(Type::kInteger, value);
}
Reply Reply::Bulk(std::string text) {
  return OfText(Type::kBulkString, std::move(text));
}
Reply Reply::Verbatim(std::string text) {
  return OfText(Type::kVerbatim, std::move(text));
}
Reply Reply::Double(double value) {
  Reply reply;
  reply.type = Type::kDouble;
  reply.number = value;
  return reply;
}
Reply Reply::Decimal(std::string text) {
  return OfText(Type::kDecimal, std::move(text));
}
Reply Reply::BigNumber(std::string text) {
  return OfText(Type::kBigNumber, std::move(text));
}
Reply Reply::Boolean(bool value) {
  return OfInteger(Type::kBoolean, value ? 1 : 0);
}
Reply Reply::NullArray() {
  Reply reply;
  reply.type = Type::kNullArray;
  return reply;
}
Reply Reply::Array(std::vector<Reply> items) {
  return OfItems(Type::kArray, std::move(items));
}
Reply Reply::Set(std::vector<Reply> items) {
  return OfItems(Type::kSet, std::move(items));
}
Reply Reply::Map(std::vector<Reply> items) {
  return OfItems(Type::kMap, std::move(items));
}
Reply Reply::Pairs(std::vector<Reply> items) {
  return OfItems(Type::kPairs, std::move(items));
}
Reply Reply::Push(std::vector<Reply> items) {
  return OfItems(Type::kPush, std::move(items));
}
Reply Reply::PairsOrMap(std::vector<Reply> items) {
  return OfItems(Type::kPairsOrMap, std::move(items));
}
Reply Reply::ByProtocol(Reply resp2, Reply resp3) {
  std::vector<Reply> items(2);
  items[0] = std::move(resp2);
  items[1] = std::move(resp3);
  return OfItems(Type::kByProtocol, std::move(items));
}

Reply ErrorQuoting(std::string text) {
  text.erase(text.find_last_not_of("\r\n") + 1);
  for (char& c : text) {
    if (c == '\r' || c == '\n') c = ' ';
  }
  return Reply::Error(std::move(text));
}

}  // namespace seshat
