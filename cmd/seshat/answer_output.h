// How the commands that ask a running node print what it answers.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>

#include "seshat/admin/answer_json.h"
#include "seshat/rpc/operator_client.h"

namespace seshat {

// For a command that no node has answered. Gives its exit status, 2.
int PrintNoAnswer(std::string_view command, const Error& why);

// Empty if the command prints text.
using AnswerAsJson = std::function<std::string(const OperatorAnswer&)>;

// Prints the outcome of a change: its JSON, or `good` when it is done. A problem goes to standard
// error. Returns the exit status: 0 when done, 1 when not, 2 when no node has answered.
int PrintAnswer(std::string_view command, const Result<OperatorAnswer>& answer,
                std::string_view good, const AnswerAsJson& to_json);

// "12 bytes", "1.5 MiB".
std::string SizeText(std::uint64_t bytes);

}  // namespace seshat
