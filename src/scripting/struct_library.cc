// `struct`: packs values into the bytes of a C struct and back. The format is that of Roberto
// Ierusalimschy's struct 0.2; sizes are those of 64-bit Linux.
#include <algorithm>
#include <bit>
#include <cctype>
#include <climits>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <string_view>

#include "lua_libraries.h"
#include "lua_state.h"

namespace seshat {
namespace {

constexpr std::size_t kIntegerBytesMax = 32;
constexpr int kAlignmentMax = 8;

// Goes through a format. Byte order and alignment change on the way.
class FormatReader {
 public:
  FormatReader(lua_State* lua, const char* format) : lua_(lua), next_(format) {}

  // Takes the next option; false at the end.
  bool Next() {
    LuaState::Of(lua_).CheckStop(lua_);
    if (*next_ == '\0') return false;
    option_ = *next_++;
    size_ = ReadSize();
    return true;
  }
  char option() const { return option_; }
  // The option, or 'i' for any kind of integer.
  char kind() const { return std::string_view("bBhHlLTI").contains(option_) ? 'i' : option_; }
  // In bytes; 0 when it depends on the value, or for what is no value.
  std::size_t size() const { return size_; }

  // The padding before this option at `position`.
  std::size_t Padding(std::size_t position) const {
    if (size_ == 0 || option_ == 'c') return 0;
    const std::size_t size = std::min(size_, static_cast<std::size_t>(alignment_));
    return (size - (position & (size - 1))) & (size - 1);
  }

  // Options that are no values: spaces, byte order, alignment.
  void Control() {
    switch (option_) {
      case ' ':
        return;
      case '>':
        order_ = std::endian::big;
        return;
      case '<':
        order_ = std::endian::little;
        return;
      case '!':
        alignment_ = ReadNumber(kAlignmentMax);
        if (alignment_ <= 0 || !std::has_single_bit(static_cast<unsigned>(alignment_))) {
          luaL_error(lua_, "alignment %d is not a power of 2", alignment_);
        }
        return;
      default:
        luaL_argerror(lua_, 1, lua_pushfstring(lua_, "invalid format option '%c'", option_));
    }
  }

  // From the machine's order to the format's, or back.
  void Order(char* bytes, std::size_t size) const {
    if (order_ != std::endian::native) std::reverse(bytes, bytes + size);
  }
  bool little() const { return order_ == std::endian::little; }

 private:
  int ReadNumber(int otherwise) {
    if (!IsDigit(*next_)) return otherwise;
    int number = 0;
    while (IsDigit(*next_)) {
      const int digit = *next_++ - '0';
      if (number > (INT_MAX - digit) / 10) luaL_error(lua_, "integral size overflow");
      number = 10 * number + digit;
    }
    return number;
  }
  static bool IsDigit(char c) { return c >= '0' && c <= '9'; }

  std::size_t ReadSize() {
    switch (option_) {
      case 'B':
      case 'b':
      case 'x':
        return 1;
      case 'H':
      case 'h':
        return 2;
      case 'L':
      case 'l':
      case 'T':
      case 'd':
        return 8;
      case 'f':
        return 4;
      case 'c':
        return static_cast<std::size_t>(ReadNumber(1));
      case 'i':
      case 'I': {
        const int size = ReadNumber(4);
        if (size > static_cast<int>(kIntegerBytesMax)) {
          luaL_error(lua_, "integral size %d is larger than limit of %d", size,
                     static_cast<int>(kIntegerBytesMax));
        }
        return static_cast<std::size_t>(size);
      }
      default:
        return 0;
    }
  }

