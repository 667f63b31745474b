#include "answer_output.h"

#include <fmt/format.h>

#include <cstdio>

namespace seshat {

int PrintNoAnswer(std::string_view command, const Error& why) {
  fmt::print(stderr, "seshat {}: {}\n", command, why.message());
  if (why.code() == ErrorCode::kUnavailable || why.code() == ErrorCode::kDeadlineExceeded) {
    fmt::print(stderr, "Is a node running there? --addr gives another internal address.\n");
  }
  return 2;
}

int PrintAnswer(std::string_view command, const Result<OperatorAnswer>& answer,
                std::string_view good, const AnswerAsJson& to_json) {
  if (!answer) return PrintNoAnswer(command, answer.error());
  const bool is_done = answer->outcome == ControlOutcome::kDone;
  if (to_json) {
    fmt::print("{}", to_json(*answer));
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
