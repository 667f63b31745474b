#include "codec/fitness_codec.h"

#include <algorithm>
#include <chrono>
#include <cstdint>
#include <utility>

#include "codec/record.h"
#include "seshat/v1/raft.pb.h"

namespace seshat {
namespace {

constexpr std::string_view kFitnessRecord = "NodeFitness";

// Saturates at 71 minutes.
std::uint32_t ToMicroseconds(Duration span) {
  return static_cast<std::uint32_t>(std::clamp<std::int64_t>(
      std::chrono::ceil<std::chrono::microseconds>(span).count(), 0, UINT32_MAX));
}

}  // namespace

std::string EncodeFitnessReport(const FitnessReport& report) {
  v1::RaftMessageBatch batch;
  batch.set_version(kRecordVersion);
  v1::NodeFitness& message = *batch.mutable_fitness();
  message.set_version(kRecordVersion);
  message.set_impairment(std::to_underlying(report.impairment));
  message.set_recent_impairment(std::to_underlying(report.recent));
  message.set_is_low_on_space(report.is_low_on_space);
  message.set_skewed_shard(report.skew.shard.value());
  message.set_clock_skew_ms(report.skew.ms);
  message.set_oldest_open_us(ToMicroseconds(report.oldest_open));
  message.set_sync_latency_us(ToMicroseconds(report.sync_latency));
  message.set_read_latency_us(ToMicroseconds(report.read_latency));
  message.set_sent_to_recipient(report.to_recipient.sent);
  message.set_resent_to_recipient(report.to_recipient.resent);
  message.set_sent_to_others(report.to_others.sent);
  message.set_resent_to_others(report.to_others.resent);
  for (const auto& [peer, relay] : report.relays) {
    message.add_relayed_peers(peer.value());
    message.add_relays(relay.value());
  }
  return batch.SerializeAsString();
}

bool IsFitnessReport(std::string_view payload) {
  return payload.starts_with("\x08\x01\x1a");  // version 1, then the tag of field 3
}

Result<FitnessReport> DecodeFitnessReport(std::string_view payload) {
  v1::RaftMessageBatch batch;
  SESHAT_TRY(ParseRecord(kFitnessRecord, payload, batch));
  const v1::NodeFitness& message = batch.fitness();
  SESHAT_TRY(CheckRecordVersion(kFitnessRecord, message.version()));
  if (std::max(message.impairment(), message.recent_impairment()) >
          std::to_underlying(Impairment::kDiskStall) ||
      message.relays_size() != message.relayed_peers_size()) {
    return MalformedRecord(kFitnessRecord);
  }
  FitnessReport report{.impairment = static_cast<Impairment>(message.impairment()),
                       .recent = static_cast<Impairment>(message.recent_impairment()),
                       .is_low_on_space = message.is_low_on_space(),
                       .oldest_open = std::chrono::microseconds(message.oldest_open_us()),
                       .sync_latency = std::chrono::microseconds(message.sync_latency_us()),
                       .read_latency = std::chrono::microseconds(message.read_latency_us()),
                       .to_recipient = {message.sent_to_recipient(), message.resent_to_recipient()},
                       .to_others = {message.sent_to_others(), message.resent_to_others()}};
  report.skew = {GroupId(message.skewed_shard()), message.clock_skew_ms()};
  for (int i = 0; i < message.relays_size(); ++i) {
    report.relays[NodeId(message.relayed_peers(i))] = NodeId(message.relays(i));
  }
  return report;
}

}  // namespace seshat
