// What the commands share that talk to a running node: finding it, retrying, waiting and printing.
// They exit with 0 when the request is done, 1 when it is not, and 2 when no node answers.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "commands.h"
#include "seshat/admin/operator_output.h"
#include "seshat/rpc/operator_client.h"
#include "seshat/v1/cluster.pb.h"

namespace seshat {

// As SetAction. Adds the flags that name the node and the secret, and --json.
void SetOperatorAction(CLI::App& command,
                       std::function<CommandResult(const OperatorClient&, bool as_json)> action);

std::unexpected<CommandFailure> NoAnswer(const Error& why);

bool IsDone(const Result<OperatorAnswer>& answer);

// Prints the outcome of a request: by `to_json` if there is one, else `success` if it is done.
using AnswerAsJson = std::function<std::string(const OperatorAnswer&)>;
CommandResult PrintAnswer(const Result<OperatorAnswer>& answer, std::string_view success,
                          const AnswerAsJson& to_json);

struct ChangeProgress {
  std::string text;
  std::optional<double> done = {};  // 0 to 1, if it is known
};

// Shows progress on standard error: a line with a bar on a terminal, else a line whenever the text
// changes.
// Threads: owned by its caller.
class ProgressLine {
 public:
  ProgressLine();
  // Clears the line.
  ~ProgressLine();
  ProgressLine(const ProgressLine&) = delete;
  ProgressLine& operator=(const ProgressLine&) = delete;

  void Show(const ChangeProgress& progress);

 private:
  const bool is_terminal_;
  std::string last_text_;
};

// A request with an unknown outcome is sent again only if it is idempotent.
enum class Idempotent { kNo, kYes };
using SendRequest = std::function<Result<OperatorAnswer>()>;

// Repeats a request that fails for about 5 s, which outlasts an election.
Result<OperatorAnswer> SendWithRetries(Idempotent idempotent, const SendRequest& send);
// The same, and waits without a limit while another change is in progress.
Result<OperatorAnswer> SendInTurn(Idempotent idempotent, const SendRequest& send);

// Polls the status of `node` and shows `progress_of` it, until that is empty. If the command is
// interrupted, the change continues. Errors: `node` has not answered for 30 s.
Result<OperatorAnswer> AwaitChange(
    const OperatorClient& node,
    const std::function<std::optional<ChangeProgress>(const v1::StatusReport&)>& progress_of);

}  // namespace seshat
