// The scenarios of bundles.pml. -DSCENARIO=name chooses one. Its operations are numbered from 0,
// and may begin at any time and in any order.

inline add(new_kind, read_keys, written_keys) {
  kind[ops] = new_kind;
  keys[ops] = (read_keys) | (written_keys);
  writes[ops] = written_keys;
  ops++
}

// A batch that writes `first_keys`, and finds that it must also write `later_keys`.
inline add_extending(new_kind, first_keys, later_keys) {
  to_extend[ops] = later_keys;
  add(new_kind, 0, (first_keys) | (later_keys))
}

// ---- Bundles and single commands ----

inline two_bundles() {
  add(BUNDLE, 0, A | B);
  add(BUNDLE, 0, A | B);
  add(DIRECT, B, 0)
}

inline single_commands() {
  add(BUNDLE, 0, B | D);
  add(DIRECT, D, 0);
  add(DIRECT, 0, B);
  add(DIRECT, B, 0)
}

// The last read waits for the lock, and then meets the part. The write of B2 can follow the bundle
// in real time.
inline read_of_two_keys() {
  add(OVERTAKING, 0, B);
  add(BUNDLE, 0, B | D);
  add(DIRECT, D, 0);
  add(DIRECT, 0, B2);
  add(DIRECT, B | B2, 0)
}

inline read_across_shards() {
  add(BUNDLE, 0, B | D);
  add(OVERTAKING, 0, B | D);
  add(OPTIMISTIC, B | D, 0)
}

// The read waits for the first bundle, and then meets the EXEC.
inline exec_and_read() {
  add(BUNDLE, 0, B);
  add(BUNDLE, 0, B); add(QUEUED, 0, B | D);
  add(DIRECT, B, 0)
}

// ---- Locks ----

inline overtaking_batch() {
  add(BUNDLE, 0, B | D);
  add(OVERTAKING, 0, B | D);
  add(DIRECT, B, 0);
  add(DIRECT, 0, D)
}

inline two_bundles_and_batch() {
  add(BUNDLE, 0, A | B);
  add(BUNDLE, 0, B | D);
  add(OVERTAKING, 0, A | D)
}

// The lock can refuse the first unit while the second goes on.
inline units_and_waiting_batch() {
  add(BUNDLE, 0, B | D); add(UNIT, 0, C); add(PIPELINED, 0, A);
  add(WAITING, 0, B | D);
  add(DIRECT, C, 0)
}

inline backup() {
  add(BUNDLE, 0, B); add(PIPELINED, 0, D);
  add(WAITING, ALL_KEYS, 0);
  add(DIRECT, B | B2, 0)
}

inline both_kinds_of_lock() {
  add(BUNDLE, 0, B | D);
  add(OVERTAKING, 0, B | D);
  add(WAITING, 0, B | D)
}

// The waiting lock grows within shard 2 and into shard 3, and the other within shard 2.
inline extended_locks() {
  add(BUNDLE, 0, C | D);
  add_extending(WAITING, B, C | D);
  add_extending(OVERTAKING, C, B);
  add(DIRECT, D, 0)
}

// ---- Blocked clients ----

inline exec_and_blocked() {
  add(BUNDLE, 0, B); add(QUEUED, 0, B | D);
  add(BLOCKED, 0, B);
  add(OVERTAKING, 0, B)
}

inline pipeline_and_blocked() {
  add(BUNDLE, 0, B); add(PIPELINED, 0, B | D);
  add(BUNDLE, 0, B | D);
  add(BLOCKED, 0, B);
  add(DIRECT, D, 0)
}

// The client waits for B, and its other key is parked.
inline blocked_with_two_keys() {
  add(BUNDLE, 0, C | D);
  add(BLOCKED, 0, B | C);
  add(DIRECT, D, 0);
  add(DIRECT, 0, B)
}

// ---- Guards ----

inline add_guarded(new_kind, read_keys, written_keys) {
  guarded = guarded | BIT(ops);
  add(new_kind, read_keys, written_keys)
}

inline guards_and_bundle() {
  add_guarded(BUNDLE, D, B); add_guarded(PIPELINED, 0, B);
  add(BLOCKED, 0, B);
  add(BUNDLE, 0, B | D)
}

inline guards_and_batch() {
  add_guarded(BUNDLE, D, B); add_guarded(PIPELINED, 0, B);
  add(BLOCKED, 0, B);
  add(OVERTAKING, 0, B | D)
}
