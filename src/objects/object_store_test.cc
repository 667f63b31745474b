// The contract of the port. tests/process/test_s3.py runs it against real S3 servers too.
#include "seshat/ports/object_store.h"

#include <fmt/format.h>
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/stat.h>

#include <chrono>
#include <cstdlib>
#include <filesystem>
#include <fstream>
#include <future>
#include <memory>
#include <string>
#include <vector>

#include "s3_signature.h"
#include "seshat/base/byte_text.h"
#include "seshat/base/hmac.h"
#include "seshat/objects/memory_object_store.h"
#include "seshat/objects/open_store.h"

namespace seshat {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

class FolderStoreTest : public testing::Test {
 protected:
  void TearDown() override { std::filesystem::remove_all(root_); }

  std::vector<std::string> Names(std::string_view prefix, std::string_view after = "") {
    const auto objects = ListAllObjects(*store_, prefix, after);
    if (!objects) return {objects.error().message()};
    std::vector<std::string> names;
    for (const ListedObject& object : *objects) names.push_back(object.name);
    return names;
  }

  const std::string id_ = ToHex(UnpredictableBytes(8));
  const std::filesystem::path root_ = std::filesystem::temp_directory_path() / id_;
  std::shared_ptr<ObjectStore> store_ = *OpenObjectStore({.url = root_ / ""});
};

class ObjectStoreTest : public FolderStoreTest, public testing::WithParamInterface<std::string> {
 protected:
  void SetUp() override {
    if (GetParam() == "memory") store_ = std::make_shared<MemoryObjectStore>();
    if (GetParam() != "s3") return;
    store_ = OpenObjectStore({.url = "s3://bucket/a b+c&d:\u00e9/" + id_,
                              .s3_endpoint = std::getenv("TEST_S3_ENDPOINT")})
                 .value();
  }
};

std::vector<std::string> StoreKinds() {
  if (std::getenv("TEST_S3_ENDPOINT") != nullptr) return {"s3"};
  return {"memory", "folder"};
}
INSTANTIATE_TEST_SUITE_P(All, ObjectStoreTest, testing::ValuesIn(StoreKinds()));

TEST_P(ObjectStoreTest, PutReplacesAndDeleteCanBeRepeated) {
  for (const std::string& content : {UnpredictableBytes(2 << 20), std::string()}) {
    ASSERT_TRUE(store_->Put("a/b", content));
    EXPECT_TRUE(store_->Get("a/b") == content);
  }

  EXPECT_TRUE(store_->Delete("a/b"));
  EXPECT_TRUE(store_->Delete("a/b"));
  EXPECT_EQ(store_->Get("a/b").error().code(), ErrorCode::kNotFound);
  EXPECT_THAT(store_->Get("a/b").error().message(), HasSubstr("a/b"));
  EXPECT_THAT(Names(""), IsEmpty());
}

TEST_P(ObjectStoreTest, ListSelectsByPrefixAndStart) {
  EXPECT_THAT(Names(""), IsEmpty());
  for (const char* name : {"b/x/1", "a/y/1", "a/x/2", "a/x/1", "ab"})
    ASSERT_TRUE(store_->Put(name, ""));

  EXPECT_THAT(Names("a"), ElementsAre("a/x/1", "a/x/2", "a/y/1", "ab"));
  EXPECT_THAT(Names("a/x/", "a/"), ElementsAre("a/x/1", "a/x/2"));
  EXPECT_THAT(Names("a/x/", "a/x/"), ElementsAre("a/x/1", "a/x/2"));
  EXPECT_THAT(Names("a/x/", "a/x/1"), ElementsAre("a/x/2"));
  EXPECT_THAT(Names("a/", "a/x/11"), ElementsAre("a/x/2", "a/y/1"));
  EXPECT_THAT(Names("", "a/~"), ElementsAre("ab", "b/x/1"));
  EXPECT_THAT(Names("a/x/", "b"), IsEmpty());
}

TEST_P(ObjectStoreTest, ListReturnsAllPages) {
  std::vector<std::string> names;
  for (int i = 0; i < (GetParam() == "s3" ? 1010 : 21); ++i) {
    ASSERT_TRUE(store_->Put(names.emplace_back(fmt::format("a/{}/{:04}", i / 335, i)), ""));
  }
  ASSERT_TRUE(store_->Put(names.emplace_back("a/9/last"), ""));

  EXPECT_EQ(Names("a/"), names);
  EXPECT_EQ(Names(""), names);
}

TEST_P(ObjectStoreTest, NamesCannotLeaveTheStore) {
  for (const char* name : {"", "../a", "a/../b", "a//b", "a/", "a?b"}) {
    EXPECT_EQ(store_->Get(name).error().code(), ErrorCode::kInvalidArgument) << name;
  }
}

TEST_F(FolderStoreTest, AnUnusableFolderIsNotMistakenForAnEmptyOne) {
  std::ofstream(root_) << "a file";

  EXPECT_EQ(store_->Get("a").error().code(), ErrorCode::kIo);
  EXPECT_FALSE(store_->List("", ""));
  EXPECT_FALSE(store_->Put("a", ""));
}

TEST_F(FolderStoreTest, PartialFilesAreHiddenAndOldOnesRemoved) {
  ASSERT_TRUE(store_->Put("a", ""));
  for (const char* name : {".seshat-partial/old", ".seshat-partial/new"})
    std::ofstream(root_ / name) << "x";
  last_write_time(root_ / ".seshat-partial/old",
                  last_write_time(root_ / "a") - std::chrono::days(2));

  ASSERT_TRUE(store_->Put("a", ""));

  EXPECT_THAT(Names(""), ElementsAre("a"));
  EXPECT_FALSE(exists(root_ / ".seshat-partial/old"));
  EXPECT_TRUE(exists(root_ / ".seshat-partial/new"));
}

TEST_F(FolderStoreTest, BrokenLinksAreNotListed) {
  ASSERT_TRUE(store_->Put("a", ""));
  create_symlink("loop", root_ / "loop");
  create_symlink("missing", root_ / "dangling");

  EXPECT_THAT(Names(""), ElementsAre("a"));
}

TEST_F(FolderStoreTest, CancelEndsACallThatHangs) {
  create_directory(root_);
  ASSERT_EQ(::mkfifo((root_ / "a").c_str(), 0600), 0);
  auto read = std::async(std::launch::async, [&] { return store_->Get("a"); });
  ASSERT_EQ(read.wait_for(std::chrono::milliseconds(50)), std::future_status::timeout);

  store_->Cancel();

  EXPECT_EQ(read.get().error().code(), ErrorCode::kCancelled);
  EXPECT_EQ(store_->Put("b", "").error().code(), ErrorCode::kCancelled);
}

}  // namespace
}  // namespace seshat
