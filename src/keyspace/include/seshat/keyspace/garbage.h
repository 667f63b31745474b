// Garbage: rows that are deleted for clients, but still stored. Deleting a large tree or flushing a
// database only detaches it, and later log commands remove its rows. Until then they are ordinary
// rows for digests, snapshots and backups. Needs kFeatureLevelResilient.
// Source: docs/design.md#garbage-collection.
#pragma once

#include <cstddef>
#include <cstdint>

#include "seshat/keyspace/keyspace.h"
#include "seshat/ports/state_store.h"

namespace seshat {

// The detached trees are a stack in the pages of this tree, in place 0. No value has this number.
// Each page holds the row key at which the removal of a tree continues.
inline constexpr std::uint64_t kGarbageStackTree = 0;

// Work is weighed in bytes. These numbers are part of the format.
inline constexpr std::size_t kGarbageStepWeight = 512 << 10;
inline constexpr std::size_t kGarbageRowWeight = 256;        // in addition to its key and value
inline constexpr std::size_t kGarbageTreeWeight = 16 << 10;  // a seek, which may read the disk

// Takes constant time. `place` is that of the root, which the caller removes.
void DetachTree(Keyspace& rows, int place, std::uint64_t tree);

// Gives the database in `place` an empty place, which it returns. Takes constant time, unless all
// places of its base hold garbage: then it empties the one with the fewest keys.
int DetachDatabase(Keyspace& rows, int place);

// Removes rows until their weight reaches `weight_max`, or no garbage is left.
void CollectGarbage(Keyspace& rows, std::size_t weight_max = kGarbageStepWeight);

// The weight of collecting all that a batch writes.
std::uint64_t WeightAsGarbage(const StateBatch& batch, std::uint64_t new_trees);

}  // namespace seshat
