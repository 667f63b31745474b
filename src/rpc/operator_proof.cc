#include "seshat/rpc/operator_proof.h"

#include <absl/strings/escaping.h>
#include <fmt/format.h>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <cstdlib>

#include "seshat/base/hmac.h"
#include "seshat/net/local_user.h"

namespace seshat {
namespace {

constexpr std::string_view kScheme = "Seshat ";
constexpr std::int64_t kClockSecondsMax = 300;

std::string ProofOf(std::string_view secret, std::string_view method, std::int64_t seconds) {
  const std::string mac = HmacSha256(secret, fmt::format("{} {}", method, seconds));
  return fmt::format("{}{} {}", kScheme, seconds, absl::BytesToHexString(mac));
}

}  // namespace

std::string MakeOperatorProof(std::string_view secret, std::string_view method, UnixMillis now) {
  return ProofOf(secret, method, now.value / 1000);
}

std::string RefuseOperatorProof(const ClusterSecrets& secrets, std::string_view method,
                                std::string_view proof, UnixMillis now) {
  std::int64_t seconds = 0;
  if (proof.starts_with(kScheme)) {
    std::from_chars(proof.data() + kScheme.size(), proof.data() + proof.size(), seconds);
  }
  const auto is_proven = [&](std::string_view secret) {
    return EqualInConstantTime(proof, ProofOf(secret, method, seconds));
  };
  if (std::ranges::none_of(secrets.All(), is_proven)) {
    if (proof.starts_with(kScheme)) {
      return "the call does not prove that it knows the secret of this cluster: its secret is "
             "wrong or has been rotated out; compare --cluster-secret-file with the node's file";
    }
    return "the call does not prove that it knows the secret of this cluster: give `seshat` the "
           "file "
           "that the nodes have (--cluster-secret-file F, or SESHAT_CLUSTER_SECRET_FILE); other "
           "programs see proto/seshat/v1/cluster.proto";
  }
  const std::int64_t off = now.value / 1000 - seconds;
  if (std::abs(off) <= kClockSecondsMax) return "";
  return fmt::format(
      "the call's proof was made {} s {} by this node's clock; allowed: {} s: set the "
      "clocks of both machines",
      std::abs(off), off > 0 ? "ago" : "from now", kClockSecondsMax);
}

std::string RefuseOperator(const ClusterSecrets& secrets, const OperatorCall& call,
                           bool is_open_to_all, UnixMillis now) {
  if (!secrets.current.empty()) return RefuseOperatorProof(secrets, call.method, call.proof, now);
  if (!call.is_loopback) {
    return "without a cluster secret this node serves operators on its own machine only: call from "
           "there, by a loopback address, or give every node a cluster_secret_file";
  }
  const Status is_owner = is_open_to_all ? Status() : CheckSameUser(call.remote, call.local);
  if (is_owner) return "";
  return is_owner.error().message() +
         ": run the command with sudo, or give every node a cluster_secret_file";
}

}  // namespace seshat
