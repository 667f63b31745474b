#include "handshake.h"

#include <fmt/format.h>

#include <algorithm>
#include <optional>

#include "framing.h"
#include "seshat/base/big_endian.h"
#include "seshat/base/hmac.h"
#include "seshat/base/try.h"
#include "seshat/v1/peer.pb.h"

namespace seshat {
namespace {

constexpr std::size_t kIdBytesMax = 256;
constexpr std::size_t kAddressBytesMax = 512;
constexpr std::size_t kReasonBytesMax = 1024;

std::unexpected<Error> Refuse(std::string why) {
  return MakeError(ErrorCode::kPermissionDenied, std::move(why));
}

std::unexpected<Error> Malformed(std::string why) {
  return MakeError(ErrorCode::kCorruption, "handshake: " + std::move(why));
}

// Both ends see the same messages in the same order. The length before each keeps bytes from moving
// between them; serialization is by field number, with fields that one end does not know after.
std::string Transcript(std::string_view label, const v1::Hello& hello,
                       const v1::Challenge& challenge, bool with_accept_proof) {
  v1::Challenge said = challenge;
  if (!with_accept_proof) said.clear_proof();
  std::string transcript(label);
  for (const std::string& bytes : {hello.SerializeAsString(), said.SerializeAsString()}) {
    AppendBigEndian64(transcript, bytes.size());
    transcript += bytes;
  }
  return transcript;
}

std::string AcceptProof(std::string_view secret, const v1::Hello& hello,
                        const v1::Challenge& challenge) {
  if (secret.empty()) return {};
  return HmacSha256(secret, Transcript("seshat-accept", hello, challenge, false));
}

std::string NextAcceptProof(std::string_view secret, const v1::Hello& hello,
                            v1::Challenge challenge) {
  if (secret.empty()) return {};
  challenge.clear_next_proof();
  return HmacSha256(secret, Transcript("seshat-accept-next", hello, challenge, false));
}

std::string ConnectProof(std::string_view secret, const v1::Hello& hello,
                         const v1::Challenge& challenge) {
  if (secret.empty()) return {};
  return HmacSha256(secret, Transcript("seshat-connect", hello, challenge, true));
}

// One of the dialer's secrets that the acceptor has proven.
std::optional<std::string_view> FindCommonSecret(const LocalEnd& local, const v1::Hello& hello,
                                                 const v1::Challenge& challenge) {
  for (const std::string_view secret : local.secrets.All()) {
    if (EqualInConstantTime(challenge.proof(), AcceptProof(secret, hello, challenge)) ||
        EqualInConstantTime(challenge.next_proof(), NextAcceptProof(secret, hello, challenge))) {
      return secret;
    }
  }
  return std::nullopt;
}

Status CheckSecret(const LocalEnd& local, NodeId peer, const std::string& got, bool is_proven) {
  const auto only_one_has = [](NodeId with, NodeId without) {
    return Refuse(fmt::format("node {} has a cluster secret and node {} has none", with.value(),
                              without.value()));
  };
  if (local.secrets.current.empty()) {
    return got.empty() ? Status() : only_one_has(peer, local.node_id);
  }
  if (got.empty()) return only_one_has(local.node_id, peer);
  if (!is_proven) {
    return Refuse(fmt::format("nodes {} and {} have different cluster secrets",
                              local.node_id.value(), peer.value()));
  }
  return {};
}

bool IsJoin(const v1::Hello& hello) {
  return hello.channel() == v1::PEER_CHANNEL_JOIN;
}

Status CheckIdentity(const LocalEnd& local, const PeerHello& peer, bool is_join) {
  const PeerIdentity& mine = local.identity;
  const PeerIdentity& theirs = peer.identity;
  if (theirs.store_id.empty()) return Malformed("no store id");
  if (std::max({theirs.store_id.size(), theirs.cluster_id.size(), theirs.bootstrap_hash.size()}) >
      kIdBytesMax) {
    return Malformed("an id over 256 bytes");
  }
  if (theirs.internal_address.size() > kAddressBytesMax) {
    return Malformed("an address over 512 bytes");
  }
  if (!mine.cluster_id.empty() && !theirs.cluster_id.empty()) {
    if (mine.cluster_id == theirs.cluster_id) return {};
    return Refuse(fmt::format("node {} {} than node {}", peer.node_id.value(), kOtherClusterWords,
                              local.node_id.value()));
  }
  if (is_join || mine.bootstrap_hash == theirs.bootstrap_hash) return {};
  return Refuse(
      fmt::format("nodes {} and {} were given different lists of initial members (or cluster "
                  "names), or one of them has not finished joining",
                  local.node_id.value(), peer.node_id.value()));
}

}  // namespace

void FillHello(const LocalEnd& local, NodeId to, std::string nonce, v1::Hello& hello) {
  hello.set_protocol_min(local.protocol_min);
  hello.set_protocol_max(local.protocol_max);
  hello.set_node_id(local.node_id.value());
  hello.set_to_node_id(to.value());
  hello.set_store_id(local.identity.store_id);
  hello.set_cluster_id(local.identity.cluster_id);
  hello.set_bootstrap_hash(local.identity.bootstrap_hash);
  hello.set_nonce(std::move(nonce));
  hello.set_feature_level_min(local.identity.feature_level_min.value());
  hello.set_feature_level_max(local.identity.feature_level_max.value());
  hello.set_internal_address(local.identity.internal_address);
}

Status CheckHello(const LocalEnd& local, const v1::Hello& hello) {
  if (hello.protocol_min() > local.protocol_max || hello.protocol_max() < local.protocol_min) {
    return Refuse(fmt::format("node {} speaks peer protocol {} to {}, node {} speaks {} to {}",
                              hello.node_id(), hello.protocol_min(), hello.protocol_max(),
                              local.node_id.value(), local.protocol_min, local.protocol_max));
  }
  if (hello.nonce().size() != kNonceBytes) return Malformed("a nonce that is not 32 bytes");
  if (!StreamKindOf(hello.channel())) {
    return Malformed(fmt::format("unknown channel {}", static_cast<int>(hello.channel())));
  }
  const bool is_for_anyone = IsJoin(hello) && hello.to_node_id() == 0;
  if (hello.to_node_id() != local.node_id.value() && !is_for_anyone) {
    return Refuse(fmt::format("this is node {}, not node {}: check the addresses",
                              local.node_id.value(), hello.to_node_id()));
  }
  if (hello.node_id() == 0) return Malformed("node id 0");
  if (hello.relay_to() != 0 && (IsJoin(hello) || hello.relayed_by() != 0)) {
    return Malformed("a request to relay a join or a relayed stream");
  }
  if (hello.node_id() == local.node_id.value()) {
    return Refuse(fmt::format("two nodes have the id {}", local.node_id.value()));
  }
  return CheckIdentity(local, DescribePeer(hello), IsJoin(hello));
}

void FillChallenge(const LocalEnd& local, const v1::Hello& hello, std::string nonce,
                   v1::Challenge& challenge) {
  challenge.set_protocol(std::min(local.protocol_max, hello.protocol_max()));
  challenge.set_node_id(local.node_id.value());
  challenge.set_store_id(local.identity.store_id);
  challenge.set_cluster_id(local.identity.cluster_id);
  challenge.set_nonce(std::move(nonce));
  challenge.set_bootstrap_hash(local.identity.bootstrap_hash);
  challenge.set_feature_level_min(local.identity.feature_level_min.value());
  challenge.set_feature_level_max(local.identity.feature_level_max.value());
  challenge.set_next_proof(NextAcceptProof(local.secrets.next, hello, challenge));
  challenge.set_proof(AcceptProof(local.secrets.current, hello, challenge));
}

Status CheckChallenge(const LocalEnd& local, const v1::Hello& hello,
                      const v1::Challenge& challenge) {
  if (challenge.protocol() < local.protocol_min || challenge.protocol() > local.protocol_max) {
    return Malformed(fmt::format("protocol {} was not offered", challenge.protocol()));
  }
  if (challenge.nonce().size() != kNonceBytes) return Malformed("a nonce that is not 32 bytes");
  if (challenge.node_id() != hello.to_node_id() && !(IsJoin(hello) && hello.to_node_id() == 0)) {
    return Refuse(fmt::format("node {} answers at the address of node {}", challenge.node_id(),
                              hello.to_node_id()));
  }
  const PeerHello peer = DescribePeer(challenge);
  SESHAT_TRY(CheckIdentity(local, peer, IsJoin(hello)));
  return CheckSecret(local, peer.node_id, challenge.proof(),
                     FindCommonSecret(local, hello, challenge).has_value());
}

void FillProof(const LocalEnd& local, const v1::Hello& hello, const v1::Challenge& challenge,
               v1::Proof& proof) {
  const std::string_view secret =
      FindCommonSecret(local, hello, challenge).value_or(local.secrets.current);
  proof.set_proof(ConnectProof(secret, hello, challenge));
}

Status CheckProof(const LocalEnd& local, const v1::Hello& hello, const v1::Challenge& challenge,
                  const v1::Proof& proof) {
  const bool is_proven = std::ranges::any_of(local.secrets.All(), [&](std::string_view secret) {
    return EqualInConstantTime(proof.proof(), ConnectProof(secret, hello, challenge));
  });
  return CheckSecret(local, NodeId(hello.node_id()), proof.proof(), is_proven);
}

void FillRefusal(const Error& why, v1::Refusal& refusal) {
  // A policy's words may quote raw ids, and a proto3 string must be valid UTF-8 to arrive at all.
  std::string reason = why.message().substr(0, kReasonBytesMax);
  for (char& byte : reason) {
    if (byte < ' ' || byte > '~') byte = '?';
  }
  refusal.set_reason(std::move(reason));
  refusal.set_permanent(why.code() == ErrorCode::kPermissionDenied);
}

Error ErrorOf(const v1::Refusal& refusal) {
  return Error(refusal.permanent() ? ErrorCode::kPermissionDenied : ErrorCode::kUnavailable,
               "refused by the peer: " + refusal.reason().substr(0, kReasonBytesMax));
}

PeerRefusal RefusalKindOf(const v1::Refusal& refusal) {
  if (refusal.reason().contains(kWipedDiskWords)) return PeerRefusal::kWipedDisk;
  if (refusal.reason().contains(kOtherClusterWords)) return PeerRefusal::kOtherCluster;
  return refusal.reason().contains(kRemovedWords) ? PeerRefusal::kRemoved : PeerRefusal::kOther;
}

}  // namespace seshat
