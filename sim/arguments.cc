#include "arguments.h"

#include <algorithm>
#include <charconv>
#include <chrono>
#include <cstdio>
#include <string_view>
#include <system_error>
#include <vector>

#include <fmt/format.h>

#include "seshat/base/slot.h"

namespace seshat {
namespace {

constexpr std::string_view kUsage =
    "usage: seshat-sim --seed N | --seeds A..B [--nodes N] [--seconds N] "
    "[--mode safety|liveness|shards|archive] [--shards N] [--ttl-clients N] [--jobs N] [--trace] "
    "[--without FAULT]... [--only FAULT[,FAULT]...]\n"
    "       seshat-sim --list-faults\n"
    "       seshat-sim --script FILE|-\n"
    "       seshat-sim --check-appends FILE\n";

std::optional<std::uint64_t> ParseNumber(std::string_view text) {
  std::uint64_t value = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), value);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return value;
}

bool ParseSeeds(std::string_view text, Arguments& arguments) {
  const std::size_t dots = text.find("..");
  if (dots == std::string_view::npos) return false;
  const auto first = ParseNumber(text.substr(0, dots));
  const auto last = ParseNumber(text.substr(dots + 2));
  if (!first || !last || *last < *first) return false;
  arguments.first_seed = *first;
  arguments.last_seed = *last;
  return true;
}

// All faults but these, which are separated by commas, do not happen.
bool ParseOnly(std::string_view names, Arguments& arguments) {
  std::vector<Fault> only;
  while (!names.empty()) {
    const std::size_t end = std::min(names.find(','), names.size());
    const std::optional<Fault> fault = ParseFault(names.substr(0, end));
    if (!fault) return false;
    only.push_back(*fault);
    names.remove_prefix(std::min(end + 1, names.size()));
  }
  for (const Fault fault : Faults()) {
    const bool is_chosen = std::ranges::find(only, fault) != only.end();
    if (!is_chosen) arguments.options.without.push_back(fault);
  }
  return !only.empty();
}

bool ParseOption(std::string_view name, std::string_view value, Arguments& arguments) {
  if (name == "--seeds") return ParseSeeds(value, arguments);
  if (name == "--script") {
    arguments.script = value;
    return !value.empty();
  }
  if (name == "--check-appends") {
    arguments.append_history = value;
    return !value.empty();
  }
  if (name == "--without") {
    const std::optional<Fault> fault = ParseFault(value);
    if (fault) arguments.options.without.push_back(*fault);
    return fault.has_value();
  }
  if (name == "--only") return ParseOnly(value, arguments);
  if (name == "--mode") {
    const std::optional<SimMode> mode = ParseMode(value);
    if (mode) arguments.options.mode = *mode;
    return mode.has_value();
  }
  const auto number = ParseNumber(value);
  if (!number) return false;
  if (name == "--seed") {
    arguments.first_seed = arguments.last_seed = *number;
  } else if (name == "--nodes") {
    arguments.options.nodes = *number;
    return *number >= 1 && *number <= 1000;
  } else if (name == "--shards") {
    arguments.options.shards = *number;
    return *number >= 1 && *number <= kSlotCount;
  } else if (name == "--ttl-clients") {
    arguments.options.ttl_clients = *number;
    return *number <= 64;
  } else if (name == "--seconds") {
    arguments.options.faults_for = std::chrono::seconds(*number);
    return *number >= 1 && *number <= 3600;
  } else if (name == "--jobs") {
    arguments.jobs = *number;
    return *number >= 1 && *number <= 256;
  } else {
    return false;
  }
  return true;
}

}  // namespace

std::optional<Arguments> ParseArguments(int argc, char** argv) {
  Arguments arguments;
  for (int i = 1; i < argc; ++i) {
    const std::string_view name = argv[i];
    if (name == "--trace") {
      arguments.options.prints_trace = true;
      continue;
    }
    if (name == "--list-faults") {
      arguments.lists_faults = true;
      continue;
    }
    if (i + 1 >= argc || !ParseOption(name, argv[i + 1], arguments)) {
      fmt::print(stderr, "wrong argument: {}\n{}", name, kUsage);
      return std::nullopt;
    }
    ++i;
  }
  const SimOptions& options = arguments.options;
  if (!options.HasShards() && (options.nodes > 9 || options.shards > 1)) {
    fmt::print(stderr, "more than 9 nodes or 1 shard need --mode shards or archive\n");
    return std::nullopt;
  }
  return arguments;
}

}  // namespace seshat
