// SourceWatch: notices during a cutover that the source takes writes or changes its primary.
#pragma once

#include <cstddef>
#include <memory>
#include <vector>

#include "import_report.h"
#include "server_client.h"
#include "server_link.h"
#include "seshat/import/redis_endpoint.h"
#include "source_primaries.h"
#include "source_state.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user.
class SourceWatch {
 public:
  explicit SourceWatch(const std::vector<SourcePrimary>& primaries);

  // Reads states() again. Fails after a failover, or after a write since ForbidWrites.
  void Check();
  void ForbidWrites();
  void AllowWrites() { forbids_writes_ = false; }
  // As ForbidWrites, and then watches long enough to notice a writer that nobody has stopped.
  // `target` knows which commands write.
  void AwaitQuiet(ServerClient& target, ImportReport& report);

  // One for each primary.
  const std::vector<SourceState>& states() const { return states_; }

 private:
  // False: a save has reset a count of writes, so it is unknown whether there were any.
  bool Look();
  SourceState Read(std::size_t index);

  const std::vector<RedisEndpoint> endpoints_;
  std::vector<std::unique_ptr<ServerLink>> links_;
  std::vector<SourceState> states_;
  bool forbids_writes_ = false;
};

}  // namespace seshat
