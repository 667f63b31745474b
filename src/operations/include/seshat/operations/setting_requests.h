// Run-time settings for operators, who may write names and values as in the configuration file.
#pragma once

#include <optional>
#include <string>

#include "seshat/base/error.h"
#include "seshat/base/unique_function.h"
#include "seshat/cluster/cluster_state.h"
#include "seshat/config/node_config.h"
#include "seshat/service/service.h"
#include "seshat/v1/inquiry.pb.h"

namespace seshat {

// Whether `name` is a run-time setting or a key of the configuration file.
bool IsSettingName(const std::string& name);

// As Service::ChangeClusterSetting, and also for shards.*.
void RequestSettingChange(Service& service, const std::string& name,
                          const std::optional<std::string>& value,
                          UniqueFunction<void(Status)> done);

// An InquiryHandler. Here and below, `shards` is of the node's configuration.
void AnswerSettingsQuestion(const Service& service, const ShardSettings& shards,
                            const v1::InquiryRequest& request, v1::InquiryAnswer& answer);

// Logs each value of the node's configuration that a cluster setting overrides.
void WarnOfOverriddenConfig(const Service& service, const ShardSettings& shards);
// Logs each such value once, at startup or when its cluster setting arrives.
// Lifetime: `service` outlives the last state that `cluster` publishes.
void WatchOverriddenConfig(ClusterStateSource& cluster, const Service& service,
                           const ShardSettings& shards);

}  // namespace seshat
