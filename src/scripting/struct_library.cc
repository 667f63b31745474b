// `struct`: packs values into the bytes of a C struct and back.
//
// StructLayout turns a format into fields with offsets. Every number, whether an integer or a
// float, is then 64 bits that are stored in the field's size and byte order.
// Source: the manual of Roberto Ierusalimschy's struct 0.2; sizes are those of 64-bit Linux.
#include <algorithm>
#include <bit>
#include <cctype>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

struct StructField {
  enum class Kind { kSigned, kUnsigned, kFloat, kFiller, kBytes, kZeroEnded, kSetting, kUnknown };
  using enum Kind;

  char letter = 0;
  Kind kind = kUnknown;
  std::size_t size = 0;  // 0 for a string: that of the value
  std::size_t offset = 0;
  bool is_big_endian = false;

  bool IsNumber() const { return kind <= kFloat; }
  // The power of 256 that the byte at `index` has.
  std::size_t WeightOf(std::size_t index) const { return is_big_endian ? size - 1 - index : index; }
};

// With the sizes that they have unless a number follows.
constexpr StructField kStructOptions[] = {
    {'b', StructField::kSigned, 1},   {'B', StructField::kUnsigned, 1},
    {'h', StructField::kSigned, 2},   {'H', StructField::kUnsigned, 2},
    {'i', StructField::kSigned, 4},   {'I', StructField::kUnsigned, 4},
    {'l', StructField::kSigned, 8},   {'L', StructField::kUnsigned, 8},
    {'T', StructField::kUnsigned, 8}, {'f', StructField::kFloat, 4},
    {'d', StructField::kFloat, 8},    {'x', StructField::kFiller, 1},
    {'c', StructField::kBytes, 1},    {'s', StructField::kZeroEnded},
    {' ', StructField::kSetting},     {'<', StructField::kSetting},
    {'>', StructField::kSetting},     {'!', StructField::kSetting}};

// Reads the format in the first argument. Its mistakes are raised only as they are reached.
class StructLayout {
 public:
  explicit StructLayout(lua_State* lua) : lua_(lua), rest_(luaL_checkstring(lua, 1)) {}

  // The next option, placed behind the `used` bytes that precede it.
  std::optional<StructField> Next(std::size_t used) {
    LuaState::Of(lua_).CheckStop(lua_);
    if (rest_.empty()) return std::nullopt;
    const char letter = rest_.front();
    rest_.remove_prefix(1);
    const auto* const known = std::ranges::find(kStructOptions, letter, &StructField::letter);
    StructField field = known == std::end(kStructOptions) ? StructField{letter} : *known;

    if (letter == 'c' || letter == 'i' || letter == 'I') field.size = TakeNumber(field.size);
    if (field.IsNumber() && field.size > 32) {
      luaL_error(lua_, "integral size %d is larger than limit of 32", static_cast<int>(field.size));
    }
    if (letter == '<' || letter == '>') is_big_endian_ = letter == '>';
    if (letter == '!') alignment_max_ = TakeNumber(8);
    if (!std::has_single_bit(alignment_max_)) {
      luaL_error(lua_, "alignment %d is not a power of 2", static_cast<int>(alignment_max_));
    }
    // The format applies this mask to odd sizes too, although it does not align them.
    const std::size_t mask =
        field.IsNumber() ? std::clamp<std::size_t>(field.size, 1, alignment_max_) - 1 : 0;
    field.offset = used + ((mask + 1 - (used & mask)) & mask);
    field.is_big_endian = is_big_endian_;
    return field;
  }

  void RefuseUnknown(const StructField& field) const {
    if (field.kind != StructField::kUnknown) return;
    luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", field.letter));
  }

 private:
  std::size_t TakeNumber(std::size_t otherwise) {
    const std::string_view digits = rest_.substr(0, rest_.find_first_not_of("0123456789"));
    if (digits.empty()) return otherwise;
    rest_.remove_prefix(digits.size());
    int number = 0;
    if (std::from_chars(digits.data(), digits.data() + digits.size(), number).ec != std::errc()) {
      luaL_error(lua_, "integral size overflow");
    }
    return static_cast<std::size_t>(number);
  }

  lua_State* const lua_;
  std::string_view rest_;
  bool is_big_endian_ = std::endian::native == std::endian::big;
  std::size_t alignment_max_ = 1;
};

std::uint64_t BitsOfNumber(double number, const StructField& field) {
  if (field.kind == StructField::kFloat) {
    return field.size == 4 ? std::bit_cast<std::uint32_t>(static_cast<float>(number))
                           : std::bit_cast<std::uint64_t>(number);
  }
  // Numbers out of range give what a cast gives on x86-64.
  if (!(number < 0x1p64)) return 0;
  if (number >= 0) return static_cast<std::uint64_t>(number);
  return static_cast<std::uint64_t>(static_cast<std::int64_t>(std::max(number, -0x1p63)));
}

