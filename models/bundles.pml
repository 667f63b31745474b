// Writes across shards by "park, order, run" as a model: bundles, both kinds of lock, upkeep, reads
// and blocked clients, in scenarios small enough that a computer visits every state.
//
// A shard is a sequential log, so each of its steps is atomic. Any step can be delayed for any
// time. An operation that is refused is not retried. The check is that it never takes effect; its
// retry is then like any other operation of a scenario. README.md says what is left out.
// `scripts/check-model` searches the model right, and with each rule broken in turn.
//
// With guards, a node computes a unit of scripts itself, and parks the writes on condition that the
// keys are unchanged. Seshat refuses more than the model does: a batch strikes whole bundles that
// have guards in its slots, and no key is guarded on which a client is blocked.

// The rules that -DBROKEN_RULE=... can break.
#define NONE 0
#define PARK_ONCE 1                     // a late copy of a park is ignored
#define PARK_REFUSED_BY_WAITING_LOCK 2  // whether the lock holds or is queued
#define ORDER_AFTER_PARKS 3             // the node awaits each shard, or gives up on its units
#define ORDER_ACCEPTED_UNITS 4          // only those that all their shards accepted
#define RUN_EARLIER_ORDERS 5            // the list has all open orders up to the node's own
#define RUN_STOPS_AT_LOCK 6             // at a part that overlaps an overtaking lock that holds
#define CLOSE_AFTER_RUNS 7              // an order is open until all its shards have run it
#define ABORT_IS_FINAL 8                // shard 1 refuses the order of an aborted bundle
#define OPEN_ORDER_IS_NEVER_ABORTED 9   // not even after the session of its node has expired
#define WRITE_TURNED_AWAY 10            // a write within one shard does not pass a parked key
#define READ_OF_SEVERAL_TURNED_AWAY 11  // only a read of one key may wait for a part
#define READ_WAITS_FOR_PARTS 12         // for those that it met first,
#define READ_WAITS_FOR_PAUSED_PART 13   // and for a later one that has paused
#define READ_VALIDATES_PARTS 14         // a read across shards fails if a key is parked
#define LOCK_RUNS_LIST 15               // an overtaking lock follows the open orders
#define LOCK_DECISION_CHECKS_COUNT 16   // no order lies between a batch's list and its decision
#define LOCK_WAITS_FOR_PARTS 17         // a waiting lock does not hold while a part overlaps it
#define LOCK_WAITS_WITHOUT_HOLDING 18   // a waiting lock never holds orders back
#define LOCK_EXTENSION_CHECKS_PARTS 19  // a waiting lock is not extended over a part
#define BLOCKED_BETWEEN_COMMANDS 20     // a blocked client is not served inside an EXEC,
#define BLOCKED_DEFERRED_BY_PAUSE 21    // nor while a part on its key has paused,
#define BLOCKED_SEVERAL_DEFERRED 22     // nor while one of its several keys is parked
#define BLOCKED_RESUMED 23              // deferred clients get their turn when a part is removed
// The rules of guards.
#define GUARD_UNCHANGED 24              // a guarded unit is refused if a key has changed,
#define GUARD_NOT_PARKED 25             // is parked,
#define GUARD_NOT_LOCKED 26             // or is locked
#define GUARD_REFUSES_LATER_UNITS 27    // those that touch a guarded key
#define GUARD_STRUCK 28                 // by the decision of a batch that writes a guarded key
#define GUARD_UNIT_IS_ONE_COMMAND 29    // a shard runs its share of the unit like that of an EXEC
#ifndef BROKEN_RULE
#define BROKEN_RULE NONE
#endif
#define BROKEN(rule) (BROKEN_RULE == rule)

// Sets of keys, of slots and of operations are bit sets. A slot is the set of its keys.
#define A 1       // in shard 1
#define B 2       // in shard 2
#define B2 4      // in the slot of B
#define C 8       // in shard 2, in another slot
#define D 16      // in shard 3
#define TEXTS 32  // shard 1's scripts and users: locked first by whoever waits in several shards
#define ALL_KEYS (A | B | B2 | C | D)
#define SHARDS 3
#define KEYS_IN(s) ((((A | TEXTS) << 8 | (B | B2 | C) << 16 | D << 24) >> 8 * (s)) & 255)
#define SLOTS(set) ((set) & (B | B2) -> ((set) | B | B2) : (set))
#define IS_ONE(set) (((set) & ((set) - 1)) == 0)
#define IS_IN_ONE_SLOT(set) (IS_ONE(set) || (set) == (B | B2))
#define IS_IN_ONE_SHARD(set) ((set) == A || (set) == D || ((set) & ~KEYS_IN(2)) == 0)

