// Changes of encoded JSON. They build new bytes, so an error leaves the document as it was.
#pragma once

#include <cstddef>
#include <functional>
#include <span>
#include <string>
#include <vector>

#include "seshat/types/json_value.h"

namespace seshat {

// Appends to `out` the value that replaces `old`, which is targets[target]; nothing removes it.
using JsonEdit = std::function<void(JsonValue old, std::size_t target, std::string& out)>;

// `root` after `edit` of each target. Inner targets come first, and a repeated one is edited again,
// so `old` includes those edits. `depth`: of what an edit adds, counted from the target's place.
// Pre: there are targets, all in `root`. None that is removed is repeated, or is the root.
// Errors: throws an error reply if the result is too large or too deep.
std::string EditJson(JsonValue root, std::span<const JsonValue> targets, int depth,
                     const JsonEdit& edit, JsonWork& work);

// Removes the values that repeat another one or lie within it. Pre: they are of one document.
void KeepOutermostJson(std::vector<JsonValue>& values, JsonWork& work);

// Appends `old` with `patch` applied. Source: RFC 7396.
void MergeJson(JsonValue old, JsonValue patch, JsonWork& work, std::string& out);

}  // namespace seshat
