#include "value_reader.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <iterator>
#include <optional>
#include <string_view>

#include "cbor_document.h"
#include "compact_block.h"
#include "seshat/base/number_text.h"

namespace seshat {
namespace {

// The byte before a key or a payload.
enum class Layout : std::uint8_t {
  kString = 0,
  kList = 1,
  kSet = 2,
  kSortedSetAsText = 3,
  kHash = 4,
  kSortedSet = 5,
  kOpaqueModule = 6,
  kModule = 7,
  kHashZipmap = 9,
  kListZiplist = 10,
  kIntset = 11,
  kSortedSetZiplist = 12,
  kHashZiplist = 13,
  kListOfZiplists = 14,
  kStream1 = 15,
  kHashListpack = 16,
  kSortedSetListpack = 17,
  kListOfListpacks = 18,
  kStream2 = 19,
  kSetListpack = 20,
  kStream3 = 21,
  kEarlyHashWithTtls = 22,  // the release candidates of Redis 7.4
  kEarlyHashListpackWithTtls = 23,
  kHashWithTtls = 24,
  kHashListpackWithTtls = 25,
  kStream4 = 26,
  kStream5 = 27,
  kArray = 28,
};
constexpr std::uint8_t kValkeyHashWithTtls = 22;

constexpr std::uint64_t kModuleString = 5;  // the tag of a field in a module's data
// Versions of the module type ReJSON-RL.
constexpr std::uint64_t kJsonAsText = 3;
constexpr std::uint64_t kJsonAsCbor = 4;  // since Redis 8.8

// Threads: owned by its user.
class ValueReader {
 public:
  using enum CompactBlock::Encoding;

  ValueReader(RdbDecoder& in, RdbVisitor& visitor) : in_(in), visitor_(visitor) {}

  // Each returns false if the layout is not one of its type.
  bool ReadString(Layout layout);
  bool ReadList(Layout layout);
  bool ReadSet(Layout layout);
  bool ReadSortedSet(Layout layout);
  bool ReadHash(Layout layout);
  bool ReadStream(Layout layout);
  bool ReadModule(Layout layout, RdbFormats formats);
  bool SkipOther(Layout layout);
  void ReadValkeyHash();

 private:
  template <typename Read>
  bool As(RdbType type, const Read& read) {
    visitor_.OnType(type);
    read();
    return true;
  }
  // A count, and that many of something.
  template <typename Read>
  bool AsMany(RdbType type, const Read& read_one) {
    return As(type, [&] {
      for (std::uint64_t left = in_.Length(); left > 0; --left) read_one();
    });
  }

  void ReadElements(CompactBlock::Encoding encoding);
  void ReadListNode();
  void ReadMembers(CompactBlock::Encoding encoding);
  void ReadMemberWithText();
  void AddMember(std::string_view member, double score);
  double ScoreOf(std::string_view text);
  void ReadFields(CompactBlock::Encoding encoding, bool has_ttls);
  void ReadField(std::uint64_t expires_at);
  void AddField(std::string_view field, std::string_view value, std::int64_t expires_at);
  void ReadJson(std::uint64_t version);
  void SkipArray();

