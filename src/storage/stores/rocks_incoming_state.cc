#include "stores/rocks_incoming_state.h"

#include <fmt/core.h>

#include <tuple>
#include <utility>

#include "files/posix_file.h"
#include "seshat/base/check.h"

namespace seshat {

RocksIncomingState::RocksIncomingState(Database& database, GroupId group,
                                       std::filesystem::path folder)
    : database_(database), group_(group), folder_(std::move(folder)), files_(database, folder_) {}

RocksIncomingState::~RocksIncomingState() {
  // Once the node is stopping nothing is certain about the manifest: the next start cleans up.
  if (database_.stop().stopped()) return;
  for (const std::shared_ptr<const Family>& family : {kv_, log_}) {
    if (family != nullptr) database_.Drop(*family);
  }
  std::error_code ignored;
  if (std::filesystem::exists(folder_, ignored)) {
    // What cannot be removed now goes at the next start.
    std::ignore = RemoveFolder(folder_);
  }
}

Status RocksIncomingState::Add(std::string_view key, std::string_view value) {
  SESHAT_CHECK_MSG(kv_ == nullptr, "an Add after Finish");
  if (failure_) return std::unexpected(*failure_);
  if (last_key_ && key <= *last_key_) {
    return MakeError(ErrorCode::kInvalidArgument,
                     fmt::format("a key of the state of group {} does not follow on the one before",
                                 group_.value()));
  }
  if (Status added = files_.Add(key, value); !added) return Fail(added.error());
  last_key_ = key;
  size_bytes_ += key.size() + value.size();
  return {};
}

Status RocksIncomingState::Finish() {
  SESHAT_CHECK_MSG(kv_ == nullptr, "Finish is called once");
  if (failure_) return std::unexpected(*failure_);
  if (Status finished = files_.Finish(); !finished) return Fail(finished.error());
  for (const FamilyKind kind : {FamilyKind::kKv, FamilyKind::kLog}) {
    Result<std::shared_ptr<const Family>> made =
        database_.MakeNextGeneration({.group = group_, .kind = kind});
    if (!made) return Fail(made.error());
    (kind == FamilyKind::kKv ? kv_ : log_) = *std::move(made);
  }
  if (Status taken = files_.IngestInto(*kv_, /*is_in_use=*/false); !taken)
    return Fail(taken.error());
  // The files lie in the database by now.
  if (Status removed = RemoveFolder(folder_); !removed) return Fail(removed.error());
  return {};
}

Status RocksIncomingState::Fail(Error error) {
  failure_ = std::move(error);
  return std::unexpected(*failure_);
}

std::shared_ptr<const GroupFamilies> RocksIncomingState::Install(const GroupFamilies& current) {
  SESHAT_CHECK_MSG(kv_ != nullptr && log_ != nullptr && !failure_, "a state that is not finished");
  SESHAT_CHECK_MSG(current.group == group_, "the state of another group");
  const auto with_kv = Database::WithFamily(current, FamilyKind::kKv, std::exchange(kv_, nullptr));
  return Database::WithFamily(*with_kv, FamilyKind::kLog, std::exchange(log_, nullptr));
}

}  // namespace seshat