#define OPS 5
#define BIT(op) (1 << (op))
#define HAS(set, op) (((set) >> (op)) & 1)
#define UNION(array) (array[0] | array[1] | array[2] | array[3] | array[4])
// The operations for which `test(op, x, y)` is true.
#define THOSE(test, x, y) \
  (test(0, x, y) | test(1, x, y) << 1 | test(2, x, y) << 2 | test(3, x, y) << 3 | \
   test(4, x, y) << 4)
#define LOWEST(set) ((set) & 1 -> 0 : ((set) & 2 -> 1 : ((set) & 4 -> 2 : ((set) & 8 -> 3 : 4))))
#define EACH(op) for (op : 0 .. OPS - 1)
#define WHEN(condition, action) if :: condition -> action :: else fi

// The kinds of operation. Each operation is one command.
#define BUNDLE 1      // the first command of a bundle; its number is also the bundle's
#define UNIT 2        // the first command of a further unit of that bundle
#define PIPELINED 3   // a further command of that unit
#define QUEUED 4      // the same, but the unit is an EXEC
#define DIRECT 5      // a write or a read within one shard
#define OPTIMISTIC 6  // a read across shards
#define OVERTAKING 7  // a batch's first attempt
#define WAITING 8     // a batch's second attempt, a move or a backup
#define BLOCKED 9     // waits until its lowest key is written, then changes all, as BLMOVE does

// The scenario. It does not change after the start.
byte ops;
byte kind[OPS];
byte keys[OPS];       // it reads all of these
byte writes[OPS];     // and writes these
byte unit[OPS];       // the commands of its unit
byte unit_keys[OPS];
byte commands[OPS];   // of a bundle; of any other operation, itself
byte transactions;    // commands of an EXEC
byte guarded;         // commands that their node computes before it parks them

// In the shards.
byte parts[SHARDS + 1];          // the bundles that have a part here
byte unrun[SHARDS + 1];          // the commands of those parts that have not run
byte parked[OPS];                // by bundle: the keys of its parts
byte paused;                     // the keys of the parts that have stopped halfway
byte running;                    // only within a step: the bundle whose part runs
byte locked[OPS];                // by batch: the slots of its locks, held or queued
byte held[OPS];                  // the slots of those that hold
byte overtaken;                  // the slots of the overtaking locks that hold
byte older[(SHARDS + 1) * OPS];  // by shard and batch: the locks that were there before its own
byte blocked;                    // the clients that wait
byte woken;                      // only within a step: those whose turn has come
byte guards[OPS];                // by command: the parked keys that it guards
#define OLDER(s, op) older[(s) * OPS + (op)]

// In shard 1.
byte decided;            // bundles and batches, whether committed or aborted
byte committed;          // commands and batches
byte open_orders;
byte ahead[OPS];         // by order: those that were open when it was logged
byte named[SHARDS + 1];  // the orders that name this shard
byte order_count;
byte struck;             // guarded units that may no longer be ordered

// In the nodes, and on the network.
#define NEW 0
#define ACTIVE 1
#define RUNNING 2
#define DONE 3
byte phase[OPS];
byte to_fetch[OPS];     // keys
byte to_send[OPS];      // keys whose park, lock or validation has not reached its shard
byte to_extend[OPS];    // keys that a batch locks only after it has fetched the others
byte list[OPS];         // open orders
byte listed_count[OPS];
byte met[OPS];          // a read: parts and locks; a batch: guards; a bundle: refused commands
byte unchanged[OPS];    // keys that still have the revision that it fetched
bool has_copied_park;

// The one task of upkeep that is in flight.
#define IDLE 0
#define DROP_PART 1
#define RUN_PART 2
#define RUN_ORDER 3
byte task;
byte task_bundle;
byte task_shard;
byte task_list;

// At first nodes may die or give up on a shard, upkeep may take a live node for dead, and orders
// may pass a leader that holds them back. From some moment on none of this happens. All work must
// then end, without a timeout that would break a deadlock.
bool is_calm;
#define MAY_FAIL (!is_calm)

// Of no meaning between two steps, and so no part of the state.
hidden byte i, j, k, client, part, chosen, touched;

