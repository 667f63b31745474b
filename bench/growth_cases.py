"""The data and the cases of bench/growth.py. Complexities are those of Redis's documentation.

A template is a list of commands, separated by semicolons:

    {n}            the size; also {half} and {hundredth}
    [ ... ]        repeated for j = 1 to n
    [/10 ... ]     repeated for j = 1 to n / 10
    {j}            outside brackets, a different number from 1 to n in each call
    {m}, {place}   member j, and its longitude and latitude; members sort like their numbers
    {v}            a short value
    @text          a long value, whose length is proportional to n
    @reply         the last reply of the case's setup
    @NAME          an entry of LUA or of json_words

A case may change `tmp` and `out`, which are deleted before each setup, and database 1.
"""

import dataclasses
import enum
import json

LUA = {
    "get": "return redis.call('HGET', KEYS[1], ARGV[1])",
    "set": "return redis.call('HSET', KEYS[1], ARGV[1], 'x') + 1",
    "getall": "for i = 1, ARGV[1] do redis.call('GET', 'key:' .. i) end return 1",
    "pushall": "for i = 1, ARGV[1] do redis.call('RPUSH', KEYS[1], i) end return 1",
    "library": """#!lua name=growth
        redis.register_function('set', function(keys, args)
            return redis.call('HSET', keys[1], args[1], 'x') + 1 end)
        redis.register_function{function_name='get', flags={'no-writes'},
            callback=function(keys, args) return redis.call('HGET', keys[1], args[1]) end}""",
}

DATA = (
    "MSET [key:{j} {j}]",
    "SET text @text",
    "HSET hash [{m} {v}]",
    "RPUSH list [{m}]",
    "SADD set [{m}]",
    "SADD set2 [/2 {m}]",
    "SADD few a b {m}",
    "[/100 SADD set:{j} a{j};] SADD set:1 [/10 {m}]",
    "ZADD zset [{j} {m}]",
    "ZADD zset2 [/2 {j} {m}]",
    "ZADD zfew 1 a 2 b 3 {m}",
    "[/100 ZADD zset:{j} 1 a{j};] ZADD zset:1 [/10 {j} {m}]",
    "ZADD lex [0 {m}]",
    "GEOADD geo [{place} {m}]",
    "PFADD hll [{m}]",
    "[/100 PFADD hll:{j} a b {j};]",
    "[XADD stream {j}-1 f {v};]",
    "COPY stream pending; XGROUP CREATE pending g 0; XREADGROUP GROUP g c STREAMS pending >",
    "XGROUP CREATE crowd g 0 MKSTREAM; [/10 XGROUP CREATECONSUMER crowd g {m};]",
    "[/10 XGROUP CREATE crowd {m} 0;]",
    "FUNCTION LOAD @library",
    "JSON.SET doc $ @document",
    "JSON.MSET [/10 doc:{j} $ {j}]",
)


def json_words(size: int) -> dict[str, bytes]:
    """Templates cannot hold brackets and braces."""
    document = {"list": list(range(size)), "map": {f"m{j}": {"id": j} for j in range(size)},
                "number": 2, "text": "x", "flag": True}
    return {"@document": json.dumps(document).encode(), "@filter": b"$.map[?(@.id>9)]"}


class Complexity(enum.Enum):
    CONSTANT = "O(1)"
    LOG = "O(log N)"
    LINEAR = "O(N)"
    N_LOG_N = "O(N log N)"


@dataclasses.dataclass(frozen=True)
class Case:
    complexity: Complexity
    template: str
    setup: str = ""  # runs before each round and is not measured
    calls: int = 1  # in each round
    returns_nothing: bool = False  # otherwise nil, 0 or an empty reply means a broken case
    error: str = ""  # the start of the expected error


def constant(template: str, setup: str = "", calls: int = 200, returns_nothing: bool = False,
             error: str = "") -> Case:
    return Case(Complexity.CONSTANT, template, setup, calls, returns_nothing, error)


def log(template: str, setup: str = "", returns_nothing: bool = False) -> Case:
    return Case(Complexity.LOG, template, setup, 200, returns_nothing)


def linear(template: str, setup: str = "") -> Case:
    return Case(Complexity.LINEAR, template, setup)


