// How operators prove that a node may do what they ask: by the secret that its cluster has.
// proto/seshat/v1/cluster.proto says what a proof looks like.
//
// It holds for one method and some minutes: whoever reads it on its way can use it for that long,
// since nothing is encrypted yet.
#pragma once

#include <string>
#include <string_view>

#include "seshat/base/cluster_secrets.h"
#include "seshat/base/host_port.h"
#include "seshat/base/time.h"

namespace seshat {

inline constexpr char kProofKey[] = "authorization";  // of the call's metadata
// During a rotation, the proof of the caller's next secret. Either proof is enough.
inline constexpr char kNextProofKey[] = "next-authorization";

// `method`: as gRPC has it, "/seshat.v1.Cluster/Status"; or an admin route, "/snapshot".
std::string MakeOperatorProof(std::string_view secret, std::string_view method, UnixMillis now);

// Why `proof` is none, and what to do; empty: it is one. It may have been made 5 minutes before or
// after `now`, which is by another clock.
std::string RefuseOperatorProof(const ClusterSecrets& secrets, std::string_view method,
                                std::string_view proof, UnixMillis now);

struct OperatorCall {
  std::string_view method = {};
  std::string_view proof = {};
  std::string remote = {};  // "host:port"
  HostPort local = {};
  bool is_loopback = false;
};

// Why a caller may not operate the node; empty if it may. With a secret it needs the proof. Without
// one it must be on this machine and, unless the call `is_open_to_all`, be the node's user or root.
std::string RefuseOperator(const ClusterSecrets& secrets, const OperatorCall& call,
                           bool is_open_to_all, UnixMillis now);

}  // namespace seshat
