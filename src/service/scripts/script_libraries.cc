// ScriptRunner: FUNCTION LIST, STATS, DUMP and RESTORE. Source: Redis 7.0.15, functions.c.
#include <utility>

#include "scripts/script_runner.h"
#include "seshat/base/ascii_case.h"
#include "seshat/base/glob_pattern.h"

namespace seshat {
namespace {

Reply FlagNames(const ScriptFlags& flags) {
  std::vector<Reply> names;
  const auto add = [&](bool is_set, std::string_view name) {
    if (is_set) names.push_back(Reply::Simple(name));
  };
  add(flags.no_writes, "no-writes");
  add(flags.allow_oom, "allow-oom");
  add(flags.allow_stale, "allow-stale");
  add(flags.no_cluster, "no-cluster");
  add(flags.allow_cross_slot_keys, "allow-cross-slot-keys");
  return Reply::Set(std::move(names));
}

}  // namespace

Reply ScriptRunner::ListLibraries(Arguments arguments) {
  std::optional<std::string_view> pattern;
  bool has_code = false;
  for (std::size_t i = 2; i < arguments.size(); ++i) {
    const bool is_code = EqualsIgnoringCase(arguments[i], "withcode") && !has_code;
    if (is_code) {
      has_code = true;
    } else if (!EqualsIgnoringCase(arguments[i], "libraryname") || pattern) {
      return Reply::Error("ERR Unknown argument " + std::string(arguments[i]));
    } else if (i + 1 == arguments.size()) {
      return Reply::Error("ERR library name argument was not given");
    } else {
      pattern = arguments[++i];
    }
  }
  ReadLibraries();
  std::vector<Reply> libraries;
  for (const auto& [name, library] : libraries_) {
    if (pattern && !MatchesGlob(*pattern, name, LetterCase::kIgnored)) continue;
    std::vector<Reply> functions;
    for (const ScriptFunction& function : library.functions) {
      functions.push_back(
          Reply::Map({Reply::Bulk("name"), Reply::Bulk(function.name), Reply::Bulk("description"),
                      function.description ? Reply::Bulk(*function.description) : Reply::Null(),
                      Reply::Bulk("flags"), FlagNames(function.flags)}));
    }
    std::vector<Reply> facts = {Reply::Bulk("library_name"), Reply::Bulk(name),
                                Reply::Bulk("engine"),       Reply::Bulk("LUA"),
                                Reply::Bulk("functions"),    Reply::Array(std::move(functions))};
    if (has_code) {
      facts.push_back(Reply::Bulk("library_code"));
      facts.push_back(Reply::Bulk(library.text.body));
    }
    libraries.push_back(Reply::Map(std::move(facts)));
  }
  return Reply::Array(std::move(libraries));
}

Reply ScriptRunner::CountFunctions(Arguments /*arguments*/) {
  ReadLibraries();
  return ScriptStatistics(Reply::Null(), CountLibraries());
}

LibraryCounts ScriptRunner::CountLibraries() const {
  LibraryCounts counts{.libraries = libraries_.size()};
  for (const auto& [name, library] : libraries_) counts.functions += library.functions.size();
  return counts;
}

Reply ScriptRunner::DumpLibraries(Arguments /*arguments*/) {
  return Reply::Bulk(DumpTexts(Take(round_->Texts(TextKind::kLibrary))));
}

// All of them, or none.
Reply ScriptRunner::RestoreLibraries(Arguments arguments) {
  if (arguments.size() > 4) {
    return Reply::Error(
        "ERR unknown subcommand or wrong number of arguments for 'restore'. Try FUNCTION HELP.");
  }
  const std::string_view policy = arguments.size() == 4 ? arguments[3] : "append";
  const bool flushes = EqualsIgnoringCase(policy, "flush");
  const bool replaces = EqualsIgnoringCase(policy, "replace");
  if (!flushes && !replaces && !EqualsIgnoringCase(policy, "append")) {
    return Reply::Error(
        "ERR Wrong restore policy given, value should be either FLUSH, APPEND or REPLACE.");
  }
  const std::expected<std::vector<std::string>, Reply> texts = ReadDumpedTexts(arguments[2]);
  if (!texts) return texts.error();
  ReadLibraries();
  const std::vector<std::string> old = Take(round_->Texts(TextKind::kLibrary));
  const auto clear = [&] {
    libraries_.clear();
    Take(round_->ClearTexts(TextKind::kLibrary));
  };
  if (flushes) clear();
  for (const std::string& text : *texts) {
    Reply added = AddLibrary(text, replaces);
    if (!added.IsError()) continue;
    std::erase(added.text, '\'');  // as Redis words it here
    clear();
    for (const std::string& before : old) AddLibrary(before, false);
    return added;
  }
  return Reply::Ok();
}

}  // namespace seshat
