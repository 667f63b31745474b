// Makes the target's streams equal the source's at a cutover.
//
// The replication stream of Redis 8.8 does not determine the result of three commands. With ACKED
// or DELREF, `MINID ~` is sent with a wrong threshold. `MAXLEN` with ACKED may stop at the end of
// one of Redis's blocks. XDELEX DELREF is not sent if it removes only references.
#pragma once

#include <functional>

#include "import_run.h"
#include "seshat/import/redis_endpoint.h"

namespace seshat {

// Replaces each stream that differs, in one transaction. `check_source` throws if the source has
// had a write that the target lacks. It is called before each replacement, so that following can
// resume after a failure. Pre: the run owns the checkpoint. Throws ImportFailure.
void RepairStreams(ImportRun& run, const RedisEndpoint& primary,
                   const std::function<void()>& check_source);

}  // namespace seshat