def n_log_n(template: str, setup: str = "") -> Case:
    return Case(Complexity.N_LOG_N, template, setup)


TEXT, HASH, LIST, SET, ZSET, LEX, GEO, HLL, STREAM, PENDING, CROWD = (
    f"COPY {key} tmp" for key in
    ("text", "hash", "list", "set", "zset", "lex", "geo", "hll", "stream", "pending", "crowd"))
VOLATILE = "HSETEX tmp EX 200000 FIELDS {n} [{m} {v}]"
FUTURE_S = 4_000_000_000

KEYS = (
    linear("COPY hash out"),
    constant("DBSIZE"),
    linear("DEL tmp", HASH),
    linear("DEL [/10 gone:{j}]", "MSET [/10 gone:{j} x]"),
    linear("DUMP hash"),
    linear("DUMP pending"),
    linear("RESTORE out 0 @reply", "HSET tmp [/4 {m} {v}]; DUMP tmp"),
    n_log_n("RESTORE out 1000000 @reply", "ZADD tmp [/4 {j} {m}]; DUMP tmp"),
    linear("RESTORE-ASKING out 0 @reply", "HSET tmp [/4 {m} {v}]; DUMP tmp"),
    constant("OBJECT IDLETIME hash", returns_nothing=True),
    constant("EXISTS hash key:{j}"),
    linear("EXISTS [key:{j}]"),
    constant("EXPIRE tmp 100000", HASH),
    constant(f"EXPIREAT tmp {FUTURE_S}", HASH),
    constant("PEXPIRE tmp 100000000", HASH),
    constant(f"PEXPIREAT tmp {FUTURE_S}000", HASH),
    constant("EXPIRE tmp 100000; PERSIST tmp", HASH),
    constant("EXPIRETIME hash"),
    constant("PEXPIRETIME hash"),
    constant("TTL hash"),
    constant("PTTL hash"),
    linear("KEYS key:*"),
    constant("MEMORY USAGE hash"),
    linear("MEMORY USAGE hash SAMPLES 0"),
    constant("MOVE tmp 1", f"SELECT 1; DEL tmp; SELECT 0; {HASH}", calls=1),
    constant("OBJECT ENCODING hash"),
    constant("OBJECT FREQ hash"),
    constant("OBJECT REFCOUNT hash"),
    constant("RANDOMKEY"),
    # RENAME copies a value that changes its shard; Redis Cluster refuses that. {tmp} is a hash tag.
    constant("RENAME tmp {{tmp}}2; RENAME {{tmp}}2 tmp", HASH),
    constant("RENAMENX tmp {{tmp}}2; RENAMENX {{tmp}}2 tmp", HASH),
    constant("SCAN 0"),
    linear("SCAN 0 COUNT {n}"),
    n_log_n("SORT list ALPHA"),
    n_log_n("SORT tmp BY key:* GET key:* STORE out", "RPUSH tmp [/10 {j}]"),
    n_log_n("SORT_RO set ALPHA LIMIT 0 10"),
    # Redis documents O(N) for N clients that watch or block.
    constant("SESHAT.EXPIRY HOLD; SESHAT.EXPIRY RELEASE", calls=20),
    constant("SESHAT.RAISEREVISIONS", calls=20),
    constant("SWAPDB 0 1; SWAPDB 0 1", calls=20),
    constant("TOUCH hash"),
    constant("TYPE hash"),
    # Redis documents O(1), and O(N) in another thread. The CPU time here is that of all threads.
    linear("UNLINK tmp", HASH),
)

