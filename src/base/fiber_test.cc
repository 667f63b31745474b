#include "seshat/base/fiber.h"

#include <gtest/gtest.h>

#include <stdexcept>
#include <string>

namespace seshat {
namespace {

TEST(FiberTest, ItRunsOnlyInsideResumeAndKeepsItsStack) {
  std::string steps;
  std::unique_ptr<Fiber> fiber;
  fiber = Fiber::Create(256 << 10, [&] {
    try {
      const std::string kept(100, 'k');
      steps += 'a';
      fiber->Suspend();
      throw std::runtime_error(kept);
    } catch (const std::runtime_error& error) {
      steps += error.what()[99];
    }
  });
  EXPECT_EQ(steps, "");

  fiber->Resume();
  EXPECT_TRUE(fiber->is_suspended());
  steps += 'b';
  fiber->Resume();

  EXPECT_FALSE(fiber->is_suspended());
  EXPECT_EQ(steps, "abk");
}

TEST(FiberTest, WithoutMemoryThereIsNone) {
  EXPECT_EQ(Fiber::Create(std::size_t{1} << 60, [] {}), nullptr);
}

}  // namespace
}  // namespace seshat
