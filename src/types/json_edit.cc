#include "seshat/types/json_edit.h"

#include <fmt/format.h>

#include <algorithm>
#include <bit>
#include <map>
#include <utility>

namespace seshat {
namespace {

// Copies a document in one pass, and enters only the containers that have a target.
// Threads: owned by its user.
class JsonSplicer {
 public:
  JsonSplicer(std::span<const JsonValue> targets, const JsonEdit& edit, JsonWork& work)
      : edit_(edit), work_(work) {
    work.Spend(targets.size() * std::bit_width(targets.size()));
    targets_.reserve(targets.size());
    for (const JsonValue target : targets) {
      targets_.emplace_back(target.bytes().data(), targets_.size());
    }
    std::ranges::sort(targets_);
  }

  std::string Run(JsonValue root, int depth) && {
    constexpr std::size_t kUsualGrowthBytes = 128;
    work_.Require(root.bytes().size());
    work_.SpendOnCopy(root.bytes().size());
    out_.reserve(root.bytes().size() + kUsualGrowthBytes);
    Write(root, depth);
    CheckJsonSize(out_.size(), work_);
    return std::move(out_);
  }

 private:
  bool HasTarget(JsonValue value) const {
    return next_ < targets_.size() && targets_[next_].first <= &value.bytes().back();
  }

  // Pre: HasTarget(value).
  void Write(JsonValue value, int depth) {
    const std::size_t first = next_;
    while (next_ < targets_.size() && targets_[next_].first == value.bytes().data()) ++next_;
    const std::size_t end = next_;
    if (depth > kJsonDepthMax) {
      ThrowError(fmt::format("ERR recursion limit exceeded: at most {} levels", kJsonDepthMax));
    }
    const std::size_t begin = out_.size();
    if (HasTarget(value)) WriteContainer(value, depth);
    for (std::size_t i = first; i < end; ++i) {
      const std::string edited = out_.substr(begin);
      out_.resize(begin);
      edit_(edited.empty() ? value : JsonValue(edited), targets_[i].second, out_);
      work_.SpendOnCopy(edited.size() + out_.size() - begin);
      CheckJsonSize(out_.size(), work_);
    }
  }

  void WriteContainer(JsonValue container, int depth) {
    const std::size_t begin = BeginJsonContainer(container.tag(), out_);
    std::int64_t count = container.count();
    auto uncopied = container.body().begin();
    for (const auto& child : container.children()) {
      work_.Spend(1);
      if (!HasTarget(child.value)) continue;
      out_.append(std::string_view(uncopied, child.value.bytes().begin()));
      uncopied = child.bytes.end();
      const std::size_t value_begin = out_.size();
      Write(child.value, depth + 1);
      if (out_.size() == value_begin) {
        out_.resize(value_begin - (child.bytes.size() - child.value.bytes().size()));
        --count;
      }
      if (!HasTarget(container)) break;
    }
    out_.append(std::string_view(uncopied, container.body().end()));
    EndJsonContainer(begin, count, out_);
  }

  const JsonEdit& edit_;
  JsonWork& work_;
  std::vector<std::pair<const char*, std::size_t>> targets_;  // address and number, ascending
  std::size_t next_ = 0;
  std::string out_;
};

}  // namespace

std::string EditJson(JsonValue root, std::span<const JsonValue> targets, int depth,
                     const JsonEdit& edit, JsonWork& work) {
  return JsonSplicer(targets, edit, work).Run(root, depth);
}

void KeepOutermostJson(std::vector<JsonValue>& values, JsonWork& work) {
  if (values.size() < 2) return;
  work.Spend(values.size() * std::bit_width(values.size()));
  std::ranges::sort(values, {}, [](JsonValue value) { return value.bytes().data(); });
  auto kept = values.begin();
  for (const JsonValue value : values) {
    if (value.bytes().data() > &kept->bytes().back()) *++kept = value;
  }
  values.erase(kept + 1, values.end());
}

void MergeJson(JsonValue old, JsonValue patch, JsonWork& work, std::string& out) {
  if (!patch.is_object()) {
    out.append(patch.bytes());
    return;
  }
  const auto patch_count = static_cast<std::uint64_t>(patch.count());
  const auto spend_on_lookup = [&](std::string_view name) {
    work.Spend((1 + std::bit_width(patch_count)) * (2 + name.size() / 32));
  };
  work.Hold(patch_count * kElementOverheadBytes);
  std::map<std::string_view, JsonValue> unused;
  for (const auto& member : patch.children()) {
    spend_on_lookup(member.name);
    unused.emplace(member.name, member.value);
  }
  const std::size_t begin = BeginJsonContainer(JsonTag::kObject, out);
  std::int64_t count = 0;
  // False: the patch has no such member, or no longer.
  const auto apply = [&](std::string_view name, JsonValue before) {
    spend_on_lookup(name);
    const auto change = unused.extract(name);
    if (change && !change.mapped().is_null()) {
      EncodeJsonString(name, out);
      MergeJson(before, change.mapped(), work, out);
      ++count;
    }
    return !change.empty();
  };
  if (old.is_object()) {
    for (const auto& member : old.children()) {
      if (apply(member.name, member.value)) continue;
      out.append(member.bytes);
      ++count;
    }
  }
  for (const auto& member : patch.children()) apply(member.name, JsonValue());
  EndJsonContainer(begin, count, out);
  work.Release(patch_count * kElementOverheadBytes);
}

}  // namespace seshat
