// `seshat node list|add|remove|drain|replace`: the members of a cluster, from any of its nodes.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "seshat/rpc/operator_client.h"

namespace seshat {

struct NodeCommandOptions {
  std::uint64_t node = 0;        // add, remove: whom; replace: who goes
  std::uint64_t by = 0;          // replace: who comes
  std::string internal_address;  // add: where it will be; empty: it will tell itself
  bool waits = false;            // add: until it votes
};

// Each asks `asked`, and gives the exit status: 0 when it is done, 1 when it is not (the output
// says why), 2 when nobody answers. What waits may be broken off at any time: the change goes on by
// itself.
int RunNodeList(const OperatorClient& asked, bool as_json);
// Reads the page /status, which needs no cluster secret.
int RunNodeListAtAdmin(const std::string& admin_address, bool as_json);
int RunNodeAdd(const OperatorClient& asked, const NodeCommandOptions& options, bool as_json);
int RunNodeRemove(std::string_view command, const OperatorClient& asked,
                  const NodeCommandOptions& options, bool as_json);
int RunNodeReplace(const OperatorClient& asked, const NodeCommandOptions& options, bool as_json);

}  // namespace seshat
