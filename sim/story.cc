#include "story.h"

namespace seshat {

bool SaysUnknown(const Reply& reply) {
  return reply.IsError() && reply.text.starts_with("UNKNOWN outcome");
}

bool SaysNotApplied(const Reply& reply) {
  return reply.IsError() &&
         (reply.text.starts_with("CLUSTERDOWN ") || reply.text.starts_with("TRYAGAIN ") ||
          reply.text.starts_with("EXECABORT "));
}

bool NeedsOperator(const Reply& reply) {
  return reply.IsError() && reply.text.ends_with("run `seshat clock correct`");
}

}  // namespace seshat
