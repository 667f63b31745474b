#include "seshat/admin/operator_output.h"

#include <gtest/gtest.h>

namespace seshat {
namespace {

TEST(GroupNamesTest, NamesAndNumbersAreBothUnderstood) {
  EXPECT_EQ(ParseGroupName("system"), kSystemGroup);
  EXPECT_EQ(ParseGroupName("data"), kFirstDataGroup);
  EXPECT_EQ(ParseGroupName("1"), kFirstDataGroup);
  EXPECT_EQ(ParseGroupName("12"), GroupId(12));
  EXPECT_EQ(GroupName(GroupId(12)), "shard 12");
}

TEST(GroupNamesTest, WhatNamesNoGroupIsRefused) {
  for (const std::string_view text :
       {"", "Data", "data ", "shard 2", "-1", "+1", "1x", "18446744073709551616"}) {
    EXPECT_EQ(ParseGroupName(text), std::nullopt) << text;
  }
}

}  // namespace
}  // namespace seshat
