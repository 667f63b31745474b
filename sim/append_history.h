// Strict serializability of transactions that append to lists and read them.
//
// Every appended value is new, so a read of a list tells which appends came before it, and in which
// order. That says of many pairs of transactions which one was first. If that goes round in a
// circle, no order of the transactions explains what the clients saw.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "scheduler.h"

namespace seshat {

struct AppendOperation {
  bool is_append = false;  // or a read
  std::string key = {};
  std::vector<std::uint64_t> values = {};  // the one appended, or all that were read
  std::size_t length = 0;                  // of the list after the append, if its reply says so
};

enum class TransactionOutcome { kDone, kNotApplied, kUnknown };

struct AppendTransaction {
  std::string where = {};  // for people: the client, the node
  SimTime called{0};
  SimTime returned{0};  // only when done
  TransactionOutcome outcome = TransactionOutcome::kUnknown;
  std::vector<AppendOperation> operations = {};  // what was read counts only when done
  // Those with the same number, other than 0, were sent over one connection in the order of the
  // history. One that is done comes before the later ones.
  std::uint64_t pipeline = 0;

  bool IsRead() const;
};

// The first thing that no order of the transactions explains, in words, or nothing:
//   - a read shows what nobody appended, or what a transaction did that was not applied, or half of
//     a transaction, or one append twice, or not what its own transaction appended before it;
//   - two reads show one list in different orders, or an append is not where its reply said;
//   - transactions come before one another in a circle. It is named as in the literature: G0
//     (appends alone), G1c (appends and reads of them), G-single (one read misses an append), G2
//     (several do); "in real time" if it takes that one had returned before another was called.
// An append that no read shows is known to be later than those that were read, and no more: have
// all lists read at the end. Time and memory grow with what was read.
// Pre: done transactions have returned >= called.
// Threads: thread-safe.
// Source: Adya, "Weak Consistency" (1999); Kingsbury and Alvaro, "Elle: Inferring Isolation
//         Anomalies from Experimental Observations" (2020).
std::optional<std::string> FindAnomaly(std::span<const AppendTransaction> history);

}  // namespace seshat
