#include "seshat/apply/atomic_exec.h"

#include <fmt/format.h>

#include "seshat/base/ascii_case.h"

namespace seshat {

bool AtomicExec::Accept(const DataCommand& command, Reply& reply) {
  if (!count_) {
    if (!reply.IsError() && EqualsIgnoringCase(command.arguments[0], "seshat.atomic")) count_ = 0;
    return true;
  }
  ++*count_;
  if (!reply.IsError()) {
    reply = Reply::Ok();
    return true;
  }
  reply.text =
      fmt::format("ERR SESHAT.ATOMIC: command {} failed: {}; not applied", *count_, reply.text);
  return false;
}

}  // namespace seshat
