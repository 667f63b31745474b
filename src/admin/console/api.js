// The JSON of the admin port, as far as the console uses it.

/**
 * @typedef {object} Member
 * @property {number} node_id
 * @property {string} client_address
 * @property {string} internal_address
 * @property {string} admin_address
 * @property {boolean} is_self
 * @property {boolean} is_connected
 * @property {string} state
 * @property {string} problem
 * @property {string} [zone]
 *
 * @typedef {object} Shard
 * @property {number} shard_id
 * @property {string} slots
 * @property {number} slot_count
 * @property {number} leader
 * @property {number[]} replicas
 * @property {number[]} wanted
 * @property {string} wanted_reason
 * @property {number} keys
 * @property {number} bytes
 * @property {number} commands_per_second
 * @property {number} moving_to
 * @property {string} moving_slots
 * @property {string} moving_reason
 * @property {number} keys_moved
 * @property {boolean} is_handed_over
 *
 * @typedef {object} Group
 * @property {number} group_id
 * @property {number} commit
 * @property {number} fetching_snapshot
 * @property {number} fetching_keys
 * @property {number} keys_fetched
 * @property {number} bytes_fetched
 * @property {{node_id: number, match: number}[]} followers
 * @property {string} problem
 *
 * @typedef {object} Status
 * @property {number} node_id
 * @property {string} version
 * @property {boolean} healthy
 * @property {string} cluster_id
 * @property {number} uptime_s
 * @property {Member[]} nodes
 * @property {Group[]} groups
 * @property {Shard[]} shards
 * @property {string[]} problems
 * @property {string[]} balancer_steps
 * @property {{summary: string}} [fault_tolerance]
 * @property {{location: string, newest_ms: number, age_ms: number}} [archive]
 *
 * @typedef {object} Backup
 * @property {boolean} is_open
 * @property {number} started_ms
 * @property {number} read_ms
 * @property {number} bytes
 * @property {{group_id: number, keys: number, is_complete: boolean}[]} groups
 *
 * @typedef {object} Activity
 * @property {number} now_ms
 * @property {Record<string, (number | null)[] | undefined>} series
 * @property {Backup | null} backup
 *
 * @typedef {object} SlowCommand
 * @property {number} node_id
 * @property {number} time_s
 * @property {number} duration_us
 * @property {string[]} arguments
 * @property {string} address
 * @property {string} name
 *
 * @typedef {object} Client
 * @property {number} id
 * @property {string} address
 * @property {string} name
 * @property {string} user
 * @property {string} library
 * @property {string} command
 * @property {number} age_s
 * @property {number} idle_s
 * @property {number} memory_bytes
 *
 * @typedef {{node_id: number, reason: string}} MissingNode
 *
 * @typedef {object} NodeFigures
 * @property {number} node_id
 * @property {string} version
 * @property {string} commit
 * @property {number} requests_per_second
 * @property {number | null} read_p50_ms
 * @property {number | null} read_p99_ms
 * @property {number | null} write_p50_ms
 * @property {number | null} write_p99_ms
 * @property {number} cpu_cores
 * @property {number} memory_bytes
 * @property {number} memory_total_bytes
 * @property {number} disk_free_bytes
 * @property {number} disk_total_bytes
 *
 * @typedef {{text: string, omitted_bytes: number}} Excerpt
 * @typedef {{name: Excerpt, id: string | null}} KeyName
 * @typedef {KeyName & {type: string, ttl_ms: number | null, bytes: number | null, slot: number,
 *   shard_id: number | null}} KeyFacts
 * @typedef {{keys: KeyFacts[], next: string | null}} KeyPage
 * @typedef {KeyFacts & {length: number | null, text?: string, rows?: Excerpt[][]}} ValuePage
 *
 * @typedef {{node_id: number, time_ms: number, kind: string, is_failure: boolean, text: string}} TimelineEvent
 * @typedef {{events: TimelineEvent[], missing: MissingNode[]}} Timeline
 *
 * @typedef {object} Traffic
 * @property {number} window_ms
 * @property {number} calls
 * @property {(KeyName & {db: number, shard_id: number, calls: number, writes: number})[] | null} keys
 * @property {{command: string, calls: number}[] | null} commands
 * @property {{host: string, user: string, name: string, calls: number}[] | null} clients
 * @property {MissingNode[]} missing
 *
 * @typedef {object} KeyScan
 * @property {number} started_ms
 * @property {boolean} running
 * @property {string} problem
 * @property {number} keys
 * @property {number} bytes
 * @property {(KeyName & {db: number, shard_id: number, type: string, bytes: number})[]} largest_keys
 * @property {{prefix: Excerpt, db: number, keys: number, bytes: number}[]} prefixes
 * @property {boolean} prefixes_overflowed
 */

export class HttpError extends Error {
  /** @param {number} status @param {string} message */
  constructor(status, message) {
    super(message);
    this.status = status;
  }
}

/**
 * Throws an HttpError if the node refuses, and another error if it does not answer.
 * @param {string} path
 * @param {number} timeoutMs
 * @param {Record<string, string>} [headers]
 * @returns {Promise<any>}
 */
export async function getJson(path, timeoutMs, headers = {}) {
  const response = await fetch(path, {
    headers: { "X-Seshat": "1", ...headers },
    signal: AbortSignal.timeout(timeoutMs),
  });
  const body = await response.json();
  if (!response.ok) throw new HttpError(response.status, String(body.error));
  return body;
}

/**
 * Calls `step` now, and 2 s after each call has finished. A hidden tab makes no calls.
 * @param {() => Promise<void>} step
 */
export async function poll(step) {
  for (;;) {
    if (document.hidden) {
      await new Promise((resolve) => {
        document.addEventListener("visibilitychange", resolve, { once: true });
      });
    }
    await step().catch(reportError);
    await new Promise((resolve) => {
      setTimeout(resolve, 2000);
    });
  }
}
