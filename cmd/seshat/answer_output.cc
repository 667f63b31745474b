#include "answer_output.h"

#include <fmt/format.h>
#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <cstdio>
#include <nlohmann/json.hpp>

namespace seshat {
namespace {

using google::protobuf::FieldDescriptor;
using google::protobuf::Message;
using Json = nlohmann::ordered_json;

Json FieldsOf(const Message& message);

// The types that our answers have.
Json ValueOf(const Message& message, const FieldDescriptor& field) {
  const google::protobuf::Reflection& values = *message.GetReflection();
  switch (field.cpp_type()) {
    case FieldDescriptor::CPPTYPE_BOOL:
      return values.GetBool(message, &field);
    case FieldDescriptor::CPPTYPE_STRING:
      return values.GetString(message, &field);
    default:
      return values.GetUInt64(message, &field);
  }
}

Json ListOf(const Message& message, const FieldDescriptor& field) {
  const google::protobuf::Reflection& values = *message.GetReflection();
  Json list = Json::array();
  for (int i = 0; i < values.FieldSize(message, &field); ++i) {
    if (field.cpp_type() == FieldDescriptor::CPPTYPE_MESSAGE) {
      list.push_back(FieldsOf(values.GetRepeatedMessage(message, &field, i)));
    } else if (field.cpp_type() == FieldDescriptor::CPPTYPE_STRING) {
      list.push_back(values.GetRepeatedString(message, &field, i));
    } else {
      list.push_back(values.GetRepeatedUInt64(message, &field, i));
    }
  }
  return list;
}

Json FieldsOf(const Message& message) {
  Json fields = Json::object();
  for (int i = 0; i < message.GetDescriptor()->field_count(); ++i) {
    const FieldDescriptor& field = *message.GetDescriptor()->field(i);
    fields[field.name()] = field.is_repeated() ? ListOf(message, field) : ValueOf(message, field);
  }
  return fields;
}

std::string PageOf(const Json& json) {
  return json.dump(2, ' ', false, Json::error_handler_t::replace) + "\n";
}

std::string_view NameOf(ControlOutcome outcome) {
  switch (outcome) {
    case ControlOutcome::kDone:
      return "done";
    case ControlOutcome::kNotLeader:
      return "not leader";
    case ControlOutcome::kTryAgain:
      return "try again";
    case ControlOutcome::kRefused:
      return "refused";
    case ControlOutcome::kFailed:
      return "failed";
    case ControlOutcome::kUnknown:
      break;
  }
  return "unknown";
}

}  // namespace

std::string ToJson(const Message& message) {
  return PageOf(FieldsOf(message));
}

int PrintNoAnswer(std::string_view command, const Error& why) {
  fmt::print(stderr, "seshat {}: {}\n", command, why.message());
  if (why.code() == ErrorCode::kUnavailable || why.code() == ErrorCode::kDeadlineExceeded) {
    fmt::print(stderr, "Is a node running there? --addr gives another internal address.\n");
  }
  return 2;
}

int PrintAnswer(std::string_view command, const Result<OperatorAnswer>& answer,
                const Message* response, std::string_view good, bool as_json) {
  if (!answer) return PrintNoAnswer(command, answer.error());
  const bool is_done = answer->outcome == ControlOutcome::kDone;
  if (as_json) {
    Json json = {{"outcome", NameOf(answer->outcome)}};
    if (is_done && response != nullptr) json.update(FieldsOf(*response));
    json["problem"] = answer->problem;
    fmt::print("{}", PageOf(json));
  } else if (is_done) {
    fmt::print("{}\n", good);
  }
  if (!is_done) {
    fmt::print(stderr, "seshat {}: {}{}\n", command,
               answer->outcome == ControlOutcome::kUnknown ? "outcome unknown: " : "",
               answer->problem);
  }
  return is_done ? 0 : 1;
}

std::string SizeText(std::uint64_t bytes) {
  const auto value = static_cast<double>(bytes);
  if (bytes < 1 << 10) return fmt::format("{} bytes", bytes);
  if (bytes < 1 << 20) return fmt::format("{:.1f} KiB", value / (1 << 10));
  if (bytes < 1 << 30) return fmt::format("{:.1f} MiB", value / (1 << 20));
  return fmt::format("{:.1f} GiB", value / (1 << 30));
}

}  // namespace seshat