STRINGS = (
    constant("APPEND tmp {v}", TEXT),
    constant("DECR key:{j}", returns_nothing=True),
    constant("DECRBY key:{j} 2", returns_nothing=True),
    constant("INCR key:{j}", returns_nothing=True),
    constant("INCRBY key:{j} 2", returns_nothing=True),
    constant("INCRBYFLOAT key:{j} 1"),
    constant("GET key:{j}"),
    linear("DIGEST text"),
    linear("DELEX tmp IFDNE 0123456789abcdef", TEXT),
    constant("SET tmp {v}; DELIFEQ tmp {v}"),
    linear("MSETEX {n} [key:{j} {j}] KEEPTTL"),
    # Redis documents O(1) for these, but transfers every byte of the value.
    linear("GET text"),
    linear("SET tmp @text"),
    linear("GETDEL tmp", TEXT),
    constant("GETDEL key:{j}; SET key:{j} {j}"),
    constant("GETEX key:{j} PERSIST"),
    constant("GETRANGE text {j} {j}"),
    constant("SUBSTR text {j} {j}"),
    constant("GETSET key:{j} {j}"),
    linear("LCS tmp out", "[/100 APPEND tmp {m};] SET out {v}{m}"),
    linear("MGET [key:{j}]"),
    linear("MSET [key:{j} {j}]"),
    linear("MSETNX [/10 new:{j} {j}]", "DEL [/10 new:{j}]"),
    constant("SET key:{j} {j}"),
    constant("SETEX tmp 100000 {v}"),
    constant("PSETEX tmp 100000000 {v}"),
    constant("SETNX text {v}", returns_nothing=True),
    constant("SETRANGE tmp {j} {v}", TEXT),
    constant("STRLEN text"),
    linear("BITCOUNT text"),
    constant("BITFIELD tmp INCRBY u8 {j} 1", TEXT),
    constant("BITFIELD_RO text GET u8 {j}"),
    linear("BITOP NOT out text"),
    linear("BITOP XOR out text tmp", TEXT),
    linear("BITOP OR out [/10 key:{j}]"),
    linear("BITPOS tmp 1", "SETBIT tmp {n}000 1"),
    constant("GETBIT text {j}", returns_nothing=True),
    constant("SETBIT tmp {j} 1", TEXT, returns_nothing=True),
    constant("PFADD tmp new{j}", HLL, returns_nothing=True),
    linear("PFADD tmp [{m}]"),
    constant("PFCOUNT hll"),
    linear("PFCOUNT [/100 hll:{j}]"),
    linear("PFMERGE out [/100 hll:{j}]"),
    constant("PFDEBUG ENCODING hll"),
    constant("SESHAT.GETV key:{j}"),
    constant("SESHAT.CAS text 1 {v}", returns_nothing=True),
    constant("SESHAT.TRANSACT 1 key:{j} PUT 1 {j}"),
    linear("SESHAT.RANGE key: LIMIT 10"),
)

HASHES = (
    constant("HDEL tmp {m}", HASH),
    linear("HDEL tmp [/2 {m}]", HASH),
    constant("HEXISTS hash {m}"),
    constant("HGET hash {m}"),
    linear("HGETALL hash"),
    constant("HINCRBY tmp n{j} 1", HASH),
    constant("HINCRBYFLOAT tmp n{j} 1.5", HASH),
    linear("HKEYS hash"),
    constant("HLEN hash"),
    linear("HMGET hash [{m}]"),
    constant("HMSET tmp {m} x", HASH),
    constant("HRANDFIELD hash 3 WITHVALUES"),
    linear("HRANDFIELD hash {half}"),
    constant("HSCAN hash 0"),
    constant("HSET tmp new{j} {v}", HASH),
    linear("HSET tmp [{m} x]"),
    constant("HSETNX tmp new{j} {v}", HASH),
    constant("HSTRLEN hash {m}"),
    linear("HVALS hash"),
    log("HEXPIRE tmp 100000 FIELDS 1 {m}", VOLATILE),
    log("HPEXPIRE tmp 100000000 FIELDS 1 {m}", VOLATILE),
    log(f"HEXPIREAT tmp {FUTURE_S} FIELDS 1 {{m}}", VOLATILE),
    log(f"HPEXPIREAT tmp {FUTURE_S}000 FIELDS 1 {{m}}", VOLATILE),
    log("HPERSIST tmp FIELDS 1 {m}", VOLATILE),
    log("HTTL tmp FIELDS 1 {m}", VOLATILE),
    log("HPTTL tmp FIELDS 1 {m}", VOLATILE),
    log("HEXPIRETIME tmp FIELDS 1 {m}", VOLATILE),
    log("HPEXPIRETIME tmp FIELDS 1 {m}", VOLATILE),
    log("HGETDEL tmp FIELDS 1 {m}", VOLATILE),
    log("HGETEX tmp EX 100000 FIELDS 1 {m}", VOLATILE),
    log("HSETEX tmp EX 100000 FIELDS 1 new{j} {v}", VOLATILE),
)

