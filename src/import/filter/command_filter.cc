#include "filter/command_filter.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>

#include "command_words.h"
#include "seshat/base/integer_text.h"

namespace seshat {

bool IsCommandOfForeignType(std::string_view name) {
  return IsAnyOf(name.substr(0, name.find('.') + 1),
                 {"bf.", "cf.", "cms.", "json.", "tdigest.", "topk.", "ts."}) ||
         IsAnyOf(name, {"ardel", "ardelrange", "arinsert", "armset", "arring", "arseek", "arset",
                        "vadd", "vrem", "vsetattr"});
}

bool CommandFilter::Apply(std::string_view name, bool target_has_it) {
  // These reach beyond the selected database.
  if (IsAnyOf(name, {"flushall", "function"})) return true;
  if (name == "swapdb") return OnSwap();
  if (name == "copy") return OnCopy();
  if (name == "move") return OnMove(Number(2), Word(1), {"DEL", Word(1)});

  if (IsJsonCommand(name) && target_has_it) return OnKeys(name);
  if (IsCommandOfForeignType(name)) return OnForeignType(name);
  if (name == "flushdb" || !target_has_it) return filter_.IncludesDatabase(database_);
  return OnKeys(name);
}

bool CommandFilter::OnKeys(std::string_view name) {
  const std::size_t size = words_.size();
  if (IsAnyOf(name, {"del", "unlink"})) return OnEach(1, size, 1);
  if (IsAnyOf(name, {"mset", "msetnx"})) return OnEach(1, size, 2);
  if (name == "json.mset") return OnEach(1, size, 3);
  if (name == "msetex") {
    if (!OnEach(2, 2 + 2 * std::min(Number(1), size), 2)) return false;
    words_[1] = std::to_string(Number(1) - (size - words_.size()) / 2);
    return true;
  }
  if (IsAnyOf(name, {"rename", "renamenx"})) return OnMove(database_, Word(2), {"DEL", Word(1)});
  if (IsAnyOf(name, {"lmove", "blmove", "rpoplpush", "brpoplpush"})) {
    return OnMove(database_, Word(2), {IsAnyOf(Word(3), {"left"}) ? "LPOP" : "RPOP", Word(1)});
  }
  if (name == "smove") {
    if (Writes(database_, Word(1))) return OnMove(database_, Word(2), {"SREM", Word(1), Word(3)});
    words_ = {"SADD", Word(2), Word(3)};
  }
  if (IsAnyOf(name, {"sdiffstore", "sinterstore", "sunionstore", "pfmerge"})) {
    return OnStore(1, 2, size);
  }
  if (IsAnyOf(name, {"zdiffstore", "zinterstore", "zunionstore"})) {
    return OnStore(1, 3, 3 + std::min(Number(2), size));
  }
  if (IsAnyOf(name, {"zrangestore", "geosearchstore"})) return OnStore(1, 2, 3);
  if (name == "bitop") return OnStore(2, 3, size);
  if (name == "georadius") return OnGeoRadius(6);
  if (name == "georadiusbymember") return OnGeoRadius(5);
  if (name == "sort") return OnSort();
  // Redis replicates the effects of these instead.
  if (IsAnyOf(name, {"blmpop", "blpop", "brpop", "bzmpop", "bzpopmax", "bzpopmin", "lmpop",
                     "migrate", "xreadgroup", "zmpop"})) {
    return Refuse("is not supported while keys are left out");
  }
  return Writes(database_, Word(IsAnyOf(name, {"xgroup", "pfdebug"}) ? 2 : 1));
}

bool CommandFilter::OnForeignType(std::string_view name) {
  const std::size_t step = IsAnyOf(name, {"json.mset", "ts.madd"}) ? 3 : words_.size();
  for (std::size_t i = 1; i < words_.size(); i += step) {
    if (!Writes(database_, words_[i])) continue;
    if (!filter_.selection.skips_unsupported) return true;
    report_.LeftOut(database_, words_[i], "has a type that the target lacks");
  }
  return false;
}

bool CommandFilter::OnSwap() {
  const bool is_copied = filter_.IncludesDatabase(Number(1));
  if (is_copied == filter_.IncludesDatabase(Number(2))) return is_copied;
  return Refuse(
      fmt::format("takes data from database {}, which is left out", Number(is_copied ? 2 : 1)));
}

bool CommandFilter::OnCopy() {
  return Writes(DestinationOfCopy(words_, database_), Word(2)) && Reads(1);
}

bool CommandFilter::OnSort() {
  const SortCall sort = ParseSortCall(words_);
  if (sort.destination == 0 || !OnStore(sort.destination, 1, 2)) return false;
  if (!filter_.HasPatterns() || !(sort.has_weights || sort.gets_other_keys)) return true;
  return Refuse("may take data from keys that are left out, through BY or GET");
}

bool CommandFilter::OnGeoRadius(std::size_t first_option) {
  std::size_t destination = 0;
  for (std::size_t i = first_option; i < words_.size(); ++i) {
    if (IsAnyOf(words_[i], {"store", "storedist"})) destination = ++i;
  }
  return destination != 0 && OnStore(destination, 1, 2);
}

bool CommandFilter::OnEach(std::size_t first, std::size_t end, std::size_t step) {
  if (end > words_.size() || (end - first) % step != 0) return Refuse("is malformed");
  std::size_t kept = first;
  for (std::size_t i = first; i < end; i += step) {
    if (!Writes(database_, words_[i])) continue;
    for (std::size_t j = i; j < i + step; ++j) words_[kept++].swap(words_[j]);
  }
  words_.erase(words_.begin() + static_cast<std::ptrdiff_t>(kept),
               words_.begin() + static_cast<std::ptrdiff_t>(end));
  return kept > first;
}

bool CommandFilter::OnStore(std::size_t destination, std::size_t first, std::size_t end) {
  if (!Writes(database_, Word(destination))) return false;
  for (std::size_t i = first; i < end; ++i) {
    if (!Reads(i)) return false;
  }
  return true;
}

bool CommandFilter::OnMove(std::uint64_t to_database, const std::string& to, CommandWords removal) {
  if (Writes(to_database, to)) return Reads(1);
  words_ = std::move(removal);
  return Writes(database_, words_[1]);
}

bool CommandFilter::Writes(std::uint64_t database, const std::string& name) {
  return filter_.Admit(database, name, report_);
}

bool CommandFilter::Reads(std::size_t index) {
  return filter_.Includes(database_, Word(index)) ||
         Refuse(fmt::format("takes data from {}, which is left out",
                            DescribeKey(database_, Word(index))));
}

bool CommandFilter::Refuse(std::string why) {
  refusal_ = std::move(why);
  return false;
}

const std::string& CommandFilter::Word(std::size_t index) const {
  static const std::string none;
  return index < words_.size() ? words_[index] : none;
}

std::uint64_t CommandFilter::Number(std::size_t index) const {
  return static_cast<std::uint64_t>(ParseInteger(Word(index)).value_or(0));
}

}  // namespace seshat
