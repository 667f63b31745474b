#include "download_queue.h"

#include <gtest/gtest.h>

#include <atomic>
#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "seshat/objects/memory_object_store.h"

namespace seshat {
namespace {

TEST(DownloadQueueTest, ContentsAndErrorsArriveInOrder) {
  MemoryObjectStore store;
  ASSERT_TRUE(store.Put("a", "first"));
  ASSERT_TRUE(store.Put("c", "third"));
  for (const std::size_t ahead : {0U, 1U, 8U}) {
    DownloadQueue queue(store, {{"a"}, {"missing"}, {"c"}}, ahead);
    EXPECT_EQ(queue.Take(), "first");
    EXPECT_EQ(queue.Take().error().code(), ErrorCode::kNotFound);
    EXPECT_EQ(queue.Take(), "third");
  }
}

int RequestsAfterOneTake(std::size_t ahead, std::uint64_t object_bytes) {
  std::atomic<int> requests = 0;
  MemoryObjectStore store([&](ObjectCall /*call*/, std::string_view /*name*/) {
    ++requests;
    return ObjectFault::kRequestLost;
  });
  const std::vector<DownloadQueue::Object> objects(20, {"a", object_bytes});
  EXPECT_FALSE(DownloadQueue(store, objects, ahead).Take());
  return requests;
}

TEST(DownloadQueueTest, IsBoundedByCountAndBytes) {
  EXPECT_EQ(RequestsAfterOneTake(0, 1), 1);
  EXPECT_EQ(RequestsAfterOneTake(8, 1), 9);
  EXPECT_EQ(RequestsAfterOneTake(8, DownloadQueue::kBytesAheadMax / 2), 3);
  EXPECT_EQ(RequestsAfterOneTake(8, DownloadQueue::kBytesAheadMax + 1), 1);
}

}  // namespace
}  // namespace seshat
