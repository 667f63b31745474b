#include <gtest/gtest.h>

#include <string>
#include <variant>

#include "seshat/routing/peer_messages.h"
#include "seshat/v1/forward.pb.h"

namespace seshat {
namespace {

// As release e162202 writes it.
std::string ReleasedRequest(std::uint32_t kind) {
  v1::ForwardRequest message;
  message.set_version(1);
  message.set_group_id(7);
  message.add_commands("name");
  message.set_resp_version(2);
  message.set_kind(kind);
  return message.SerializeAsString();
}

TEST(PeerMessagesTest, RequestsHaveTheBytesOfEarlierReleases) {
  EXPECT_EQ(EncodePeerRequest(TransactionQuestion{GroupId(7), "name"}), ReleasedRequest(3));
  EXPECT_EQ(EncodePeerRequest(ForwardRequest{
                .group = GroupId(7), .commands = {"name"}, .kind = ForwardKind::kReads}),
            ReleasedRequest(2));
}

TEST(PeerMessagesTest, EachKindOfRequestDecodesToItsType) {
  EXPECT_EQ(std::get<ForwardRequest>(DecodePeerRequest(ReleasedRequest(1)).value()).kind,
            ForwardKind::kUpkeep);
  EXPECT_EQ(std::get<TransactionQuestion>(DecodePeerRequest(ReleasedRequest(3)).value()).name,
            "name");
  const std::string poll = EncodePeerRequest(EventPoll{.after = LogIndex(9)});
  EXPECT_EQ(std::get<EventPoll>(DecodePeerRequest(poll).value()).after, LogIndex(9));
  const std::string question = EncodePeerRequest(NodeQuestion{.wants_shards = true});
  EXPECT_TRUE(std::get<NodeQuestion>(DecodePeerRequest(question).value()).wants_shards);
}

TEST(PeerMessagesTest, WhatIsUnknownIsNoRequest) {
  EXPECT_FALSE(DecodePeerRequest(ReleasedRequest(6)).has_value());
  EXPECT_TRUE(
      std::holds_alternative<std::monostate>(DecodePeerRequest(std::string(1, '\0')).value()));
}

}  // namespace

}  // namespace seshat