  lua_State* const lua_;
  const char* next_;
  char option_ = 0;
  std::size_t size_ = 0;
  std::endian order_ = std::endian::native;
  int alignment_ = 1;
};

// What a C cast gives on x86 where the standard leaves it open.
std::uint64_t IntegerBits(double number) {
  constexpr double kHalf = 9223372036854775808.0;  // 2^63
  if (number >= kHalf && number < 2 * kHalf) return static_cast<std::uint64_t>(number);
  if (number >= -kHalf && number < kHalf) {
    return static_cast<std::uint64_t>(static_cast<std::int64_t>(number));
  }
  return number < 0 ? std::uint64_t{1} << 63 : 0;
}

void PackInteger(std::uint64_t value, const FormatReader& format, LuaText& out) {
  char bytes[kIntegerBytesMax];
  for (std::size_t i = 0; i < format.size(); ++i, value >>= 8) {
    bytes[format.little() ? i : format.size() - 1 - i] = static_cast<char>(value & 0xff);
  }
  out.Append({bytes, format.size()});
}

template <typename Float>
void PackFloat(double number, const FormatReader& format, LuaText& out) {
  char bytes[sizeof(Float)];
  const auto value = static_cast<Float>(number);
  std::memcpy(bytes, &value, sizeof(Float));
  format.Order(bytes, sizeof(Float));
  out.Append({bytes, sizeof(Float)});
}

int PackStruct(lua_State* lua) {
  FormatReader format(lua, luaL_checkstring(lua, 1));
  lua_pushnil(lua);  // errors call a missing value nil
  LuaText out(lua);
  int argument = 2;
  while (format.Next()) {
    for (std::size_t i = format.Padding(out.view().size()); i > 0; --i) out.Append('\0');
    switch (format.kind()) {
      case 'i':
        PackInteger(IntegerBits(luaL_checknumber(lua, argument++)), format, out);
        break;
      case 'x':
        out.Append('\0');
        break;
      case 'f':
        PackFloat<float>(luaL_checknumber(lua, argument++), format, out);
        break;
      case 'd':
        PackFloat<double>(luaL_checknumber(lua, argument++), format, out);
        break;
      case 'c':
      case 's': {
        luaL_checkstring(lua, argument);
        const std::string_view text = TextAt(lua, argument++);
        const std::size_t size = format.size() == 0 ? text.size() : format.size();
        luaL_argcheck(lua, text.size() >= size, argument, "string too short");
        out.Append(text.substr(0, size));
        if (format.option() == 's') out.Append('\0');
        break;
      }
      default:
        format.Control();
    }
  }
  out.Push();
  return 1;
}

double UnpackInteger(std::string_view bytes, const FormatReader& format) {
  std::uint64_t value = 0;
  for (std::size_t i = 0; i < bytes.size(); ++i) {
    const char byte = bytes[format.little() ? bytes.size() - 1 - i : i];
    value = value << 8 | static_cast<unsigned char>(byte);
  }
  if (std::isupper(static_cast<unsigned char>(format.option()))) return static_cast<double>(value);
  if (!bytes.empty() && bytes.size() < 8) {
    const std::uint64_t sign = ~std::uint64_t{0} << (8 * bytes.size() - 1);
    if ((value & sign) != 0) value |= sign;
  }
  return static_cast<double>(static_cast<std::int64_t>(value));
}

template <typename Float>
double UnpackFloat(const char* bytes, const FormatReader& format) {
  char ordered[sizeof(Float)];
  std::memcpy(ordered, bytes, sizeof(Float));
  format.Order(ordered, sizeof(Float));
  Float value;
  std::memcpy(&value, ordered, sizeof(Float));
  return value;
}

// "c0": the size is the number that was read last; takes it from the stack.
std::size_t TakeSize(lua_State* lua, int& results, std::size_t bytes_left) {
  if (results == 0 || !lua_isnumber(lua, -1)) {
    luaL_error(lua, "format 'c0' needs a previous size");
  }
  const double size = lua_tonumber(lua, -1);
  lua_pop(lua, 1);
  --results;
  luaL_argcheck(lua, size >= 0 && size <= static_cast<double>(bytes_left), 2,
                "data string too short");
  return static_cast<std::size_t>(size);
}

int UnpackStruct(lua_State* lua) {
  FormatReader format(lua, luaL_checkstring(lua, 1));
  luaL_checkstring(lua, 2);
  const std::string_view data = TextAt(lua, 2);
  const lua_Integer first = luaL_optinteger(lua, 3, 1);
  luaL_argcheck(lua, first > 0, 3, "offset must be 1 or greater");
  auto position = static_cast<std::size_t>(first) - 1;
  int results = 0;
  while (format.Next()) {
    position += format.Padding(position);
    std::size_t size = format.size();
    luaL_argcheck(lua, size <= data.size() && position <= data.size() - size, 2,
                  "data string too short");
    luaL_checkstack(lua, 2, "too many results");
    const std::string_view rest = data.substr(position);
    switch (format.kind()) {
      case 'i':
        lua_pushnumber(lua, UnpackInteger(rest.substr(0, size), format));
        ++results;
        break;
      case 'x':
        break;
      case 'f':
        lua_pushnumber(lua, UnpackFloat<float>(rest.data(), format));
        ++results;
        break;
      case 'd':
        lua_pushnumber(lua, UnpackFloat<double>(rest.data(), format));
        ++results;
        break;
      case 'c':
        if (size == 0) size = TakeSize(lua, results, rest.size());
        lua_pushlstring(lua, rest.data(), size);
        ++results;
        break;
      case 's': {
        const std::size_t end = rest.find('\0');
        if (end == std::string_view::npos) luaL_error(lua, "unfinished string in data");
        lua_pushlstring(lua, rest.data(), end);
        ++results;
        size = end + 1;
        break;
      }
      default:
        format.Control();
    }
    position += size;
  }
  lua_pushnumber(lua, static_cast<lua_Number>(position + 1));
  return results + 1;
}

int StructSize(lua_State* lua) {
  FormatReader format(lua, luaL_checkstring(lua, 1));
  std::size_t position = 0;
  while (format.Next()) {
    position += format.Padding(position);
    if (format.option() == 's') luaL_argerror(lua, 1, "option 's' has no fixed size");
    if (format.option() == 'c' && format.size() == 0) {
      luaL_argerror(lua, 1, "option 'c0' has no fixed size");
    }
    if (!std::isalnum(static_cast<unsigned char>(format.option()))) format.Control();
    position += format.size();
  }
  lua_pushnumber(lua, static_cast<lua_Number>(position));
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