double NumberOfBytes(std::string_view bytes, const StructField& field) {
  std::uint64_t bits = 0;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const std::uint64_t byte = static_cast<unsigned char>(bytes[i]);
    if (field.WeightOf(i) < 8) bits |= byte << (8 * field.WeightOf(i));
  }
  if (field.kind == StructField::kUnsigned) return static_cast<double>(bits);
  if (field.kind == StructField::kFloat) {
    return field.size == 4 ? std::bit_cast<float>(static_cast<std::uint32_t>(bits))
                           : std::bit_cast<double>(bits);
  }
  const std::size_t unused = 64 - 8 * std::clamp<std::size_t>(field.size, 1, 8);
  return static_cast<double>(static_cast<std::int64_t>(bits << unused) >> unused);
}

int PackStruct(lua_State* lua) {
  StructLayout layout(lua);
  lua_pushnil(lua);  // Errors then call a missing value nil.
  LuaText out(lua);
  int argument = 2;
  while (const std::optional<StructField> field = layout.Next(out.view().size())) {
    layout.RefuseUnknown(*field);
    while (out.view().size() < field->offset) out.Append('\0');
    if (field->IsNumber()) {
      const std::uint64_t bits = BitsOfNumber(luaL_checknumber(lua, argument++), *field);
      for (std::size_t i = 0; i < field->size; ++i) {
        const std::size_t weight = field->WeightOf(i);
        out.Append(weight < 8 ? static_cast<char>(bits >> (8 * weight)) : '\0');
      }
    } else if (field->kind == StructField::kBytes || field->kind == StructField::kZeroEnded) {
      const std::string_view text = CheckText(lua, argument++);
      // As in Redis, the error names the argument after the short one.
      luaL_argcheck(lua, text.size() >= field->size, argument, "string too short");
      out.Append(field->size == 0 ? text : text.substr(0, field->size));
    }
    if (field->kind == StructField::kFiller || field->kind == StructField::kZeroEnded) {
      out.Append('\0');
    }
  }
  out.Push();
  return 1;
}

int UnpackStruct(lua_State* lua) {
  StructLayout layout(lua);
  const std::string_view data = CheckText(lua, 2);
  const lua_Integer first = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
  const int arguments = lua_gettop(lua);
  const auto slice = [&](std::size_t offset, double size) {
    const bool fits =
        offset <= data.size() && size >= 0 && size <= static_cast<double>(data.size() - offset);
    luaL_argcheck(lua, fits, 2, "data string too short");
    return data.substr(offset, static_cast<std::size_t>(size));
  };

  auto used = static_cast<std::size_t>(first - 1);
  while (const std::optional<StructField> field = layout.Next(used)) {
    std::string_view bytes = slice(field->offset, static_cast<double>(field->size));
    luaL_checkstack(lua, 2, "too many results");
    layout.RefuseUnknown(*field);
    if (field->IsNumber()) {
      lua_pushnumber(lua, NumberOfBytes(bytes, *field));
    } else if (field->kind == StructField::kZeroEnded) {
      const std::size_t zero = data.find('\0', field->offset);
      if (zero == std::string_view::npos) luaL_error(lua, "unfinished string in data");
      bytes = data.substr(field->offset, zero + 1 - field->offset);
      PushText(lua, bytes.substr(0, bytes.size() - 1));
    } else if (field->kind == StructField::kBytes) {
      if (field->size == 0) {  // The previous result is the size, and is replaced.
        if (lua_gettop(lua) == arguments || !lua_isnumber(lua, -1)) {
          luaL_error(lua, "format 'c0' needs a previous size");
        }
        bytes = slice(field->offset, lua_tonumber(lua, -1));
        lua_pop(lua, 1);
      }
      PushText(lua, bytes);
    }
    used = field->offset + bytes.size();
  }
  lua_pushnumber(lua, static_cast<lua_Number>(used + 1));
  return lua_gettop(lua) - arguments;
}

int StructSize(lua_State* lua) {
  StructLayout layout(lua);
  std::size_t used = 0;
  while (const std::optional<StructField> field = layout.Next(used)) {
    luaL_argcheck(lua, field->letter != 's', 1, "option 's' has no fixed size");
    luaL_argcheck(lua, field->letter != 'c' || field->size > 0, 1, "option 'c0' has no fixed size");
    // Unlike pack and unpack, size ignores unknown letters and digits.
    if (std::isalnum(static_cast<unsigned char>(field->letter)) == 0) layout.RefuseUnknown(*field);
    used = field->offset + field->size;
  }
  lua_pushnumber(lua, static_cast<lua_Number>(used));
  return 1;
}

constexpr luaL_Reg kStructFunctions[] = {
    {"pack", PackStruct}, {"unpack", UnpackStruct}, {"size", StructSize}, {nullptr, nullptr}};

}  // namespace

void PushStructLibrary(lua_State* lua) {
  lua_newtable(lua);
  luaL_register(lua, nullptr, kStructFunctions);
}

}  // namespace seshat
