"""Random writes of all types and sizes for Redis 8. Many fail or change nothing, as in real use.

Left out are the forms that Redis's own replicas get wrong, such as rereading pending entries.
"""

import random
import re

from redis_content import FAR_MS, LIBRARY

# <x> is a random word of RandomCommands._word, a|b a choice, _ nothing, and [...] is repeated.
FORMS = """
SET <string> <value> _|NX|XX|GET|KEEPTTL; SET <string> <value> PX <ttl>; PSETEX <string> <ttl> <n>
SET <string> <n> IFNE <n>; SETNX|GETSET|APPEND <string> <value>; GETDEL|DELEX <string>
MSET|MSETNX [<string> <member>]; MSETEX 1 <string> <value> PX <ttl>; GETEX <string> PX <ttl>
INCRBY|DECRBY <counter> <n>; INCRBYFLOAT <counter> <score>; SETRANGE <string> <offset> <value>
SETBIT <string> <offset> 0|1; BITFIELD <string> INCRBY u7|i33 <offset> <n>
BITOP AND|OR|XOR <string> <string> <string>; BITOP NOT <string> <string>
PFADD <hll> [<member>]; PFMERGE <hll> <hll>; PFCOUNT <hll>
LPUSH|RPUSH|RPUSHX <list> [<member>]; LPUSH|RPUSH <list> <value>; LPOP|RPOP <list> <n>
LSET <list> <index> <value>; LINSERT <list> BEFORE|AFTER <member> <value>; RPOPLPUSH <list> <list>
LREM <list> <index> <member>; LTRIM <list> <n> <index>; LMOVE <list> <list> LEFT|RIGHT LEFT|RIGHT
LMPOP 2 <list> <list> LEFT COUNT <n>; SORT <list>|<set> _|DESC STORE <list>
SADD|SADD|SREM <set> [<member>]; SADD <set> <value>; SPOP <set> _|<n>; SMOVE <set> <set> <member>
SUNIONSTORE|SINTERSTORE|SDIFFSTORE <set> <set> <set>
ZADD <zset> _|_|NX|XX|GT|LT [<score> <member>]; ZINCRBY <zset> <score> <value>
ZREM <zset> [<member>]; ZPOPMIN|ZPOPMAX <zset> <n>; ZMPOP 1 <zset> MIN|MAX
ZREMRANGEBYRANK|ZREMRANGEBYSCORE <zset> <index> <index>; ZRANGESTORE <zset> <zset> <n> <index>
ZUNIONSTORE|ZINTERSTORE <zset> 2 <zset> <zset>|<set> WEIGHTS <score> <n> AGGREGATE SUM|MIN|MAX
ZDIFFSTORE <zset> 2 <zset> <zset>; GEOADD <geo> [<score> <score> <member>]
GEOSEARCHSTORE <geo> <geo> FROMLONLAT 0 0 BYRADIUS 900 km
HSET <hash> [<member> <member>]; HSET|HSETNX <hash> <member> <value>; HDEL <hash> [<member>]
HINCRBY <hash> <member> <n>; HINCRBYFLOAT <hash> <member> <score>
HPEXPIRE <hash> <ttl> _|NX|GT|LT FIELDS 2 <member> <member>
HPERSIST|HGETDEL <hash> FIELDS 1 <member>
HSETEX <hash> _|FNX|FXX PX <ttl> FIELDS 1 <member> <value>; HGETEX <hash> PX <ttl> FIELDS 1 <member>
XADD <stream> 1-* f <value>; XADD <stream> 1-* [<member> <member>]; XDEL <stream> <id> <id>
XADD <stream> MAXLEN =|~ <n> _|KEEPREF|DELREF 1-* f v; XTRIM <stream> MAXLEN ~ <n> _|ACKED|DELREF
XTRIM <stream> MINID <id> _|ACKED|DELREF; XGROUP CREATE <stream> g|h 0|$ MKSTREAM
XREADGROUP GROUP g|h ann|bob COUNT <n> _|_|NOACK STREAMS <stream> >; XACK <stream> g|h <id> <id>
XCLAIM|XAUTOCLAIM <stream> g|h claimer 0 <id>
XGROUP CREATECONSUMER|DELCONSUMER <stream> g|h eve|bob
XGROUP SETID <stream> g|h <id>; XGROUP DESTROY <stream> h
XDELEX <stream> KEEPREF|ACKED IDS 2 <id> <id>
XACKDEL <stream> g|h KEEPREF|DELREF|ACKED IDS 2 <id> <id>
XNACK <stream> g|h SILENT|FAIL|FATAL IDS 2 <id> <id>
DEL|UNLINK|PERSIST <key>; PEXPIRE <key> <ttl> _|NX|GT; PEXPIREAT <key> <time>; MOVE <key> <db>
RENAME|RENAMENX <key> <other>; COPY <key> <other> DB <db> _|REPLACE; PUBLISH channel <value>
"""
TYPES = ["string", "counter", "hll", "list", "set", "zset", "geo", "hash", "stream"]
SHORT_TTL_MS_MAX = 200


