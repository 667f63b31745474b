#include "seshat/runtime/open_files.h"

#include <gtest/gtest.h>
#include <sys/resource.h>

namespace seshat {
namespace {

TEST(OpenFilesTest, ClientsGetWhatIsWantedWhereItFits) {
  EXPECT_EQ(ShareOpenFiles(10'000 + kTableFiles + kOtherFiles, 10'000),
            (OpenFiles{.clients_max = 10'000, .tables_max = kTableFiles}));
}

TEST(OpenFilesTest, WithFewFilesTheDatabaseAndTheRestKeepAQuarterEach) {
  EXPECT_EQ(ShareOpenFiles(1024, 10'000), (OpenFiles{.clients_max = 512, .tables_max = 256}));
  EXPECT_EQ(ShareOpenFiles(1024, 100), (OpenFiles{.clients_max = 100, .tables_max = 256}));
}

TEST(OpenFilesTest, ManyClientsDoNotTakeWhatTheDatabaseNeeds) {
  EXPECT_EQ(
      ShareOpenFiles(20'000, 50'000),
      (OpenFiles{.clients_max = 20'000 - kTableFiles - kOtherFiles, .tables_max = kTableFiles}));
}

std::size_t PresentLimit() {
  rlimit limit{};
  getrlimit(RLIMIT_NOFILE, &limit);
  return limit.rlim_cur;
}

TEST(FileLimitTest, RaisesTheLimitToWhatIsNeededAndNeverLowersIt) {
  rlimit before{};
  getrlimit(RLIMIT_NOFILE, &before);
  const rlimit low{100, before.rlim_max};
  setrlimit(RLIMIT_NOFILE, &low);

  EXPECT_EQ(RaiseFileLimit(250), 250u);
  EXPECT_EQ(PresentLimit(), 250u);
  EXPECT_EQ(RaiseFileLimit(50), 250u);
}

TEST(FileLimitTest, SaysWhatIsAllowedWhenThatIsNotEnough) {
  // More than the kernel lets even root have.
  const std::size_t allowed = RaiseFileLimit(std::size_t{1} << 40);

  EXPECT_LT(allowed, std::size_t{1} << 40);
  EXPECT_EQ(allowed, PresentLimit());
}

}  // namespace
}  // namespace seshat