#define PARKED UNION(parked)
#define LOCKED UNION(locked)
#define PARKS(op, set, unused) ((parked[op] & (set)) != 0)
#define LOCKS(op, set, unused) ((locked[op] & (set)) != 0)
#define HOLDS(op, set, unused) ((held[op] & (set)) != 0)
#define TOUCHES(op, set, unused) ((keys[op] & (set)) != 0)
#define IS_KIND(op, wanted, unused) (kind[op] == (wanted))
#define AWAITED(op) (keys[op] & -keys[op])
#define AWAITS(op, set, unused) ((AWAITED(op) & (set)) != 0)

#include "bundle_history.pml"

// ---- Blocked clients (WhyNotRun in executor.cc, and waiting_clients.cc) ----

#define IN_WAY_OF_CLIENT(op) \
  (LOCKED | (BROKEN(BLOCKED_DEFERRED_BY_PAUSE) -> 0 : paused) | \
   (IS_ONE(keys[op]) || BROKEN(BLOCKED_SEVERAL_DEFERRED) -> 0 : PARKED))

// A client that cannot be served is deferred until it is woken again.
inline serve_blocked(s) {
  do
  :: woken == 0 -> break
  :: else ->
     client = LOWEST(woken);
     woken = woken & ~BIT(client);
     if
     :: (keys[client] & IN_WAY_OF_CLIENT(client)) == 0 ->
        printf("shard %d serves blocked client %d\n", s, client);
        blocked = blocked & ~BIT(client);
        execute(client)
     :: else -> printf("shard %d defers blocked client %d\n", s, client)
     fi
  od;
  skip
}

inline resume_blocked(s) {
  woken = woken | (blocked & THOSE(AWAITS, written & KEYS_IN(s), 0))
}

// ---- Who holds a lock (ShardState::Holds) ----

#define OWN(op, s) (locked[op] & KEYS_IN(s))

// Follows each change of the locks or the parts of shard `s`.
inline update_holders(s) {
  overtaken = overtaken & ~KEYS_IN(s);
  EACH(i) {
    held[i] = held[i] & ~KEYS_IN(s);
    if
    :: OWN(i, s) && (THOSE(LOCKS, OWN(i, s), 0) & OLDER(s, i)) == 0 &&
           (kind[i] == OVERTAKING || (OWN(i, s) & PARKED) == 0 || BROKEN(LOCK_WAITS_FOR_PARTS)) ->
       held[i] = held[i] | OWN(i, s);
       WHEN(kind[i] == OVERTAKING, overtaken = overtaken | OWN(i, s))
    :: else
    fi
  }
}

// The reads that wait in shard `s` need not wait for this part or lock any more.
inline release_reads(op, s) {
  EACH(i) { WHEN(kind[i] == DIRECT && (keys[i] & KEYS_IN(s)), met[i] = met[i] & ~BIT(op)) }
}

// ---- Running parts (parts.cc) ----

inline remove_part(b, s) {
  parts[s] = parts[s] & ~BIT(b);
  unrun[s] = unrun[s] & ~commands[b];
  parked[b] = parked[b] & ~KEYS_IN(s);
  EACH(i) { WHEN(HAS(commands[b], i), guards[i] = guards[i] & ~KEYS_IN(s)) }
  update_holders(s);
  release_reads(b, s);
  WHEN(!BROKEN(BLOCKED_RESUMED), resume_blocked(s))
}

#define TO_RUN(orders, s) ((orders) & named[s] & parts[s])
#define MAY_RUN(b, orders, s) \
  (HAS(orders, b) && (ahead[b] & (orders)) == 0 && \
   ((parked[b] & KEYS_IN(s) & overtaken) == 0 || BROKEN(RUN_STOPS_AT_LOCK)))
// The first part of the list that the shard still has, unless the run stops at it.
#define NEXT_PART(orders, s) THOSE(MAY_RUN, TO_RUN(orders, s), s)
#define CAN_RUN(orders, s) (TO_RUN(orders, s) && NEXT_PART(orders, s))
#define HAS_RUN_IN(s, b, orders) (!HAS(named[s], b) || TO_RUN(orders, s) == 0)
#define HAS_RUN(b, orders) \
  (HAS_RUN_IN(1, b, orders) && HAS_RUN_IN(2, b, orders) && HAS_RUN_IN(3, b, orders))
#define PIECES_LEFT(s) (unrun[s] & commands[running] & committed)
// The unit is one command to blocked clients, and the shard has run a piece of it.
#define IS_FURTHER_PIECE(op, s) \
  (((HAS(transactions, op) && !BROKEN(BLOCKED_BETWEEN_COMMANDS)) || \
    (HAS(guarded, op) && !BROKEN(GUARD_UNIT_IS_ONE_COMMAND))) && \
   (unit[op] & THOSE(TOOK_EFFECT, KEYS_IN(s), 0)))

