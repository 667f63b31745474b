#include "connection/served_reply_stage.h"

#include <array>
#include <chrono>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/apply/data_command_table.h"
#include "seshat/apply/reply_delivery.h"
#include "seshat/resp/outcome_replies.h"
#include "seshat/routing/read_stage.h"

namespace seshat {

void ServedReplyStage::Start() {
  if (abandoned()) return Finish();
  if (gives_up_at_ == kNever) {
    if (!client()->memory.Admit(reply_bytes_)) return StartSoon();
    charge_of_reply_.Set(reply_bytes_);
    gives_up_at_ = env().Now() + env().options.request_timeout;
  }
  const std::shared_ptr<const RoutingTable> table = lane().Table(routing().router);
  const ShardRoute* const route = table->FindGroup(group());
  if (route == nullptr) {
    return SettleAll(OutcomeUnknown("the shard has ended, and this node missed the reply"));
  }
  StageSetup read_setup = setup();
  read_setup.owner = nullptr;
  read_setup.started_at = env().Now();
  const auto read = std::make_shared<ReadStage>(std::move(read_setup), table, *route);
  const std::string number = std::to_string(wait_.number);
  read->Add(*DataCommandTable().Find(kReadServedReply),
            std::array{kReadServedReply, std::string_view(number)}, {}, /*is_long=*/false);
  read->AssumeRoomFor(reply_bytes_);
  read->Launch([self = Share(this)](std::vector<Answer> answers) {
    self->OnRead(std::move(answers.front()));
  });
}

void ServedReplyStage::OnRead(Answer answer) {
  if (!answer.reply.IsError()) {
    answer.encoded.empty() ? Settle(0, std::move(answer.reply))
                           : SettleEncoded(0, std::move(answer.encoded));
    return Finish();
  }
  const bool is_gone = answer.reply.IsUnknown();
  if (!is_gone && !env().stopping && env().Now() < gives_up_at_) return StartSoon();
  SettleAll(OutcomeUnknown("the reply could not be read: " + ReasonOf(answer.reply)));
}

void ServedReplyStage::StartSoon() {
  constexpr Duration kPause = std::chrono::milliseconds(10);
  lane().PushAt(env().Now() + kPause, [self = Share(this)] { self->Start(); });
}

}  // namespace seshat
