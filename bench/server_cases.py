"""The cases of the commands that use no keys. See cases.py for the templates."""

from cases import Case, constant

CONTAINERS = ("ACL", "CLIENT", "COMMAND", "CONFIG", "FUNCTION", "JSON.DEBUG", "LATENCY", "MEMORY",
              "MODULE", "OBJECT", "PUBSUB", "SCRIPT", "SLOWLOG", "XGROUP", "XINFO")
# These end the connection or the server, or start work that outlasts them.
MEASURED_ELSEWHERE = {
    "bgrewriteaof": "snapshots.py create",
    "bgsave": "snapshots.py create",
    "save": "snapshots.py create",
    "shutdown": "snapshots.py rolling",
    "cluster|failover": "snapshots.py rolling",
    "sentinel|failover": "snapshots.py rolling",
    "migrate": "its work is that of DUMP and DEL",
    "monitor": "telemetry.py",
    "quit": "sweep.py --parts connections",
    "sync": "sweep.py --parts transfers, as export",
}


def call(template: str, setup: str = "", calls: int = 100, error: str = "") -> Case:
    return constant(template, setup, calls, returns_nothing=True, error=error)


USER = "ACL SETUSER reader on >secret ~key:* +get"

USERS = (
    *map(call, ("ACL CAT", "ACL CAT string", "ACL GENPASS", "ACL LIST", "ACL LOG", "ACL USERS",
                "ACL WHOAMI", "AUTH default any")),
    call("ACL DRYRUN reader GET key:1", USER),
    call("ACL GETUSER reader", USER),
    call("ACL SETUSER user{j} on >secret ~key:* +get; ACL DELUSER user{j}", calls=10),
    call("ACL LOAD", error="ERR"),
    call("ACL SAVE", error="ERR"),
)

CONNECTIONS = (
    *map(call, ("CLIENT GETNAME", "CLIENT GETREDIR", "CLIENT ID", "CLIENT INFO", "CLIENT LIST",
                "CLIENT KILL ID 999999", "CLIENT NO-EVICT OFF", "CLIENT NO-TOUCH OFF",
                "CLIENT REPLY ON", "CLIENT SETINFO LIB-NAME sweep", "CLIENT SETNAME sweep",
                "CLIENT TRACKINGINFO", "CLIENT UNBLOCK 999999", "ECHO {v}", "HELLO 2", "PING",
                "REPLCONF listening-port 1", "RESET", "SELECT 0", "WAIT 0 1", "WAITAOF 0 0 1")),
    call("CLIENT TRACKING ON OPTIN; CLIENT CACHING YES; CLIENT TRACKING OFF", calls=10),
    call("CLIENT PAUSE 0 WRITE; CLIENT UNPAUSE", calls=10),
    call("CLIENT IDEMPOTENCY BEGIN", calls=10).compared_with("SET tmp x"),
    *(call(template).compared_with("CLIENT SETNAME sweep") for template in (
        "CLIENT CAPA other", "CLIENT PIPELINE-ORDER CONNECTION", "CLIENT REDIRECT OFF")),
)

# A standalone Redis refuses these, so a report of a similar length stands for each.
CLUSTER = (
    *(call(template).compared_with("INFO replication") for template in (
        "CLUSTER INFO", "CLUSTER LINKS", "CLUSTER NODES", "CLUSTER SHARDS", "CLUSTER SLOTS",
        "CLUSTER SLOT-STATS SLOTSRANGE 0 9")),
    *(call(template).compared_with("ROLE") for template in (
        "ASKING", "CLUSTER KEYSLOT key:{j}", "CLUSTER MYID", "CLUSTER MYSHARDID", "READONLY",
        "READWRITE")),
    *(call(template, "CLUSTER MYID").compared_with("ROLE", "") for template in (
        "CLUSTER REPLICAS @reply", "CLUSTER SLAVES @reply")),
    call("CLUSTER COUNTKEYSINSLOT {j}").compared_with("SCAN {j}"),
    call("CLUSTER GETKEYSINSLOT {j} 10").compared_with("SCAN {j}"),
    call("CLUSTER HELP").compared_with("CLIENT HELP"),
)
SENTINEL = (
    *(call(f"SENTINEL {words}").compared_with("INFO replication") for words in (
        "CKQUORUM mymaster", "GET-MASTER-ADDR-BY-NAME mymaster", "MASTER mymaster", "MASTERS",
        "MYID", "REPLICAS mymaster", "SENTINELS mymaster", "SLAVES mymaster")),
    call("SENTINEL HELP").compared_with("CLIENT HELP"),
)

REPORTS = (
    *map(call, ("COMMAND COUNT", "COMMAND DOCS get", "COMMAND GETKEYS SET a b", "COMMAND INFO get",
                "COMMAND GETKEYSANDFLAGS SET a b", "COMMAND LIST", "CONFIG GET maxmemory",
                "CONFIG GET *", "CONFIG RESETSTAT", "DEBUG SLEEP 0", "INFO", "INFO clients",
                "INFO keyspace", "INFO memory", "INFO server", "LASTSAVE", "LATENCY DOCTOR",
                "LATENCY HISTOGRAM get", "LATENCY HISTORY command", "LATENCY LATEST",
                "LATENCY RESET", "LOLWUT", "MEMORY DOCTOR", "MEMORY STATS", "MODULE LIST",
                "SLOWLOG GET", "SLOWLOG LEN", "SLOWLOG RESET", "ROLE", "TIME")),
    *(call(template, calls=10) for template in (
        "COMMAND", "COMMAND DOCS", "CONFIG SET slowlog-max-len {j}", "INFO everything",
        "MEMORY MALLOC-STATS", "MEMORY PURGE")),
    call("CONFIG REWRITE", error="ERR").compared_with("CONFIG GET maxmemory"),
    call("LATENCY GRAPH command", error="ERR"),
    call("PFSELFTEST", calls=1).compared_with("PFADD tmp [/10 {m}]"),
    *(call(f"{name} HELP").compared_with("CLIENT HELP") for name in CONTAINERS),
)

MESSAGES = (
    *map(call, ("PUBLISH channel {v}", "SPUBLISH channel {v}", "PUBSUB CHANNELS", "PUBSUB NUMPAT",
                "PUBSUB NUMSUB channel", "PUBSUB SHARDCHANNELS", "PUBSUB SHARDNUMSUB channel")),
    *(call(f"{kind}SUBSCRIBE channel{{j}}; {kind}UNSUBSCRIBE channel{{j}}")
      for kind in ("", "P", "S")),
)

SCRIPTS = (
    *map(call, ("FUNCTION DUMP", "FUNCTION LIST", "FUNCTION STATS", "SCRIPT LOAD @get")),
    call("SCRIPT DEBUG NO", error="ERR"),
    call("SCRIPT EXISTS @reply", "SCRIPT LOAD @get"),
    call("SCRIPT KILL", error="NOTBUSY"),
    call("FUNCTION KILL", error="NOTBUSY"),
    call("FUNCTION DELETE growth; FUNCTION LOAD @library", calls=10),
    call("FUNCTION FLUSH; FUNCTION RESTORE @reply", "FUNCTION DUMP", calls=10),
    call("SCRIPT LOAD @get; SCRIPT FLUSH", calls=10),
)

# By the `redis_mode` that they need.
SERVER_CASES = {"standalone": (*USERS, *CONNECTIONS, *REPORTS, *MESSAGES, *SCRIPTS),
                "hybrid": CLUSTER, "sentinel": SENTINEL}