LISTS = (
    constant("BLMOVE tmp out LEFT RIGHT 1", LIST),
    constant("BLMPOP 1 1 tmp LEFT COUNT 2", LIST),
    constant("BLPOP tmp 1", LIST),
    constant("BRPOP tmp 1", LIST),
    constant("BRPOPLPUSH tmp out 1", LIST),
    constant("LINDEX list -1"),
    linear("LINDEX list {half}"),
    linear("LINSERT tmp BEFORE last x", f"{LIST}; RPUSH tmp last"),
    constant("LLEN list"),
    constant("LMOVE tmp tmp LEFT RIGHT", LIST),
    constant("LMPOP 1 tmp RIGHT COUNT 2", LIST),
    constant("LPOP tmp", LIST),
    linear("LPOP tmp {half}", LIST),
    linear("LPOS tmp last", f"{LIST}; RPUSH tmp last"),
    constant("LPUSH tmp {v}", LIST),
    linear("LPUSH tmp [{m}]"),
    constant("LPUSHX tmp {v}", LIST),
    constant("LRANGE list 0 9"),
    linear("LRANGE list 0 -1"),
    linear("LREM tmp 0 x", "RPUSH tmp [/2 x {m}]"),
    constant("LSET tmp 0 {v}", LIST),
    constant("LPUSH tmp {v}; LTRIM tmp 0 {n}", LIST),
    linear("LTRIM tmp 0 9", LIST),
    constant("RPOP tmp", LIST),
    constant("RPOPLPUSH tmp out", LIST),
    constant("RPUSH tmp {v}", LIST),
    constant("RPUSHX tmp {v}", LIST),
)

SETS = (
    constant("SADD tmp new{j}", SET),
    linear("SADD tmp [{m}]"),
    constant("SCARD set"),
    linear("SDIFF set set2"),
    linear("SDIFF [/100 set:{j}]"),
    linear("SDIFFSTORE out set set2"),
    linear("SINTER set set2"),
    constant("SINTER set few"),
    linear("SINTERCARD 2 set set2"),
    linear("SINTERSTORE out set set2"),
    constant("SISMEMBER set {m}"),
    linear("SMEMBERS set"),
    linear("SMISMEMBER set [{m}]"),
    constant("SMOVE tmp out {m}", SET),
    constant("SPOP tmp", SET),
    linear("SPOP tmp {half}", SET),
    constant("SRANDMEMBER set 3"),
    linear("SRANDMEMBER set -{half}"),
    constant("SREM tmp {m}", SET),
    constant("SSCAN set 0"),
    linear("SUNION set set2"),
    linear("SUNION [/100 set:{j}]"),
    linear("SUNIONSTORE out set set2"),
)

