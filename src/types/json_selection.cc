// The evaluating half of json_path.h. It goes segment by segment over lists of values, so the stack
// grows with the sum of the depths of filters and document, not with their product.
#include <algorithm>
#include <utility>

#include "json_filter.h"
#include "json_scanner.h"
#include "seshat/types/json_path.h"

namespace seshat {
namespace {

// Threads: owned by its user.
class JsonSelection {
 public:
  using Values = std::vector<JsonValue>;
  using Selectors = std::span<const JsonSelector>;

  JsonSelection(JsonValue root, JsonWork& work) : root_(root), work_(work) {}

  Values Select(JsonValue from, Selectors rest) {
    Values values;
    if (const std::optional<JsonValue> start = FollowSingular(from, rest)) Add(*start, values);
    while (!rest.empty() && !values.empty()) {
      std::size_t count = 1;
      while (rest[count - 1].joins_next) ++count;
      work_.Spend(count);
      if (rest[0].is_recursive) {
        Values containers;
        for (const JsonValue value : values) AddContainers(value, containers);
        Release(std::exchange(values, std::move(containers)));
      }
      Values selected;
      for (const JsonValue value : values) {
        for (const JsonSelector& selector : rest.first(count)) Apply(selector, value, selected);
      }
      Release(std::exchange(values, std::move(selected)));
      rest = rest.subspan(count);
    }
    return values;
  }

 private:
  static constexpr std::uint64_t kMatchBytes = 32;

  struct Evaluated {
    bool exists = false;
    std::optional<JsonValue> value = {};  // if there is exactly one
  };

  void Add(JsonValue value, Values& values) {
    work_.Spend(12);
    work_.Hold(kMatchBytes);
    values.push_back(value);
  }
  void Release(const Values& values) { work_.Release(values.size() * kMatchBytes); }

  void AddContainers(JsonValue value, Values& values) {
    work_.Spend(1);
    if (!value.is_container()) return;
    Add(value, values);
    for (const auto& child : value.children()) AddContainers(child.value, values);
  }

  std::optional<JsonValue> FindChild(const JsonSelector& selector, JsonValue value) {
    if (selector.kind == JsonSelector::Kind::kName) {
      return value.is_object() ? value.FindMember(selector.name, work_) : std::nullopt;
    }
    if (!value.is_array()) return std::nullopt;
    std::int64_t index = *selector.index;
    // As in Redis, an index before the array means its first element.
    if (index < 0) index = std::max<std::int64_t>(index + value.count(), 0);
    if (index >= value.count()) return std::nullopt;
    return JsonValue(value.body().substr(value.OffsetOf(index, work_)));
  }

  // Consumes the leading selectors that need no list. Most paths have no others.
  std::optional<JsonValue> FollowSingular(std::optional<JsonValue> value, Selectors& rest) {
    for (; value && !rest.empty() && rest[0].IsSingular(); rest = rest.subspan(1)) {
      value = FindChild(rest[0], *value);
    }
    return value;
  }

  void Apply(const JsonSelector& selector, JsonValue value, Values& out) {
    work_.Spend(1);
    if (selector.kind <= JsonSelector::Kind::kIndex) {
      if (const std::optional<JsonValue> child = FindChild(selector, value)) Add(*child, out);
    } else if (selector.kind == JsonSelector::Kind::kSlice) {
      if (value.is_array() && selector.step != 0) Slice(selector, value, out);
    } else if (value.is_container()) {
      for (const auto& child : value.children()) {
        if (!selector.filter || Passes(*selector.filter, child.value)) Add(child.value, out);
      }
    } else if (selector.filter && Passes(*selector.filter, value)) {
      Add(value, out);  // as in Redis, a filter tests a scalar itself
    }
  }

