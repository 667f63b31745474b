#include "seshat/rpc/operator_proof.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace seshat {
namespace {

using ::testing::HasSubstr;

constexpr std::string_view kMethod = "/seshat.v1.Cluster/Status";
constexpr UnixMillis kNow{1'700'000'000'999};
const std::string kSecret(32, 's');

UnixMillis SecondsLater(std::int64_t seconds) {
  return {kNow.value + 1000 * seconds};
}

// Made by Python's hmac: what other programs send.
TEST(OperatorProofTest, LooksAsDocumented) {
  EXPECT_EQ(MakeOperatorProof(kSecret, kMethod, kNow),
            "Seshat 1700000000 "
            "37f7abfac0fed87036989fb0b0f22ea08f21907d92c74a51c8171236b5160459");
}

TEST(OperatorProofTest, HoldsForFiveMinutesBothWays) {
  const std::string proof = MakeOperatorProof(kSecret, kMethod, kNow);

  for (const std::int64_t later : {0, 300, -300}) {
    EXPECT_EQ(RefuseOperatorProof({kSecret}, kMethod, proof, SecondsLater(later)), "") << later;
  }
  EXPECT_THAT(RefuseOperatorProof({kSecret}, kMethod, proof, SecondsLater(301)),
              HasSubstr("made 301 s ago by this node's clock"));
  EXPECT_THAT(RefuseOperatorProof({kSecret}, kMethod, proof, SecondsLater(-301)),
              HasSubstr("made 301 s from now"));
}

TEST(OperatorProofTest, ProvesOneMethodAndOneSecret) {
  const std::string proof = MakeOperatorProof(kSecret, kMethod, kNow);

  EXPECT_NE(RefuseOperatorProof({kSecret}, "/seshat.v1.Cluster/AddMember", proof, kNow), "");
  EXPECT_NE(RefuseOperatorProof({std::string(32, 't')}, kMethod, proof, kNow), "");
}

TEST(OperatorProofTest, TheNextSecretCountsOnlyIfItIsSet) {
  const std::string proof = MakeOperatorProof("next", kMethod, kNow);

  EXPECT_EQ(RefuseOperatorProof({kSecret, "next"}, kMethod, proof, kNow), "");
  EXPECT_NE(RefuseOperatorProof({kSecret}, kMethod, MakeOperatorProof("", kMethod, kNow), kNow),
            "");
}

TEST(OperatorProofTest, WhatIsNoProofIsRefusedAndTheWordsSayWhatToDo) {
  const std::string proof = MakeOperatorProof(kSecret, kMethod, kNow);
  for (const std::string& text :
       {std::string(), std::string("Seshat"), std::string("Seshat "), std::string("Basic YTpi"),
        proof.substr(0, proof.size() - 1), proof + "0", "seshat" + proof.substr(6),
        std::string("Seshat 99999999999999999999 ") + proof.substr(18),
        std::string("Seshat 1700000001 ") + proof.substr(18)}) {
    EXPECT_THAT(RefuseOperatorProof({kSecret}, kMethod, text, kNow),
                HasSubstr("--cluster-secret-file"))
        << text;
  }
}

}  // namespace
}  // namespace seshat