SORTED_SETS = (
    log("BZMPOP 1 1 tmp MIN COUNT 2", ZSET),
    log("BZPOPMAX tmp 1", ZSET),
    log("BZPOPMIN tmp 1", ZSET),
    log("ZADD tmp {j} new{j}", ZSET),
    n_log_n("ZADD tmp [{j} {m}]"),
    constant("ZCARD zset"),
    log("ZCOUNT zset 5 {half}"),
    n_log_n("ZDIFF 2 zset zset2"),
    n_log_n("ZDIFF {hundredth} [/100 zset:{j}]"),
    n_log_n("ZDIFFSTORE out 2 zset zset2"),
    log("ZINCRBY tmp {half} {m}", ZSET),
    n_log_n("ZINTER 2 zset zset2"),
    constant("ZINTER 2 zset zfew"),
    linear("ZINTERCARD 2 zset zset2"),
    n_log_n("ZINTERSTORE out 2 zset zset2"),
    log("ZLEXCOUNT lex - [{m}"),
    log("ZMPOP 1 tmp MAX COUNT 2", ZSET),
    linear("ZMSCORE zset [{m}]"),
    log("ZPOPMAX tmp", ZSET),
    log("ZPOPMIN tmp", ZSET),
    n_log_n("ZPOPMIN tmp {half}", ZSET),
    constant("ZRANDMEMBER zset 3"),
    log("ZRANGE zset {half} {half}"),
    linear("ZRANGE zset 0 -1 WITHSCORES"),
    log("ZRANGEBYLEX lex [{m} + LIMIT 0 10"),
    log("ZRANGEBYSCORE zset {j} +inf LIMIT 0 10"),
    linear("ZRANGESTORE out zset 0 -1"),
    log("ZRANK zset {m}", returns_nothing=True),
    log("ZREM tmp {m}", ZSET),
    log("ZREMRANGEBYLEX tmp [{m} [{m}", LEX),
    log("ZREMRANGEBYRANK tmp {half} {half}", ZSET),
    linear("ZREMRANGEBYRANK tmp 10 -1", ZSET),
    log("ZREMRANGEBYSCORE tmp {j} {j}", ZSET),
    linear("ZREMRANGEBYSCORE tmp 1 {half}", ZSET),
    log("ZREVRANGE zset 0 9"),
    log("ZREVRANGEBYLEX lex [{m} - LIMIT 0 10"),
    log("ZREVRANGEBYSCORE zset {j} -inf LIMIT 0 10"),
    log("ZREVRANK zset {m}", returns_nothing=True),
    constant("ZSCAN zset 0"),
    constant("ZSCORE zset {m}"),
    n_log_n("ZUNION 2 zset zset2"),
    n_log_n("ZUNIONSTORE out 2 zset zset2"),
)

# The places have the same density at both sizes, so a small search finds the same number.
PLACES = (
    log("GEOADD tmp {place} new{j}", GEO),
    log("GEODIST geo {m} {m}"),
    log("GEOHASH geo {m}"),
    log("GEOPOS geo {m}"),
    log("GEORADIUS geo 20 0.25 6 km"),
    log("GEORADIUS_RO geo 20 0.25 6 km"),
    log("GEORADIUSBYMEMBER geo {m} 1 km"),
    log("GEORADIUSBYMEMBER_RO geo {m} 1 km"),
    log("GEOSEARCH geo FROMLONLAT 20 0.25 BYBOX 12 12 km ASC"),
    n_log_n("GEOSEARCH geo FROMLONLAT 20 0.25 BYRADIUS 9000 km ASC"),
    log("GEOSEARCHSTORE out geo FROMLONLAT 20 0.25 BYRADIUS 6 km"),
)

STREAMS = (
    constant("XACK tmp g {j}-1", PENDING),
    linear("XACK tmp g [/2 {j}-1]", PENDING),
    constant("XACKDEL tmp g ACKED IDS 1 {j}-1", PENDING),
    constant("XADD tmp * f {v}", STREAM),
    constant("XADD tmp MAXLEN {n} * f {v}", STREAM),
    constant("XAUTOCLAIM tmp g other 0 {j}-1 COUNT 2", PENDING),
    log("XCLAIM tmp g other 0 {j}-1", PENDING),
    constant("XDEL tmp {j}-1", STREAM),
    constant("XDELEX tmp DELREF IDS 1 {j}-1", PENDING),
    constant("XGROUP CREATE tmp new{j} 0", PENDING),
    constant("XGROUP CREATECONSUMER tmp g new{j}", CROWD),
    constant("XGROUP DELCONSUMER tmp g {m}", CROWD, returns_nothing=True),
    # Redis documents O(1), but frees each pending entry.
    linear("XGROUP DELCONSUMER tmp g c", PENDING),
    linear("XGROUP DESTROY tmp g", PENDING),
    constant("XGROUP SETID tmp g {j}-1", PENDING),
    constant("XINFO CONSUMERS pending g"),
    constant("XINFO GROUPS pending"),
    linear("XINFO CONSUMERS crowd g"),
    linear("XINFO GROUPS crowd"),
    constant("XINFO STREAM pending"),
    constant("XINFO STREAM pending FULL"),
    constant("XLEN stream"),
    constant("XNACK tmp g FAIL IDS 1 {j}-1", PENDING),
    constant("XPENDING pending g"),
    constant("XPENDING pending g {j} + 10 c"),
    linear("XPENDING pending g - + {n}"),
    constant("XRANGE stream {j} + COUNT 10"),
    linear("XRANGE stream - +"),
    constant("XREAD COUNT 10 STREAMS stream {j}-0"),
    constant("XREADGROUP GROUP g c COUNT 2 STREAMS tmp >", f"{STREAM}; XGROUP CREATE tmp g 0"),
    linear("XREADGROUP GROUP g c STREAMS tmp >", f"{STREAM}; XGROUP CREATE tmp g 0"),
    constant("XREVRANGE stream {j} - COUNT 10"),
    constant("XSETID tmp {n}-2", STREAM),
    linear("XTRIM tmp MAXLEN 10", STREAM),
)

