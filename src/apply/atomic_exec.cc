#include "seshat/apply/atomic_exec.h"

#include <fmt/format.h>

#include <string_view>

#include "seshat/base/ascii_case.h"
#include "seshat/keyspace/error_replies.h"

namespace seshat {
namespace {

bool ReportsExistingKey(std::string_view name, const Reply& reply) {
  if (reply.IsError()) return false;
  if (EqualsIgnoringCase(name, "set")) return reply.IsNull();
  if (EqualsIgnoringCase(name, "exists")) return reply.integer != 0;
  return (EqualsIgnoringCase(name, "msetnx") || EqualsIgnoringCase(name, "renamenx")) &&
         reply.integer == 0;
}

}  // namespace

bool AtomicExec::Accept(const DataCommand& command, Reply& reply) {
  if (!count_) {
    if (!EqualsIgnoringCase(command.arguments[0], "seshat.atomic")) return true;
    // A mistyped option must not let the transaction run unprotected.
    if (reply.IsError()) return reply != SyntaxError();
    count_ = 0;
    has_nx_ = command.arguments.size() > 1;
    return true;
  }
  ++*count_;
  if (has_nx_ && ReportsExistingKey(command.arguments[0], reply)) {
    reply = Reply::Error("BUSYKEY a key already exists");
  }
  if (!reply.IsError()) {
    reply = Reply::Ok();
    return true;
  }
  reply.text =
      fmt::format("ERR SESHAT.ATOMIC: command {} failed: {}; not applied", *count_, reply.text);
  return false;
}

}  // namespace seshat