// A piece is a shard's share of one operation.
inline run_piece(s) {
  j = LOWEST(PIECES_LEFT(s));
  WHEN(!IS_FURTHER_PIECE(j, s), serve_blocked(s));
  printf("shard %d runs command %d\n", s, j);
  unrun[s] = unrun[s] & ~BIT(j);
  k = keys[j] & KEYS_IN(s);
  WHEN(!HAS(guarded, j), observe(j, k));
  apply(j, k)
}

inline end_run(s) {
  if
  :: PIECES_LEFT(s) ->
     printf("shard %d pauses the part of bundle %d\n", s, running);
     paused = paused | (parked[running] & KEYS_IN(s))
  :: else ->
     printf("shard %d removes the part of bundle %d\n", s, running);
     paused = paused & ~KEYS_IN(s);
     remove_part(running, s)
  fi;
  serve_blocked(s);
  running = 0
}

// One step of the log, which may pause after any piece, even inside an EXEC. A real step goes on
// with the next part of the list; here other steps may come between two parts.
// Pre: CAN_RUN(orders, s), within an atomic sequence.
inline run_part(orders, s) {
  d_step {
    chosen = NEXT_PART(orders, s);
    running = LOWEST(chosen)
  };
  do
  :: d_step { PIECES_LEFT(s) -> run_piece(s) };
     if
     :: PIECES_LEFT(s)
     :: break
     fi
  :: else -> break
  od;
  skip;
  d_step { end_run(s) }
}

// ---- Bundles (ParkPart in parts.cc, orders.cc and bundle.cc) ----

// Why guards make a shard refuse the unit `op`, which has the keys `set` there.
#define GUARDS(op, set, unused) ((guards[op] & (set)) != 0)
#define IS_STALE(op, set, unused) ((keys[op] & (set) & ~unchanged[op]) != 0)
#define GUARDS_REFUSE(op, set) \
  ((((set) & UNION(guards)) && !BROKEN(GUARD_REFUSES_LATER_UNITS)) || \
   (HAS(guarded, op) && \
    (((THOSE(IS_STALE, set, 0) & unit[op]) && !BROKEN(GUARD_UNCHANGED)) || \
     (((set) & PARKED) && !BROKEN(GUARD_NOT_PARKED)) || \
     (((set) & LOCKED) && !BROKEN(GUARD_NOT_LOCKED)))))

#define LOCK_REFUSES(set) \
  ((THOSE(LOCKS, set, 0) & THOSE(IS_KIND, WAITING, 0)) && !BROKEN(PARK_REFUSED_BY_WAITING_LOCK))

// The shard has a part even if it refuses all units.
inline park(b, s) {
  begin(b);
  parts[s] = parts[s] | BIT(b);
  EACH(j) {
    touched = unit_keys[j] & KEYS_IN(s);
    if
    :: HAS(commands[b], j) && kind[j] <= UNIT && touched ->
       if
       :: LOCK_REFUSES(touched) || GUARDS_REFUSE(j, touched) ->
          printf("shard %d refuses unit %d\n", s, j);
          WHEN(phase[b] == ACTIVE, met[b] = met[b] | unit[j])
       :: else ->
          printf("shard %d parks unit %d of bundle %d\n", s, j, b);
          unrun[s] = unrun[s] | (unit[j] & THOSE(TOUCHES, touched, 0));
          parked[b] = parked[b] | touched;
          WHEN(HAS(guarded, j), guards[j] = guards[j] | touched)
       fi
    :: else
    fi
  }
  update_holders(s);
  EACH(j) { WHEN(HAS(commands[b], j), unchanged[j] = unchanged[j] & ~KEYS_IN(s)) }
  to_send[b] = to_send[b] & ~KEYS_IN(s)
}

#define HOLDS_ORDERS(op, unused, unused_too) \
  (phase[op] == ACTIVE && \
   (kind[op] == OVERTAKING || (kind[op] == WAITING && BROKEN(LOCK_WAITS_WITHOUT_HOLDING))))
#define MAY_ORDER(b, silent) \
  (phase[b] == ACTIVE && to_fetch[b] == 0 && \
   ((to_send[b] & ~(silent)) == 0 || BROKEN(ORDER_AFTER_PARKS)) && \
   (MAY_FAIL || THOSE(HOLDS_ORDERS, 0, 0) == 0))
#define IS_LEFT_OUT(op, silent, units) ((unit_keys[op] & (silent)) || (unit[op] & (units)))