# Redis documents O(1) for many of these with a single path. Seshat reads the whole document.
DOCUMENTS = (
    *(linear(f"JSON.{call}") for call in (
        "ARRINDEX doc $.list {half}", "ARRLEN doc $.list", "DEBUG MEMORY doc", "GET doc",
        "GET doc $.number", "GET doc $..id", "GET doc @filter", "MGET [/10 doc:{j}] $",
        "MSET [/10 doc:{j} $ 1]", "OBJKEYS doc $.map", "OBJLEN doc $.map", "RESP doc $.list",
        "SET out $ @document", "STRLEN doc $.text", "TYPE doc $.flag")),
    *(linear(f"JSON.{call}", "COPY doc tmp") for call in (
        "ARRAPPEND tmp $.list [{j}]", "ARRINSERT tmp $.list 0 1", "ARRPOP tmp $.list 0",
        "ARRTRIM tmp $.list 1 {half}", "CLEAR tmp $.map.*", "DEL tmp @filter",
        "FORGET tmp $.list.*", "MERGE tmp $ @document", "NUMINCRBY tmp $..id 1",
        "NUMMULTBY tmp $.list.* 2", "NUMPOWBY tmp $.number 2", "SET tmp $.number 3",
        "SET tmp $..id null", 'STRAPPEND tmp $.text "y"', "TOGGLE tmp $.flag")),
    linear("RESTORE out 0 @reply", "DUMP doc"),
    linear("SESHAT.TOJSON tmp", "SET tmp @document"),
)

TRANSACTIONS_AND_SCRIPTS = (
    constant("MULTI; HSET tmp {m} x; GET key:{j}; EXEC", HASH),
    linear("MULTI; [/10 INCR key:{j};] EXEC"),
    linear("MULTI; [/5 SET key:{j} {j}; MEMORY USAGE text;] EXEC"),
    linear("MULTI; [/10 INCR key:{j};] DISCARD"),
    linear("MULTI; SESHAT.ATOMIC; [/10 INCR key:{j};] EXEC"),
    constant("WATCH hash; UNWATCH"),
    linear("WATCH [/10 key:{j}]; MULTI; SET tmp x; EXEC"),
    linear("WATCH [/10 absent:{j}]; MULTI; SET tmp x; EXEC"),
    constant("EVAL @set 1 tmp {m}", HASH),
    linear("EVAL @pushall 1 tmp {half}"),
    constant("EVAL_RO @get 1 hash {m}"),
    linear("EVAL_RO @getall 0 {hundredth}"),
    constant("EVALSHA @reply 1 tmp {m}", f"{HASH}; SCRIPT LOAD @set"),
    constant("EVALSHA_RO @reply 1 hash {m}", "SCRIPT LOAD @get"),
    constant("FCALL set 1 tmp {m}", HASH),
    constant("FCALL_RO get 1 hash {m}"),
)

# These remove the data, so they come last.
FLUSHES = (
    linear("FLUSHDB", "SELECT 1; SET other x; SELECT 0; MSET [key:{j} {j}]"),
    linear("FLUSHALL", "MSET [key:{j} {j}]"),
)

CASES = (*KEYS, *STRINGS, *HASHES, *LISTS, *SETS, *SORTED_SETS, *PLACES, *STREAMS, *DOCUMENTS,
         *TRANSACTIONS_AND_SCRIPTS, *FLUSHES)