  RdbDecoder& in_;
  RdbVisitor& visitor_;
};

bool ValueReader::ReadString(Layout layout) {
  return layout == Layout::kString && As(RdbType::kString, [&] {
           in_.StringPieces([&](std::string_view piece) { visitor_.OnStringPiece(piece); });
         });
}

bool ValueReader::ReadList(Layout layout) {
  switch (layout) {
    case Layout::kList:
      return AsMany(RdbType::kList, [&] { visitor_.OnElement(in_.String()); });
    case Layout::kListZiplist:
      return As(RdbType::kList, [&] { ReadElements(kZiplist); });
    case Layout::kListOfZiplists:
      return AsMany(RdbType::kList, [&] { ReadElements(kZiplist); });
    case Layout::kListOfListpacks:
      return AsMany(RdbType::kList, [&] { ReadListNode(); });
    default:
      return false;
  }
}

bool ValueReader::ReadSet(Layout layout) {
  switch (layout) {
    case Layout::kSet:
      return AsMany(RdbType::kSet, [&] { visitor_.OnElement(in_.String()); });
    case Layout::kIntset:
      return As(RdbType::kSet, [&] { ReadElements(kIntset); });
    case Layout::kSetListpack:
      return As(RdbType::kSet, [&] { ReadElements(kListpack); });
    default:
      return false;
  }
}

bool ValueReader::ReadSortedSet(Layout layout) {
  switch (layout) {
    case Layout::kSortedSet:
      return AsMany(RdbType::kSortedSet, [&] {
        const std::string member = in_.String();
        AddMember(member, std::bit_cast<double>(in_.Integer(8)));
      });
    case Layout::kSortedSetAsText:
      return AsMany(RdbType::kSortedSet, [&] { ReadMemberWithText(); });
    case Layout::kSortedSetZiplist:
      return As(RdbType::kSortedSet, [&] { ReadMembers(kZiplist); });
    case Layout::kSortedSetListpack:
      return As(RdbType::kSortedSet, [&] { ReadMembers(kListpack); });
    default:
      return false;
  }
}

bool ValueReader::ReadHash(Layout layout) {
  switch (layout) {
    case Layout::kHash:
      return AsMany(RdbType::kHash, [&] { ReadField(0); });
    case Layout::kHashZipmap:
      return As(RdbType::kHash, [&] { ReadFields(kZipmap, false); });
    case Layout::kHashZiplist:
      return As(RdbType::kHash, [&] { ReadFields(kZiplist, false); });
    case Layout::kHashListpack:
      return As(RdbType::kHash, [&] { ReadFields(kListpack, false); });
    case Layout::kEarlyHashWithTtls:
      return AsMany(RdbType::kHash, [&] { ReadField(in_.Length()); });
    case Layout::kHashWithTtls: {
      // Each time counts from 1 at the earliest one.
      const auto earliest = static_cast<std::uint64_t>(in_.Integer(8));
      return AsMany(RdbType::kHash, [&] {
        const std::uint64_t distance = in_.Length();
        ReadField(distance == 0 ? 0 : earliest + distance - 1);
      });
    }
    case Layout::kHashListpackWithTtls:
      in_.Integer(8);  // the earliest time
      [[fallthrough]];
    case Layout::kEarlyHashListpackWithTtls:
      return As(RdbType::kHash, [&] { ReadFields(kListpack, true); });
    default:
      return false;
  }
}

void ValueReader::ReadValkeyHash() {
  AsMany(RdbType::kHash, [&] {
    const std::string field = in_.String();
    const std::string value = in_.String();
    const std::int64_t time = in_.Integer(8);  // -1 is none, so 0 is in the past
    AddField(field, value, time == -1 ? 0 : time == 0 ? 1 : time);
  });
}

bool ValueReader::ReadStream(Layout layout) {
  constexpr Layout kGenerations[] = {Layout::kStream1, Layout::kStream2, Layout::kStream3,
                                     Layout::kStream4, Layout::kStream5};
  const Layout* const found = std::ranges::find(kGenerations, layout);
  return found != std::end(kGenerations) && As(RdbType::kStream, [&] {
           ReadStreamValue(static_cast<int>(found - std::begin(kGenerations)) + 1, in_, visitor_);
         });
}

bool ValueReader::ReadModule(Layout layout, RdbFormats formats) {
  if (layout != Layout::kModule && layout != Layout::kOpaqueModule) return false;
  const std::uint64_t id = in_.Length();
  const std::string name = ModuleNameOf(id);
  std::string what = "the module type " + name;
  if (name == "ReJSON-RL" && layout == Layout::kModule && formats == RdbFormats::kAll) {
    const std::uint64_t version = id & 1023;
    if (version == kJsonAsText || version == kJsonAsCbor) {
      return As(RdbType::kJson, [&] { ReadJson(version); });
    }
    what = "version " + std::to_string(version) + " of " + what;
  }
  return As(RdbType::kOther, [&] {
    visitor_.OnUnsupported(what);
    if (layout == Layout::kOpaqueModule) ThrowRdbFault("only its module can read " + what);
    SkipModuleData(in_);
  });
}

void ValueReader::ReadJson(std::uint64_t version) {
  if (in_.Length() != kModuleString) ThrowRdbFault("invalid JSON document");
  if (version == kJsonAsCbor) {
    ReadCborDocument(in_.String(), visitor_);
  } else {
    in_.StringPieces([&](std::string_view piece) { visitor_.OnStringPiece(piece); });
  }
  if (in_.Length() != 0) ThrowRdbFault("invalid JSON document");
}

bool ValueReader::SkipOther(Layout layout) {
  return layout == Layout::kArray && As(RdbType::kOther, [&] {
           visitor_.OnUnsupported("the type array");
           SkipArray();
         });
}

void ValueReader::ReadElements(CompactBlock::Encoding encoding) {
  CompactBlock block(encoding, in_.String());
  while (const std::optional<std::string> element = block.Next()) visitor_.OnElement(*element);
}

void ValueReader::ReadListNode() {
  const std::uint64_t container = in_.Length();
  if (container == 2) return ReadElements(kListpack);
  if (container != 1) ThrowRdbFault("invalid node of a list");
  visitor_.OnElement(in_.String());
}

void ValueReader::ReadMembers(CompactBlock::Encoding encoding) {
  CompactBlock block(encoding, in_.String());
  while (const std::optional<std::string> member = block.Next()) {
    AddMember(*member, ScoreOf(block.Text()));
  }
}

void ValueReader::ReadMemberWithText() {
  const std::string member = in_.String();
  const std::uint8_t size = in_.Byte();
  AddMember(member, ScoreOf(size == 255   ? "-inf"
                            : size == 254 ? "inf"
                            : size == 253 ? "nan"
                                          : in_.Bytes(size)));
}

double ValueReader::ScoreOf(std::string_view text) {
  visitor_.OnMemory(text.size() + kRdbItemOverheadBytes);
  return ParseDouble(text).value_or(std::nan(""));
}

void ValueReader::AddMember(std::string_view member, double score) {
  if (std::isnan(score)) ThrowRdbFault("invalid score");
  visitor_.OnMember(member, score);
}

void ValueReader::ReadFields(CompactBlock::Encoding encoding, bool has_ttls) {
  CompactBlock block(encoding, in_.String());
  while (const std::optional<std::string> field = block.Next()) {
    const std::string value = block.Text();
    AddField(*field, value, has_ttls ? block.Number() : 0);
  }
}

void ValueReader::ReadField(std::uint64_t expires_at) {
  const std::string field = in_.String();
  AddField(field, in_.String(), static_cast<std::int64_t>(expires_at));
}

void ValueReader::AddField(std::string_view field, std::string_view value,
                           std::int64_t expires_at) {
  if (expires_at < 0) ThrowRdbFault("invalid expiration time of a field");
  visitor_.OnField(field, value, UnixMillis{expires_at});
}

void ValueReader::SkipArray() {
  std::uint64_t left = in_.Length();
  if (in_.Length() != 0) in_.Length();  // where ARINSERT continues
  for (; left > 0; --left) {
    in_.Length();  // the index
    const std::uint64_t kind = in_.Length();
    if (kind == 1 || kind == 2) {  // an integer, a double
      in_.Integer(8);
    } else if (kind == 0 || kind == 3) {
      in_.SkipString();
    } else {
      ThrowRdbFault("invalid element of an array");
    }
  }
}

}  // namespace

bool IsTypeOfRedis70(std::uint8_t type) {
  const auto layout = static_cast<Layout>(type);
  return layout <= Layout::kSortedSet ||
         (layout >= Layout::kListZiplist && layout <= Layout::kStream2);
}

void ReadValueOfType(std::uint8_t type, RdbDialect dialect, RdbFormats formats, RdbDecoder& in,
                     RdbVisitor& visitor) {
  ValueReader reader(in, visitor);
  const bool is_of_valkey = dialect == RdbDialect::kValkey && type >= kValkeyHashWithTtls;
  if (is_of_valkey && type == kValkeyHashWithTtls) return reader.ReadValkeyHash();
  const auto layout = static_cast<Layout>(type);
  if (is_of_valkey ||
      !(reader.ReadString(layout) || reader.ReadList(layout) || reader.ReadSet(layout) ||
        reader.ReadSortedSet(layout) || reader.ReadHash(layout) || reader.ReadStream(layout) ||
        reader.ReadModule(layout, formats) || reader.SkipOther(layout))) {
    ThrowRdbFault("unknown type " + std::to_string(type));
  }
}

std::string ModuleNameOf(std::uint64_t id) {
  constexpr std::string_view kLetters =
      "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789-_";
  std::string name;
  for (int shift = 58; shift >= 10; shift -= 6) name.push_back(kLetters[id >> shift & 63]);
  return name;  // the lowest ten bits are a version
}

void SkipModuleData(RdbDecoder& in) {
  for (std::uint64_t kind = in.Length(); kind != 0; kind = in.Length()) {
    if (kind <= 2) {  // integers
      in.Length();
    } else if (kind <= 4) {  // a float, a double
      in.Integer(kind == 3 ? 4 : 8);
    } else if (kind == kModuleString) {
      in.SkipString();
    } else {
      ThrowRdbFault("invalid data of a module");
    }
  }
}

}  // namespace seshat