// `silent`: the keys of a shard on which the node has given up. Its park may have arrived or not.
//
// Blind writes are answered now, and other units after their run. Here all are answered now, which
// only adds to the order in real time that the history must keep.
inline order(b, silent) {
  chosen = struck | (BROKEN(ORDER_ACCEPTED_UNITS) -> 0 : met[b]);
  chosen = commands[b] & THOSE(IS_LEFT_OUT, silent, chosen);
  if
  :: HAS(decided, b) || chosen == commands[b] ->
     printf("node of bundle %d gets no order, and refuses all its units\n", b);
     refuse(commands[b]);
     phase[b] = DONE
  :: else ->
     printf("shard 1 orders bundle %d, without the commands in set %d\n", b, chosen);
     refuse(chosen);
     decided = decided | BIT(b);
     committed = committed | (commands[b] & ~chosen);
     answered = answered | (commands[b] & ~chosen);
     ahead[b] = open_orders;
     open_orders = open_orders | BIT(b);
     order_count++;
     for (j : 1 .. SHARDS) {
       WHEN(THOSE(TOUCHES, KEYS_IN(j) & ~(silent), 0) & commands[b], named[j] = named[j] | BIT(b))
     }
     list[b] = (BROKEN(RUN_EARLIER_ORDERS) -> BIT(b) : open_orders);
     phase[b] = RUNNING
  fi;
  met[b] = 0;
  struck = struck & ~commands[b]
}

// The steps of bundle `b` in shard `s`.
proctype bundle_in_shard(byte b, s) {
end:
  do
  // The node reads the keys of its guarded units.
  :: d_step {
       to_fetch[b] & KEYS_IN(s) ->
       printf("shard %d is read for the guarded units of bundle %d\n", s, b);
       begin(b);
       EACH(j) { WHEN(HAS(commands[b] & guarded, j), fetch(j, keys[j] & KEYS_IN(s))) }
       to_fetch[b] = to_fetch[b] & ~KEYS_IN(s)
     }
  :: d_step {
       to_fetch[b] == 0 && (to_send[b] & KEYS_IN(s)) ->
       park(b, s)
     }
  :: d_step {
       BROKEN(PARK_ONCE) && !has_copied_park && phase[b] == RUNNING && !HAS(parts[s], b) ->
       printf("shard %d will get another copy of the park of bundle %d\n", s, b);
       has_copied_park = true;
       to_send[b] = to_send[b] | KEYS_IN(s)
     }
  :: d_step {
       MAY_FAIL && MAY_ORDER(b, KEYS_IN(s)) ->
       printf("node of bundle %d gives up on shard %d\n", b, s);
       order(b, KEYS_IN(s))
     }
  // The list comes in a step of its own, or with the park of the node's next bundle.
  :: atomic {
       phase[b] == RUNNING && HAS(named[s], b) && CAN_RUN(list[b], s) ->
       run_part(list[b], s)
     }
  od
}

// The other steps of its node. A step that is in flight when the node dies needs no case of its
// own: nobody could tell that from a later death.
proctype bundle(byte b) {
end:
  do
  :: d_step {
       MAY_ORDER(b, 0) ->
       order(b, 0)
     }
  :: d_step {
       phase[b] == RUNNING && (HAS_RUN(b, list[b]) || BROKEN(CLOSE_AFTER_RUNS)) ->
       printf("shard 1 closes the order of bundle %d\n", b);
       open_orders = open_orders & ~BIT(b);
       list[b] = 0;
       phase[b] = DONE
     }
  :: d_step {
       MAY_FAIL && phase[b] != NEW && phase[b] != DONE ->
       printf("node of bundle %d dies\n", b);
       to_fetch[b] = 0;
       to_send[b] = 0;
       met[b] = 0;
       list[b] = 0;
       phase[b] = DONE
     }
  od
}

// ---- Upkeep (FinishBundle in bundle_calls.cc) ----

#define IS_OLD(b) (task == IDLE && (phase[b] == DONE || MAY_FAIL))
#define SEEMS_UNDECIDED(b) (BROKEN(OPEN_ORDER_IS_NEVER_ABORTED) && phase[b] == DONE)
#define LIST_UP_TO(b) (open_orders & (ahead[b] | BIT(b)))

inline end_task() {
  task = IDLE;
  task_bundle = 0;
  task_shard = 0;
  task_list = 0
}