  void Slice(const JsonSelector& slice, JsonValue array, Values& out) {
    const bool ascends = slice.step > 0;
    const std::int64_t least = ascends ? 0 : -1;
    const std::int64_t most = array.count() + least;
    const auto bound = [&](std::optional<std::int64_t> index, std::int64_t otherwise) {
      if (!index) return otherwise;
      return std::clamp(*index < 0 ? *index + array.count() : *index, least, most);
    };
    const std::int64_t start = bound(slice.index, ascends ? least : most);
    const std::int64_t end = bound(slice.end, ascends ? most : least);
    const std::int64_t first = ascends ? start : end + 1;
    const std::int64_t last = ascends ? end - 1 : start;
    work_.Spend(2);
    if (first > last) return;
    const std::ptrdiff_t begin = std::ssize(out);
    // A division for each element would take several times the work that is counted.
    const std::int64_t stride = std::min(ascends ? slice.step : -slice.step, array.count() + 1);
    std::int64_t next = ascends ? first : first + ((last - first) % stride);
    std::int64_t index = 0;
    for (const auto& child : array.children()) {
      if (index > last) break;
      work_.Spend(1);
      if (index++ != next) continue;
      Add(child.value, out);
      next += stride;
    }
    if (!ascends) std::reverse(out.begin() + begin, out.end());
  }

  Evaluated Evaluate(const JsonOperand& operand, JsonValue current) {
    work_.Spend(1);
    if (!operand.literal.empty()) return {true, JsonValue(operand.literal)};
    Selectors rest = operand.selectors;
    const auto start = FollowSingular(operand.is_absolute ? root_ : current, rest);
    if (!start || rest.empty()) return {start.has_value(), start};
    const Values values = Select(*start, rest);
    Release(values);
    return {!values.empty(), values.size() == 1 ? std::optional(values[0]) : std::nullopt};
  }

  bool Passes(const JsonFilter& filter, JsonValue current) {
    work_.Spend(3);
    return Holds(filter, current) != filter.is_negated;
  }

  bool Holds(const JsonFilter& filter, JsonValue current) {
    using Kind = JsonFilter::Kind;
    if (!filter.parts.empty()) {
      const bool decisive = filter.kind == Kind::kOr;
      for (const JsonFilter& part : filter.parts) {
        if (Passes(part, current) == decisive) return decisive;
      }
      return !decisive;
    }
    const Evaluated left = Evaluate(filter.left, current);
    if (filter.kind == Kind::kExists) return left.exists;
    const Evaluated right = Evaluate(filter.right, current);
    if (!left.value || !right.value) return filter.kind == Kind::kNotEqual;
    return Compare(filter, *left.value, *right.value);
  }

  bool Compare(const JsonFilter& filter, JsonValue left, JsonValue right) {
    using Kind = JsonFilter::Kind;
    switch (filter.kind) {
      case Kind::kEqual:
        return EqualJson(left, right, JsonNumbers::kByValue, work_);
      case Kind::kNotEqual:
        return !EqualJson(left, right, JsonNumbers::kByValue, work_);
      case Kind::kLess:
        return std::is_lt(CompareJson(left, right, work_));
      case Kind::kLessOrEqual:
        return std::is_lteq(CompareJson(left, right, work_));
      case Kind::kGreater:
        return std::is_gt(CompareJson(left, right, work_));
      case Kind::kGreaterOrEqual:
        return std::is_gteq(CompareJson(left, right, work_));
      default:
        return left.is_string() && right.is_string() && Matches(filter, left.text(), right.text());
    }
  }

  // An invalid pattern that comes from the document matches nothing.
  bool Matches(const JsonFilter& filter, std::string_view text, std::string_view pattern) {
    constexpr std::uint64_t kUnitsOfException = 12000;
    try {
      if (filter.regex) return filter.regex->Search(text, work_);
      return JsonRegex(pattern, work_).Search(text, work_);
    } catch (const JsonSyntaxError&) {
      work_.Spend(kUnitsOfException);
      return false;
    }
  }

  const JsonValue root_;
  JsonWork& work_;
};

}  // namespace

std::vector<JsonValue> SelectJson(JsonValue root, std::span<const JsonSelector> selectors,
                                  JsonWork& work) {
  return JsonSelection(root, work).Select(root, selectors);
}

}  // namespace seshat
