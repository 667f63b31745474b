// What the operations of bundles.pml have read and written, and the checks of that history.
//
// The checks do not assume when an operation takes effect. Each write also reads its keys, and each
// read notes which writes it saw and which it missed. An operation also follows those that were
// answered before it began. The history is strictly serializable if these relations have no cycle.

byte applied[OPS];  // the keys on which it has taken effect
byte follows[OPS];  // the operations that it must follow, if they take effect
byte missed[OPS];   // and those that it must precede
byte written;       // keys
byte answered;
byte refused;       // their clients were told that they did not take effect

hidden byte remaining, is_serializable, is_atomic, runs_once, has_no_deadlock;

#define TOOK_EFFECT(op, set, unused) ((applied[op] & (set)) != 0)

inline begin(op) {
  if
  :: phase[op] == NEW ->
     phase[op] = ACTIVE;
     EACH(i) { WHEN(HAS(commands[op], i), follows[i] = answered | (unit[i] & (BIT(i) - 1))) }
  :: else
  fi
}

// Whoever sees one command of an EXEC must follow all of them.
#define SEEN_WITH(op, reader) \
  (HAS(transactions, op) && !HAS(unit[op], reader) -> unit[op] : BIT(op))

// Notes which writes of these keys `op` sees. A guarded unit sees its own writes on its node.
inline observe(op, set) {
  EACH(i) {
    if
    :: i != op && !HAS(guarded & unit[op], i) ->
       WHEN(writes[i] & (set) & applied[i], follows[op] = follows[op] | SEEN_WITH(i, op));
       WHEN(writes[i] & (set) & ~applied[i], missed[op] = missed[op] | BIT(i))
    :: else
    fi
  }
}

inline fetch(op, set) {
  observe(op, set);
  unchanged[op] = unchanged[op] | (set)
}

inline apply(op, set) {
  runs_once = (applied[op] & (set)) == 0;
  assert(runs_once);
  applied[op] = applied[op] | (set);
  written = written | (writes[op] & (set));
  woken = woken | (blocked & THOSE(AWAITS, writes[op] & (set), 0));
  EACH(i) { unchanged[i] = unchanged[i] & ~(writes[op] & (set)) }
}

inline answer(op) {
  answered = answered | BIT(op);
  phase[op] = DONE
}

inline execute(op) {
  observe(op, keys[op]);
  apply(op, keys[op]);
  answer(op)
}

inline refuse(set) {
  refused = refused | (set);
  EACH(i) { WHEN(HAS(refused, i), follows[i] = 0; missed[i] = 0; unchanged[i] = 0) }
}

#define HAS_MISSED(op, writer, unused) HAS(missed[op], writer)

inline check_history() {
  remaining = THOSE(TOOK_EFFECT, ALL_KEYS, 0);
  is_atomic = (answered & ~remaining) == 0 && (refused & remaining) == 0;
  EACH(i) {
    WHEN(applied[i] != 0 && (applied[i] != keys[i] || (unit[i] & ~remaining)), is_atomic = false)
  }
  assert(is_atomic);
  // Takes away the operations that follow no other, until only cycles remain.
  EACH(j) {
    EACH(i) {
      WHEN(((follows[i] | THOSE(HAS_MISSED, i, 0)) & remaining) == 0,
           remaining = remaining & ~BIT(i))
    }
  }
  is_serializable = remaining == 0;
  assert(is_serializable)
}

// Pre: no step is possible. Only a client whose key nobody has written may still wait.
inline check_end() {
  has_no_deadlock = (parts[1] | parts[2] | parts[3] | LOCKED | open_orders | task) == 0;
  EACH(i) {
    WHEN(commands[i] != 0 && phase[i] != DONE && (!HAS(blocked, i) || AWAITS(i, written, 0)),
         has_no_deadlock = false)
  }
  assert(has_no_deadlock)
}