proctype upkeep(byte b, s) {
end:
  do
  :: d_step {
       HAS(parts[s], b) && IS_OLD(b) ->
       printf("shard 1 is asked about the part of bundle %d in shard %d\n", b, s);
       WHEN(!BROKEN(ABORT_IS_FINAL), decided = decided | BIT(b));
       task = (HAS(open_orders & named[s], b) && !SEEMS_UNDECIDED(b) -> RUN_PART : DROP_PART);
       task_bundle = b;
       task_shard = s;
       task_list = (task == RUN_PART -> LIST_UP_TO(b) : 0)
     }
  :: d_step {
       HAS(open_orders, b) && IS_OLD(b) ->
       printf("shard 1 finds the order of bundle %d old\n", b);
       task = RUN_ORDER;
       task_bundle = b;
       task_list = LIST_UP_TO(b)
     }
  :: d_step {
       task == DROP_PART && task_bundle == b && task_shard == s ->
       printf("shard %d drops the part of bundle %d\n", s, b);
       remove_part(b, s);
       serve_blocked(s);
       end_task()
     }
  :: atomic {
       task_list != 0 && task_bundle == b && (task_shard == s || task == RUN_ORDER) &&
           HAS(named[s], b) && CAN_RUN(task_list, s) ->
       run_part(task_list, s);
       WHEN(task == RUN_PART && TO_RUN(task_list, s) == 0, end_task())
     }
  :: d_step {
       task == RUN_PART && task_bundle == b && task_shard == s && TO_RUN(task_list, s) == 0 ->
       end_task()
     }
  :: d_step {
       task == RUN_ORDER && task_bundle == b && HAS_RUN(b, task_list) ->
       printf("shard 1 closes the order of bundle %d for upkeep\n", b);
       open_orders = open_orders & ~BIT(b);
       end_task()
     }
  od
}

// ---- Batches, moves and backups (shard_commands.cc, batch.cc and shard_transaction.cc) ----

// A younger lock that waits for this one anyway may wait for more of it.
#define IN_THE_WAY(op, s, set) \
  (THOSE(LOCKS, set, 0) & ~BIT(op) & ~(THOSE(LOCKS, OWN(op, s), 0) & ~OLDER(s, op)))
// The keys of the step that is on its way to shard `s` and does not wait there.
#define TO_TRY(op, s) \
  (KEYS_IN(s) & (to_fetch[op] == 0 && to_extend[op] != 0 -> to_extend[op] : \
                 (kind[op] == OVERTAKING && phase[op] != NEW -> to_send[op] : 0)))

inline lock(op, s, set) {
  WHEN(OWN(op, s) == 0, OLDER(s, op) = THOSE(LOCKS, KEYS_IN(s), 0));
  locked[op] = locked[op] | SLOTS(set);
  update_holders(s)
}

inline finish(op, s) {
  WHEN(HAS(committed, op) && HOLDS(op, KEYS_IN(s), 0), apply(op, keys[op] & KEYS_IN(s)));
  locked[op] = locked[op] & ~KEYS_IN(s);
  OLDER(s, op) = 0;
  EACH(i) { OLDER(s, i) = OLDER(s, i) & ~BIT(op) }
  update_holders(s);
  release_reads(op, s);
  resume_blocked(s);
  serve_blocked(s)
}

// The lock steps that were sent still arrive.
inline end_batch(op) {
  decided = decided | BIT(op);
  WHEN(to_fetch[op] & TEXTS, to_send[op] = 0);
  WHEN(to_send[op] == 0, list[op] = 0);
  to_fetch[op] = 0;
  to_extend[op] = 0;
  listed_count[op] = 0;
  met[op] = 0;
  phase[op] = DONE
}

inline abort_batch(op) {
  refuse(BIT(op));
  end_batch(op)
}

#define REFUSES_EXTENSION(op, s, set) \
  (IN_THE_WAY(op, s, set) || \
   (kind[op] == WAITING && ((set) & PARKED) && !BROKEN(LOCK_EXTENSION_CHECKS_PARTS)))

// Takes a lock for which the batch does not wait, or extends a lock of either kind. A new lock that
// does not hold stays queued until the abort arrives. The batch fetches at once, because the
// earliest values are the most likely to be stale.
inline try_lock(op, s) {
  touched = TO_TRY(op, s);
  to_send[op] = to_send[op] & ~touched;
  to_extend[op] = to_extend[op] & ~touched;
  to_fetch[op] = to_fetch[op] & ~touched;
  if
  :: (OWN(op, s) -> REFUSES_EXTENSION(op, s, SLOTS(touched)) : TO_RUN(list[op], s)) ->
     printf("shard %d refuses a lock of batch %d\n", s, op);
     abort_batch(op)
  :: else ->
     printf("shard %d locks the keys in set %d for batch %d\n", s, touched, op);
     chosen = OWN(op, s);
     lock(op, s, touched);
     if
     :: phase[op] == ACTIVE && (chosen || HOLDS(op, touched, 0)) ->
        observe(op, touched);
        met[op] = met[op] | THOSE(GUARDS, touched & writes[op], 0)
     :: else -> abort_batch(op)
     fi
  fi
}

