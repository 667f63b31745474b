// How the commands that ask a running node print what it answers.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "seshat/rpc/operator_client.h"

namespace google::protobuf {
class Message;
}  // namespace google::protobuf

namespace seshat {

// All fields by their names, in the order of the .proto file.
std::string ToJson(const google::protobuf::Message& message);

// For a command that no node has answered. Gives its exit status, 2.
int PrintNoAnswer(std::string_view command, const Error& why);

// What came of a change: as JSON the outcome, what `response` has once it is done, and the problem;
// else `good`, or the problem on standard error. Gives the exit status: 0 when done, 1 when not, 2
// when no node has answered.
int PrintAnswer(std::string_view command, const Result<OperatorAnswer>& answer,
                const google::protobuf::Message* response, std::string_view good, bool as_json);

// "12 bytes", "1.5 MiB".
std::string SizeText(std::uint64_t bytes);

}  // namespace seshat
