// LibraryCache: the function libraries that this node has compiled, indexed by function name. The
// rows of shard 1 decide which libraries exist, so an entry may be out of date.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <unordered_map>
#include <utility>
#include <vector>

#include "seshat/clients/command_text.h"
#include "seshat/clients/running_script.h"
#include "seshat/scripting/script_engine.h"

namespace seshat {

// Threads: owned by its user.
class LibraryCache {
 public:
  struct Library {
    LuaLibrary text;
    std::vector<ScriptFunction> functions;
  };
  // Lifetime: until the library is removed or replaced.
  struct Found {
    const Library* library = nullptr;
    const ScriptFunction* function = nullptr;
  };

  LibraryCache() = default;
  LibraryCache(LibraryCache&&) = default;
  LibraryCache& operator=(LibraryCache&&) = default;

  const auto& by_name() const { return libraries_; }
  LibraryCounts counts() const { return counts_; }

  // Null if there is none.
  const Library* Find(std::string_view name) const {
    const auto found = libraries_.find(name);
    return found == libraries_.end() ? nullptr : &found->second;
  }
  // Ignores letter case. Both pointers are null if there is none.
  Found FindFunction(std::string_view name) const {
    const auto found = functions_.find(InLowerCase(name));
    return found == functions_.end() ? Found() : found->second;
  }

  // Replaces the library of the same name.
  void Put(Library library) {
    std::string name = library.text.name;
    Remove(name);
    const Library& added = libraries_.emplace(std::move(name), std::move(library)).first->second;
    for (const ScriptFunction& function : added.functions) {
      functions_.try_emplace(InLowerCase(function.name), Found{&added, &function});
    }
    ++counts_.libraries;
    counts_.functions += added.functions.size();
  }
  // Returns whether it was there.
  bool Remove(std::string_view name) {
    const auto found = libraries_.find(name);
    if (found == libraries_.end()) return false;
    std::erase_if(functions_,
                  [&](const auto& entry) { return entry.second.library == &found->second; });
    --counts_.libraries;
    counts_.functions -= found->second.functions.size();
    libraries_.erase(found);
    return true;
  }

 private:
  std::map<std::string, Library, std::less<>> libraries_;
  std::unordered_map<std::string, Found> functions_;  // by lower-case name
  LibraryCounts counts_;
};

}  // namespace seshat
