// CLUSTER: this cluster as a Redis Cluster client understands it.
//
// A shard's leader is its master, the other replicas are its replicas, and the leader has the
// shard's slots. So a node can be the master of some slots and a replica of others.
// Source: Redis 7.0.15, cluster.c, for the shapes of the replies.
#pragma once

#include <string>

#include "seshat/base/ids.h"

namespace seshat {

// A node's name among Redis Cluster clients: 40 hex digits made of the cluster's id and the node's.
std::string ClusterNodeName(const std::string& cluster_id, NodeId node);

}  // namespace seshat