proctype batch_in_shard(byte op, s) {
end:
  do
  :: atomic {
       list[op] != 0 && TO_TRY(op, s) && CAN_RUN(list[op], s) ->
       run_part(list[op], s)
     }
  :: d_step {
       TO_TRY(op, s) && !CAN_RUN(list[op], s) ->
       try_lock(op, s)
     }
  :: d_step {
       kind[op] == WAITING && (to_send[op] & KEYS_IN(s)) &&
           (s == 1 || (to_fetch[op] & TEXTS) == 0) ->
       printf("shard %d queues the waiting lock of batch %d\n", s, op);
       begin(op);
       lock(op, s, to_send[op] & KEYS_IN(s));
       to_send[op] = to_send[op] & ~KEYS_IN(s)
     }
  :: d_step {
       kind[op] == WAITING && (to_fetch[op] & KEYS_IN(s)) && HOLDS(op, KEYS_IN(s), 0) ->
       printf("shard %d is read under the waiting lock of batch %d\n", s, op);
       observe(op, to_fetch[op] & KEYS_IN(s));
       to_fetch[op] = to_fetch[op] & ~KEYS_IN(s)
     }
  // Sent by the coordinator or, after its death, by upkeep.
  :: d_step {
       HAS(decided, op) && OWN(op, s) ->
       printf("shard %d finishes batch %d\n", s, op);
       finish(op, s)
     }
  od
}

#define MAY_DECIDE(op) (phase[op] == ACTIVE && to_fetch[op] == 0 && to_extend[op] == 0)
#define HAS_MISSED_ORDER(op) \
  (kind[op] == OVERTAKING && listed_count[op] != order_count && !BROKEN(LOCK_DECISION_CHECKS_COUNT))

proctype batch(byte op) {
end:
  do
  :: d_step {
       kind[op] == OVERTAKING && phase[op] == NEW ->
       printf("shard 1 lists the open orders for batch %d\n", op);
       begin(op);
       list[op] = (BROKEN(LOCK_RUNS_LIST) -> 0 : open_orders);
       listed_count[op] = order_count
     }
  :: d_step {
       MAY_DECIDE(op) && !HAS_MISSED_ORDER(op) ->
       printf("shard 1 commits batch %d, and its client is answered\n", op);
       committed = committed | BIT(op);
       WHEN(!BROKEN(GUARD_STRUCK), struck = struck | met[op]);
       answer(op);
       end_batch(op);
       finish(op, 1)
     }
  // Also after a timeout, or the death of the coordinator.
  :: d_step {
       (MAY_DECIDE(op) && HAS_MISSED_ORDER(op)) || (phase[op] == ACTIVE && MAY_FAIL) ->
       printf("shard 1 aborts batch %d\n", op);
       abort_batch(op)
     }
  od
}

// ---- Commands outside bundles and batches (WhyNotRun and WhyNotRead in executor.cc) ----

#define IS_FREE(set) (((set) & (PARKED | LOCKED)) == 0)
#define MAY_WAIT(op) (writes[op] == 0 && IS_IN_ONE_SLOT(keys[op]))
#define PART_TURNS_AWAY(op) \
  (!IS_ONE(keys[op]) && (keys[op] & PARKED) && !BROKEN(READ_OF_SEVERAL_TURNED_AWAY))

