// The stored encoding of JSON. Each value begins with its kind and size, so a path skips what it
// does not need, and nothing is decoded into a tree. Source: docs/formats.md#json.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <cstring>
#include <iterator>
#include <optional>
#include <string>
#include <string_view>

#include "seshat/types/json_work.h"

namespace seshat {

inline constexpr int kJsonDepthMax = 128;                            // of arrays and objects
inline constexpr std::size_t kJsonBytesMax = std::size_t{64} << 20;  // encoded

// The first byte of a value. The numbers are on disk.
enum class JsonTag : std::uint8_t {
  kNull = 0,
  kFalse = 1,
  kTrue = 2,
  kInt32 = 3,
  kInt64 = 4,
  kUint64 = 5,
  kDouble = 6,
  kString = 7,
  kArray = 8,
  kObject = 9,
  kShortString = 128,  // plus its size
};

class JsonChildren;

// A view of one encoded value.
// Errors: throws StoreFailure if the bytes are damaged.
// Threads: a value type. Lifetime: of the bytes.
class JsonValue {
 public:
  static constexpr std::size_t kStringHeadBytes = 5;     // tag, size
  static constexpr std::size_t kContainerHeadBytes = 9;  // tag, size, count

  JsonValue() : bytes_("\0", 1) {}  // null
  // The value that `bytes` begin with. Paths spend most of their time here.
  [[gnu::always_inline]] explicit JsonValue(std::string_view bytes) : bytes_(bytes) {
    if (bytes.empty()) ThrowDamaged();
    const std::size_t size =
        is_short_string() ? 1 + (static_cast<std::size_t>(tag()) & 127) : SizeByTag();
    if (size > bytes.size()) ThrowDamaged();
    bytes_ = {bytes.data(), size};
  }

  std::string_view bytes() const { return bytes_; }
  JsonTag tag() const { return static_cast<JsonTag>(bytes_[0]); }
  bool is_null() const { return tag() == JsonTag::kNull; }
  bool is_true() const { return tag() == JsonTag::kTrue; }
  bool is_boolean() const { return is_true() || tag() == JsonTag::kFalse; }
  bool is_int64() const { return tag() == JsonTag::kInt32 || tag() == JsonTag::kInt64; }
  bool is_double() const { return tag() == JsonTag::kDouble; }
  bool is_number() const { return tag() >= JsonTag::kInt32 && tag() <= JsonTag::kDouble; }
  bool is_string() const { return is_short_string() || tag() == JsonTag::kString; }
  bool is_array() const { return tag() == JsonTag::kArray; }
  bool is_object() const { return tag() == JsonTag::kObject; }
  bool is_container() const { return is_array() || is_object(); }
  std::string_view TypeName() const;  // as in JSON.TYPE

  // Pre, of each of the following: the value is of that kind.
  std::int64_t int64() const {
    return tag() == JsonTag::kInt32 ? Load<std::int32_t>(1) : Load<std::int64_t>(1);
  }
  std::uint64_t uint64() const { return Load<std::uint64_t>(1); }
  double ToDouble() const;  // any number
  std::string_view text() const { return bytes_.substr(is_short_string() ? 1 : kStringHeadBytes); }
  std::int64_t count() const { return Load<std::uint32_t>(kStringHeadBytes); }
  std::string_view body() const { return bytes_.substr(kContainerHeadBytes); }
  JsonChildren children() const;
  std::optional<JsonValue> FindMember(std::string_view name, JsonWork& work) const;
  // Where an array's element begins in body(). Pre: 0 <= index <= count().
  std::size_t OffsetOf(std::int64_t index, JsonWork& work) const;

 private:
  [[noreturn]] static void ThrowDamaged();

  bool is_short_string() const { return tag() >= JsonTag::kShortString; }
  template <typename T>
  T Load(std::size_t offset) const {
    if (offset + sizeof(T) > bytes_.size()) ThrowDamaged();
    T number;
    std::memcpy(&number, bytes_.data() + offset, sizeof number);
    return number;
  }
  [[gnu::always_inline]] std::size_t SizeByTag() const {
    if (tag() <= JsonTag::kTrue) return 1;
    if (is_number()) return tag() == JsonTag::kInt32 ? 5 : 9;
    if (tag() > JsonTag::kObject) ThrowDamaged();
    return (is_container() ? kContainerHeadBytes : kStringHeadBytes) + Load<std::uint32_t>(1);
  }

  std::string_view bytes_;
};

// The members of an object or the elements of an array: a range that is its own iterator.
// Threads: a value type. Lifetime: of the bytes.
class JsonChildren {
 public:
  struct Child {
    std::string_view name = {};   // empty in an array
    std::string_view bytes = {};  // encoded, with the name
    JsonValue value = {};
  };

  [[gnu::always_inline]] explicit JsonChildren(JsonValue container)
      : rest_(container.body()), has_names_(container.is_object()) {
    ++*this;
  }

  JsonChildren begin() const { return *this; }
  static std::default_sentinel_t end() { return {}; }
  bool operator==(std::default_sentinel_t /*end*/) const { return rest_.empty(); }
  const Child& operator*() const { return child_; }
  [[gnu::always_inline]] void operator++() {
    rest_.remove_prefix(child_.bytes.size());
    if (rest_.empty()) return;
    std::size_t name_bytes = 0;
    if (has_names_) {
      const JsonValue name(rest_);
      child_.name = name.is_string() ? name.text() : "";
      name_bytes = name.bytes().size();
    }
    child_.value = JsonValue(rest_.substr(name_bytes));
    child_.bytes = {rest_.data(), name_bytes + child_.value.bytes().size()};
  }

 private:
  std::string_view rest_;
  bool has_names_;
  Child child_;
};

[[gnu::always_inline]] inline JsonChildren JsonValue::children() const {
  return JsonChildren(*this);
}

// The order of two scalars of one kind. All else is unordered.
std::partial_ordering CompareJson(JsonValue one, JsonValue other, JsonWork& work);

enum class JsonNumbers { kByValue, kByValueAndType };  // whether 1 equals 1.0
// The order of members does not matter.
bool EqualJson(JsonValue one, JsonValue other, JsonNumbers numbers, JsonWork& work);

// These append a value to `out`. A member is its name, as a string, and then its value.
void EncodeJsonTag(JsonTag tag, std::string& out);  // null, false or true
void EncodeJsonInteger(std::int64_t number, std::string& out);
void EncodeJsonUint64(std::uint64_t number, std::string& out);  // Pre: it exceeds INT64_MAX.
void EncodeJsonDouble(double number, std::string& out);         // Pre: it is finite.
void EncodeJsonString(std::string_view text, std::string& out);
// Returns the `begin` for EndJsonContainer. Append the children between the two.
std::size_t BeginJsonContainer(JsonTag tag, std::string& out);
void EndJsonContainer(std::size_t begin, std::int64_t count, std::string& out);

// Throws unless a document of this size fits kJsonBytesMax and the budget.
void CheckJsonSize(std::size_t bytes, const JsonWork& work);

}  // namespace seshat
