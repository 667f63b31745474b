// Forwarded commands, event polls and questions about shards. What decodes must encode to something
// that decodes, and a reply in it must be fit to send to a client.
#include <google/protobuf/stubs/logging.h>

#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

#include "events/event_pages.h"
#include "seshat/base/check.h"
#include "seshat/resp/reply_encoder.h"
#include "seshat/routing/peer_messages.h"
#include "support/fuzz_seeds.h"

namespace seshat {
namespace {

constexpr EventPoll kPoll{.first_session = 1, .interest = Interest::kKeys};

std::vector<std::string> Seeds() {
  const auto events = std::make_shared<ClientEvents>();
  events->served.push_back(
      {.session = 1, .number = 2, .reply = Reply::Map({Reply::Bulk("k"), Reply::Double(1.5)})});
  events->messages.push_back({false, "channel", "text"});
  events->changes.push_back({.key = "k"});
  events->changes.back().events.push_back({'g', "del"});
  EventPage page;
  page.entries.push_back(events);
  NodeAnswer answer{.first_session = 1, .script = ScriptStatus{.name = "f", .command = {"fcall"}}};
  answer.led[kFirstDataGroup].databases[0] = {2, 1};
  ForwardRequest request;
  request.commands = {"command"};
  ForwardReply reply;
  reply.replies = {":1\r\n"};
  return {EncodePeerRequest(kPoll),           EncodePeerRequest(NodeQuestion{.wants_shards = true}),
          EncodePage(page, kPoll, NodeId(1)), EncodeNodeAnswer(answer),
          EncodePeerRequest(request),         EncodeForwardReply(reply)};
}

void Fuzz(std::string_view input) {
  const google::protobuf::LogSilencer silencer;  // it logs each string that is not UTF-8
  const std::string bytes(input);
  const PeerRequest request = DecodePeerRequest(bytes).value_or(PeerRequest());
  if (const auto* const poll = std::get_if<EventPoll>(&request)) {
    SESHAT_CHECK(
        std::holds_alternative<EventPoll>(DecodePeerRequest(EncodePeerRequest(*poll)).value()));
  }
  if (const auto* const forwarded = std::get_if<ForwardRequest>(&request)) {
    const PeerRequest again = DecodePeerRequest(EncodePeerRequest(*forwarded)).value();
    SESHAT_CHECK(std::get<ForwardRequest>(again).commands == forwarded->commands);
  }
  if (const auto reply = DecodeForwardReply(bytes)) {
    SESHAT_CHECK(DecodeForwardReply(EncodeForwardReply(*reply)).value().replies == reply->replies);
  }
  if (const auto answer = DecodeNodeAnswer(bytes)) {
    SESHAT_CHECK(DecodeNodeAnswer(EncodeNodeAnswer(*answer)).has_value());
  }
  const auto polled = DecodePage(bytes);
  if (!polled) return;
  SESHAT_CHECK(DecodePage(EncodePage(polled->page, kPoll, polled->leader)).has_value());
  std::string out;
  for (const auto& events : polled->page.entries) {
    for (const ServedClient& served : events->served) {
      EncodeReply(served.reply, RespVersion::kResp2, out);
      EncodeReply(served.reply, RespVersion::kResp3, out);
    }
  }
}

}  // namespace
}  // namespace seshat

extern "C" int LLVMFuzzerInitialize(int* argc, char*** argv) {
  seshat::WriteFuzzSeeds(*argc, *argv, seshat::Seeds());
  return 0;
}

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  seshat::Fuzz({reinterpret_cast<const char*>(data), size});
  return 0;
}
