#include "seshat/admin/operator_output.h"

#include <google/protobuf/descriptor.h>
#include <google/protobuf/message.h>

#include <charconv>
#include <cstdint>
#include <nlohmann/json.hpp>

#include "seshat/v1/cluster.pb.h"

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
    case FieldDescriptor::CPPTYPE_MESSAGE:
      return FieldsOf(values.GetMessage(message, &field));
    case FieldDescriptor::CPPTYPE_INT64:
      return values.GetInt64(message, &field);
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

std::string PageOf(ControlOutcome outcome, const Json& fields, std::string_view problem) {
  Json json = {{"outcome", NameOf(outcome)}};
  json.update(fields);
  json["problem"] = problem;
  return PageOf(json);
}

}  // namespace

std::string GroupName(GroupId group) {
  if (group == kSystemGroup) return "system";
  if (group == kFirstDataGroup) return "data";
  return "shard " + std::to_string(group.value());
}

std::optional<GroupId> ParseGroupName(std::string_view text) {
  if (text == "system") return kSystemGroup;
  if (text == "data") return kFirstDataGroup;
  std::uint64_t number = 0;
  const auto [end, error] = std::from_chars(text.data(), text.data() + text.size(), number);
  if (error != std::errc() || end != text.data() + text.size()) return std::nullopt;
  return GroupId(number);
}

std::string ToJson(const Message& message) {
  return PageOf(FieldsOf(message));
}

std::string ToJson(ControlOutcome outcome, const Message* result, std::string_view problem) {
  return PageOf(outcome, result != nullptr ? FieldsOf(*result) : Json::object(), problem);
}

std::string ToJson(const TransferAnswer& answer, GroupId group, const v1::StatusReport& status) {
  std::string leader_admin_address;
  for (const v1::MemberReport& member : status.nodes()) {
    if (answer.outcome == ControlOutcome::kNotLeader && member.node_id() == answer.leader.value()) {
      leader_admin_address = member.admin_address();
    }
  }
  return PageOf(answer.outcome,
                {{"group_id", group.value()},
                 {"group", GroupName(group)},
                 {"node_id", answer.node.value()},
                 {"leader", answer.leader.value()},
                 {"leader_admin_address", leader_admin_address}},
                answer.problem);
}

std::string ToJson(const SnapshotAnswer& answer) {
  return PageOf(answer.outcome,
                {{"node_id", answer.node.value()},
                 {"name", answer.name},
                 {"size_bytes", answer.size_bytes},
                 {"took_ms", answer.took_ms},
                 {"is_behind", answer.is_behind}},
                answer.problem);
}

std::string ToJson(const MemberAnswer& answer, NodeId answering) {
  return PageOf(answer.outcome, {{"node_id", answering.value()}}, answer.problem);
}

}  // namespace seshat