class RandomCommands:
    """They use databases 0 to 2."""

    def __init__(self, seed):
        self.random = random.Random(seed)
        forms = [form.strip() for form in re.split("[;\n]", FORMS.strip())]
        # Half of the commands go to one type, so that its keys reach rare states.
        favorite = self.random.choice([*TYPES[3:], "string", "stream"])
        self.forms = [forms, [form for form in forms if f"<{favorite}>" in form]]

    def batch(self, count):
        """For one connection."""
        lines = [("SELECT", self._word("db"))]
        while len(lines) < count:
            lines += self.random.choices(
                [lambda: [self._command()], self._transaction, self._script, self._rare],
                [200, 10, 10, 1])[0]()
        return lines

    def _transaction(self):
        return [["MULTI"], self._command(), ("SELECT", self._word("db")), self._command(), ["EXEC"]]

    def _script(self):
        return [("EVAL", "for i = 1, 3 do redis.pcall(unpack(ARGV)) end", 0, *self._command())]

    def _rare(self):
        restore = "redis.call('RESTORE', KEYS[2], 0, redis.call('DUMP', KEYS[1]), 'REPLACE')"
        return [self.random.choice([
            ["FLUSHDB"], ("SWAPDB", 0, 1), ("FUNCTION", "DELETE", "lib"),
            ("FUNCTION", "LOAD", "REPLACE", f"{LIBRARY} -- {self._word('n')}"),
            ("EVAL", restore, 2, self._word("key"), self._word("other"))])]

    def _command(self):
        form = self.random.choice(self.random.choice(self.forms))
        count = self.random.choices([1, 8, 200, 5000], [100, 100, 6, 1])[0]
        form = re.sub(r"\[(.*)]", lambda match: f"{match[1]} " * count, form)
        words = [self.random.choice(word.split("|")) for word in form.split()]
        return [self._word(word[1:-1], count) if word[0] == "<" else word
                for word in words if word != "_"]

    def _word(self, kind, count=1):
        pick, below = self.random.choice, self.random.randrange
        match kind:
            case "n":
                return below(12)
            case "index":
                return below(-6, 6)
            case "member":
                return below(8 + count)
            case "score":
                return below(-99, 99) / 7
            case "offset":
                return below(pick([10, 1000, 100_000]))
            case "id":
                return f"1-{below(8)}"
            case "db":
                return pick([0, 0, 0, 0, 1, 2])
            case "ttl":
                return pick([0, 900_000]) + below(1, SHORT_TTL_MS_MAX)
            case "time":
                return pick([1, FAR_MS + below(99)])
            case "key":
                return self._word(pick(TYPES))
            case "value":
                size = self.random.choices([10, 300, 20_000, 1_500_000], [200, 80, 15, 1])[0]
                return self.random.randbytes(below(size))
            case _:
                return f"{kind}:{below(2)}"
