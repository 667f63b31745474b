#include "seshat/types/json_value.h"

#include <fmt/format.h>

namespace seshat {
namespace {

template <typename T>
void AppendTagged(JsonTag tag, T number, std::string& out) {
  EncodeJsonTag(tag, out);
  out.append(reinterpret_cast<const char*>(&number), sizeof number);
}

std::partial_ordering CompareJsonNumbers(JsonValue one, JsonValue other) {
  if (one.is_double() || other.is_double()) return one.ToDouble() <=> other.ToDouble();
  if (one.is_int64() && other.is_int64()) return one.int64() <=> other.int64();
  if (one.tag() == other.tag()) return one.uint64() <=> other.uint64();
  return one.tag() <=> other.tag();
}

}  // namespace

void JsonValue::ThrowDamaged() {
  ThrowCorruption("a JSON document does not decode");
}

std::string_view JsonValue::TypeName() const {
  if (is_number()) return is_double() ? "number" : "integer";
  if (is_container()) return is_array() ? "array" : "object";
  if (is_string()) return "string";
  return is_null() ? "null" : "boolean";
}

double JsonValue::ToDouble() const {
  if (is_double()) return Load<double>(1);
  return is_int64() ? static_cast<double>(int64()) : static_cast<double>(uint64());
}

std::optional<JsonValue> JsonValue::FindMember(std::string_view name, JsonWork& work) const {
  std::optional<JsonValue> found;
  std::uint64_t units = 1;
  for (const auto& member : children()) {
    ++units;
    if (member.name.size() != name.size()) continue;
    units += name.size() / 32;
    // Names often share a prefix, so the last byte saves most calls of memcmp.
    if (name.empty() || (member.name.back() == name.back() && member.name == name)) {
      found = member.value;
      break;
    }
  }
  work.Spend(units);
  return found;
}

std::size_t JsonValue::OffsetOf(std::int64_t index, JsonWork& work) const {
  if (index == count()) return body().size();
  work.Spend(1 + static_cast<std::uint64_t>(index));
  std::string_view rest = body();
  for (; index > 0; --index) rest.remove_prefix(JsonValue(rest).bytes().size());
  return body().size() - rest.size();
}

std::partial_ordering CompareJson(JsonValue one, JsonValue other, JsonWork& work) {
  if (one.is_number() && other.is_number()) return CompareJsonNumbers(one, other);
  if (one.is_string() && other.is_string()) {
    work.SpendOnCopy(std::min(one.text().size(), other.text().size()));
    return one.text() <=> other.text();
  }
  if ((one.is_boolean() && other.is_boolean()) || (one.is_null() && other.is_null())) {
    return one.tag() <=> other.tag();
  }
  return std::partial_ordering::unordered;
}

bool EqualJson(JsonValue one, JsonValue other, JsonNumbers numbers, JsonWork& work) {
  work.Spend(2);
  if (!one.is_container()) {
    return (numbers == JsonNumbers::kByValue || one.is_double() == other.is_double()) &&
           std::is_eq(CompareJson(one, other, work));
  }
  if (one.tag() != other.tag() || one.count() != other.count()) return false;
  JsonChildren others = other.children();
  for (const auto& child : one.children()) {
    if (others == JsonChildren::end()) return false;
    work.SpendOnCopy(child.name.size());
    const std::optional<JsonValue> counterpart =
        child.name == (*others).name ? (*others).value : other.FindMember(child.name, work);
    if (!counterpart || !EqualJson(child.value, *counterpart, numbers, work)) return false;
    ++others;
  }
  return true;
}

void EncodeJsonTag(JsonTag tag, std::string& out) {
  out.push_back(static_cast<char>(tag));
}

// No shorter forms: a counter that changed its size would move all later bytes of its document.
void EncodeJsonInteger(std::int64_t number, std::string& out) {
  if (!std::in_range<std::int32_t>(number)) return AppendTagged(JsonTag::kInt64, number, out);
  AppendTagged(JsonTag::kInt32, static_cast<std::int32_t>(number), out);
}

void EncodeJsonUint64(std::uint64_t number, std::string& out) {
  AppendTagged(JsonTag::kUint64, number, out);
}

void EncodeJsonDouble(double number, std::string& out) {
  AppendTagged(JsonTag::kDouble, number, out);
}

void EncodeJsonString(std::string_view text, std::string& out) {
  constexpr auto kShort = static_cast<std::size_t>(JsonTag::kShortString);
  if (text.size() < kShort) {
    out.push_back(static_cast<char>(kShort + text.size()));
  } else {
    AppendTagged(JsonTag::kString, static_cast<std::uint32_t>(text.size()), out);
  }
  out.append(text);
}

std::size_t BeginJsonContainer(JsonTag tag, std::string& out) {
  AppendTagged(tag, std::uint64_t{0}, out);
  return out.size() - JsonValue::kContainerHeadBytes;
}

void EndJsonContainer(std::size_t begin, std::int64_t count, std::string& out) {
  const std::uint32_t head[] = {
      static_cast<std::uint32_t>(out.size() - begin - JsonValue::kContainerHeadBytes),
      static_cast<std::uint32_t>(count)};
  std::memcpy(out.data() + begin + 1, head, sizeof head);
}

void CheckJsonSize(std::size_t bytes, const JsonWork& work) {
  if (bytes > kJsonBytesMax) {
    ThrowError(fmt::format("ERR JSON document exceeds the limit of {} bytes", kJsonBytesMax));
  }
  work.Require(bytes);
}

}  // namespace seshat
