#include "runtime/open_files.h"

#include <gtest/gtest.h>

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

}  // namespace
}  // namespace seshat