// To be turned away changes nothing, so a command begins only when it is not turned away at once.
proctype within_shard(byte op, s) {
end:
  do
  :: d_step {
       phase[op] == NEW &&
           (IS_FREE(keys[op]) ||
            (BROKEN(WRITE_TURNED_AWAY) && writes[op] != 0 && (keys[op] & LOCKED) == 0)) ->
       begin(op);
       if
       :: kind[op] == BLOCKED && !AWAITS(op, written, 0) ->
          printf("shard %d blocks client %d\n", s, op);
          blocked = blocked | BIT(op)
       :: else ->
          printf("shard %d runs and answers command %d\n", s, op);
          execute(op);
          serve_blocked(s)
       fi
     }
  :: d_step {
       phase[op] == NEW && MAY_WAIT(op) && !IS_FREE(keys[op]) && !PART_TURNS_AWAY(op) ->
       begin(op);
       met[op] = THOSE(HOLDS, keys[op], 0);
       WHEN(!BROKEN(READ_WAITS_FOR_PARTS), met[op] = met[op] | THOSE(PARKS, keys[op], 0));
       printf("shard %d lets read %d wait for the operations in set %d\n", s, op, met[op])
     }
  :: d_step {
       phase[op] == ACTIVE && MAY_WAIT(op) && PART_TURNS_AWAY(op) ->
       printf("shard %d turns read %d away\n", s, op);
       refuse(BIT(op));
       met[op] = 0;
       phase[op] = DONE
     }
  :: d_step {
       phase[op] == ACTIVE && MAY_WAIT(op) && !PART_TURNS_AWAY(op) && met[op] == 0 &&
           ((keys[op] & paused) == 0 || BROKEN(READ_WAITS_FOR_PAUSED_PART)) ->
       printf("shard %d answers read %d\n", s, op);
       execute(op)
     }
  od
}

// A read across shards fetches from all of them, and then validates (ChangeTable::Validate).
proctype read_in_shard(byte op, s) {
end:
  do
  :: d_step {
       to_fetch[op] & KEYS_IN(s) ->
       printf("shard %d is read by command %d\n", s, op);
       begin(op);
       fetch(op, keys[op] & KEYS_IN(s));
       to_fetch[op] = to_fetch[op] & ~KEYS_IN(s)
     }
  :: d_step {
       to_fetch[op] == 0 && (to_send[op] & KEYS_IN(s)) ->
       touched = keys[op] & KEYS_IN(s);
       if
       :: touched & (~unchanged[op] | UNION(held) | (BROKEN(READ_VALIDATES_PARTS) -> 0 : PARKED)) ->
          printf("shard %d turns read %d away\n", s, op);
          refuse(BIT(op));
          to_send[op] = 0;
          phase[op] = DONE
       :: else ->
          printf("shard %d validates read %d\n", s, op);
          to_send[op] = to_send[op] & ~touched;
          unchanged[op] = unchanged[op] & ~touched;
          WHEN(to_send[op] == 0, apply(op, keys[op]); answer(op))
       fi
     }
  od
}

// ---- The start ----

#include "bundle_scenarios.pml"

// Fills in what follows from the scenario.
inline prepare() {
  for (j : 0 .. ops - 1) {
    WHEN(kind[j] < UNIT || kind[j] > QUEUED, part = j);
    WHEN(kind[j] < PIPELINED || kind[j] > QUEUED, k = j);
    commands[part] = commands[part] | BIT(j);
    unit[k] = unit[k] | BIT(j);
    unit_keys[k] = unit_keys[k] | keys[j];
    for (i : k .. j) {
      unit[i] = unit[k];
      unit_keys[i] = unit_keys[k]
    }
    WHEN(kind[j] == QUEUED, transactions = transactions | unit[j]);
    touched = keys[j] & ~to_extend[j];
    WHEN(kind[j] == WAITING && !IS_IN_ONE_SHARD(touched), touched = touched | TEXTS);
    to_send[part] = to_send[part] | touched;
    WHEN(kind[j] > QUEUED || HAS(guarded, j), to_fetch[part] = to_fetch[part] | touched);
    printf("operation %d is of kind %d, has the keys in set %d, and writes set %d\n", j, kind[j],
           keys[j], writes[j])
  }
  skip
}

inline start(op, s) {
  if
  :: ((to_send[op] | to_extend[op]) & KEYS_IN(s)) == 0
  :: else ->
     if
     :: kind[op] == BUNDLE -> run bundle_in_shard(op, s); run upkeep(op, s)
     :: kind[op] == OVERTAKING || kind[op] == WAITING -> run batch_in_shard(op, s)
     :: kind[op] == OPTIMISTIC -> run read_in_shard(op, s)
     :: else -> run within_shard(op, s)
     fi
  fi
}

init {
  byte op, s;
  atomic {
    SCENARIO();
    d_step { prepare() };
    EACH(op) {
      WHEN(kind[op] == BUNDLE, run bundle(op));
      WHEN(kind[op] == OVERTAKING || kind[op] == WAITING, run batch(op));
      for (s : 1 .. SHARDS) { start(op, s) }
    }
  }
  is_calm = true;
  atomic {
    timeout ->
    d_step {
      check_end();
      check_history()
    }
  }
}
