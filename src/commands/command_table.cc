#include "seshat/commands/command_table.h"

#include <algorithm>
#include <bit>
#include <cstdint>
#include <string>

#include "command_groups.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/check.h"
#include "seshat/base/integer_text.h"
#include "seshat/commands/expiry_hold.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

// Redis quotes at most this much of a client's name and arguments.
constexpr std::size_t kQuotedBytesMax = 128;

// FNV-1a over the lower-case letters.
std::size_t HashName(std::string_view name) {
  std::uint32_t hash = 2166136261;
  for (char c : name) hash = (hash ^ static_cast<unsigned char>(ToLower(c))) * 16777619;
  return hash ^ (hash >> 16);
}

const CommandSpec* FindSubcommand(const CommandSpec& container, std::string_view name) {
  for (const CommandSpec& spec : container.subcommands) {
    if (EqualsIgnoringCase(name, spec.Name())) return &spec;
  }
  return nullptr;
}

bool Fits(int arity, std::size_t count) {
  const auto least = static_cast<std::size_t>(arity < 0 ? -arity : arity);
  return arity < 0 ? count >= least : count == least;
}

std::string_view Quotable(std::string_view text, std::size_t bytes_max) {
  return QuotableText(text).substr(0, bytes_max);
}

Reply UnknownCommand(Arguments arguments) {
  std::string quoted;
  for (std::size_t i = 1; i < arguments.size() && quoted.size() < kQuotedBytesMax; ++i) {
    const std::size_t room = kQuotedBytesMax - quoted.size();
    quoted.append("'").append(Quotable(arguments[i], room)).append("' ");
  }
  std::string text = "ERR unknown command '";
  text.append(Quotable(arguments[0], kQuotedBytesMax))
      .append("', with args beginning with: ")
      .append(quoted);
  return ErrorQuoting(std::move(text));
}

Reply UnknownSubcommand(const CommandSpec& container, Arguments arguments) {
  std::string text = "ERR unknown subcommand '";
  text.append(Quotable(arguments[1], kQuotedBytesMax)).append("'. Try ");
  for (char c : container.full_name) text.push_back(ToUpper(c));
  text.append(" HELP.");
  return ErrorQuoting(std::move(text));
}

}  // namespace

CommandTable::CommandTable(const std::vector<std::span<const CommandSpec>>& rows) {
  for (std::span<const CommandSpec> part : rows) {
    for (const CommandSpec& spec : part) sorted_.push_back(&spec);
  }
  std::ranges::sort(sorted_, {}, &CommandSpec::full_name);
  // At least half of the buckets are empty: one probe finds nearly every name.
  buckets_.resize(std::bit_ceil(sorted_.size() * 4));
  for (const CommandSpec* spec : sorted_) {
    SESHAT_CHECK_MSG(Find(spec->full_name) == nullptr, spec->full_name);
    std::size_t bucket = HashName(spec->full_name) % buckets_.size();
    while (buckets_[bucket] != nullptr) bucket = (bucket + 1) % buckets_.size();
    buckets_[bucket] = spec;
  }
}

const CommandSpec* CommandTable::Find(std::string_view name) const {
  const std::size_t mask = buckets_.size() - 1;
  for (std::size_t bucket = HashName(name) & mask; buckets_[bucket] != nullptr;
       bucket = (bucket + 1) & mask) {
    if (EqualsIgnoringCase(name, buckets_[bucket]->full_name)) return buckets_[bucket];
  }
  return nullptr;
}

const CommandSpec* CommandTable::FindByFullName(std::string_view full_name) const {
  const std::size_t bar = full_name.find('|');
  const CommandSpec* spec = Find(full_name.substr(0, bar));
  if (spec == nullptr || bar == std::string_view::npos) return spec;
  return FindSubcommand(*spec, full_name.substr(bar + 1));
}

std::expected<const CommandSpec*, Reply> CommandTable::Resolve(Arguments arguments,
                                                               FeatureLevel level) const {
  const CommandSpec* spec = Find(arguments[0]);
  if (spec == nullptr || spec->level > level) return std::unexpected(UnknownCommand(arguments));
  if (!spec->subcommands.empty() && arguments.size() > 1) {
    const CommandSpec* subcommand = FindSubcommand(*spec, arguments[1]);
    if (subcommand == nullptr || subcommand->level > level) {
      return std::unexpected(UnknownSubcommand(*spec, arguments));
    }
    spec = subcommand;
  }
  const bool is_old = spec->data.arity_before_level3 != 0 && level < kFeatureLevelBounded;
  const int arity = is_old ? spec->data.arity_before_level3 : spec->arity;
  if (!Fits(arity, arguments.size())) return std::unexpected(WrongArity(spec->full_name));
  return spec;
}

std::vector<std::span<const CommandSpec>> DataCommands() {
  return {BitmapCommands(),   ExpiryHoldCommands(),       GeoCommands(),
          HashCommands(),     HashFieldTtlCommands(),     HyperLogLogCommands(),
          JsonReadCommands(), JsonWriteCommands(),        KeyCommands(),
          ListCommands(),     RevisionCommands(),         SetCommands(),
          SortCommands(),     SortedSetAlgebraCommands(), SortedSetCommands(),
          StreamCommands(),   StreamGroupCommands(),      StreamReferenceCommands(),
          StringCommands()};
}

bool FitsArity(const CommandSpec& spec, std::size_t count) {
  return Fits(spec.arity, count);
}

std::vector<std::string_view> KeysOf(const CommandSpec& spec, Arguments arguments) {
  if (spec.find_keys != nullptr) return spec.find_keys(arguments);
  std::vector<std::string_view> keys;
  const auto count = static_cast<int>(arguments.size());
  const KeyPositions& at = spec.keys;
  const int last = at.last < 0 ? count + at.last : at.last;
  if (at.first > 0 && last < count) {
    for (int i = at.first; i <= last; i += at.step) {
      keys.push_back(arguments[static_cast<std::size_t>(i)]);
    }
  }
  if (at.count_at > 0) {
    const auto begin = static_cast<std::size_t>(at.count_at) + 1;
    if (arguments.size() < begin) return {};
    const std::int64_t wanted = ParseInteger(arguments[begin - 1]).value_or(0);
    // The command will refuse such a call, so none of its arguments is a key.
    if (wanted <= 0 || static_cast<std::uint64_t>(wanted) > arguments.size() - begin) return {};
    const Arguments counted = arguments.subspan(begin, static_cast<std::size_t>(wanted));
    keys.insert(keys.end(), counted.begin(), counted.end());
  }
  return keys;
}

}  // namespace seshat
