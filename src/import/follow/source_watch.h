// SourceWatch: notices during a cutover that the source takes writes or changes its primary.
#pragma once

#include <vector>

#include "import_report.h"
#include "server_client.h"
#include "server_link.h"
#include "source_primaries.h"
#include "source_state.h"

namespace seshat {

// Every call throws ImportFailure. Threads: owned by its user.
class SourceWatch {
 public:
  // A connection that breaks is not made again, because the server may have restarted.
  explicit SourceWatch(const std::vector<SourcePrimary>& primaries);

  // Reads states() again. Fails after a failover, or after a write since ForbidWrites.
  void Check();
  void ForbidWrites();
  // As ForbidWrites, and then watches long enough to notice a writer that nobody has stopped.
  // `target` knows which commands write.
  void AwaitQuiet(ServerClient& target, ImportReport& report);

  // One for each primary.
  const std::vector<SourceState>& states() const { return states_; }

 private:
  // False: a save has reset a count of writes, so it is unknown whether there were any.
  bool Look();

  std::vector<ServerLink> links_;
  std::vector<SourceState> states_;
  bool forbids_writes_ = false;
};

}  // namespace seshat
