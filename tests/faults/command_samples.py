"""Samples of every write command, for merge_commands_test.py.

Samples are separated by `|` or a line break, and the commands of one sample by `;`. A sample tests its last command;
earlier commands are setup. A word such as `$list` stands for a key that is private to the sample, and is created by the
entry "list" in FIXTURES. `$list2` is a second key of the same kind.
"""
import re
from collections.abc import Iterable

from splits import run_all

from harness import server_has
from resp import Client

FAR = 9_000_000_000_000  # An expiry time in the far future, as a Unix time in milliseconds.
KEY = re.compile(r"\$(([a-z]+)\d?)")

FIXTURES = {
    "new": "",
    "text": "SET $ hello",
    "number": "SET $ 10",
    "mortal": f"SET $ 10 PXAT {FAR}",
    "sketch": "PFADD $ a $",
    "list": "RPUSH $ a b c d",
    "set": "SADD $ a b c $",
    "zset": "ZADD $ 1 a 2 b 3 c 4 $",
    "geo": "GEOADD $ 13 38 a 15 37 b",
    "hash": "HSET $ a 1 b 2 c 3",
    "fading": f"HSET $ a 1 b 2 c 3; HPEXPIREAT $ {FAR} FIELDS 2 a b",
    "stream": "XADD $ 1-1 n a; XADD $ 2-1 n b; XADD $ 3-1 n c; XGROUP CREATE $ g 0;"
              "XREADGROUP GROUP g c COUNT 2 STREAMS $ >",
    "vectors": "VADD $ VALUES 2 1 0 a; VADD $ VALUES 2 0 1 b",
    "array": "ARSET $ 0 a b c",
    "tally": "TALLY.BUMP $",
}

# Each sample runs on every server that lists its command. DUMPED stands for a RESTORE payload, and ELSEWHERE for
# another server's port.
SAMPLES = f"""
SET $text v | SET $new v NX EX 9000 | SET $mortal v XX GET KEEPTTL | SETNX $new v | GETSET $text v | GETDEL $text
SETEX $text 9000 v | PSETEX $text 9000000 v | MSET $text v $new w | MSETNX $new v $new2 w
MSETEX 2 $text v $new w EX 9000 | MSETEX 1 $mortal v KEEPTTL | DELEX $text | DELEX $text IFEQ hello
DELIFEQ $text hello | APPEND $text v | SETRANGE $text 1 v | SETBIT $text 0 1 | BITFIELD $text INCRBY u8 0 1
BITOP XOR $new $text $number | INCR $number | DECR $mortal | INCRBY $new 5 | DECRBY $number 5
INCRBYFLOAT $mortal 1.5 | INCREX $mortal | INCREX $number BYFLOAT 1.5 EX 9000
PFADD $sketch b | PFMERGE $sketch $sketch2 | PFADD $sketch b; PFDEBUG TODENSE $sketch

DEL $text $hash | UNLINK $list $set | RENAME $hash $text | RENAMENX $mortal $new | MOVE $list 1
COPY $zset $new | COPY $hash $new DB 1 | RESTORE $new 9000000 DUMPED | RESTORE-ASKING $hash 0 DUMPED REPLACE
MIGRATE 127.0.0.1 ELSEWHERE $text 0 9000 | SORT $list ALPHA STORE $new | SORT $list BY store GET # STORE $text
EXPIRE $text 9000 | PEXPIRE $list 9000000 NX | EXPIREAT $hash {FAR // 1000} | PEXPIREAT $mortal {FAR + 1} GT
EXPIRE $text -1 | PERSIST $mortal | GETEX $text EX 9000 | GETEX $mortal PERSIST

LPUSH $list v w | RPUSH $new v | LPUSHX $list v | RPUSHX $list v | LPOP $list | RPOP $list 2 | LMPOP 1 $list LEFT
BLPOP $new $list 1 | BRPOP $list 1 | BLMPOP 1 2 $new $list RIGHT COUNT 2 | RPOPLPUSH $list $list2
BRPOPLPUSH $list $new 1 | LMOVE $list $list LEFT RIGHT | BLMOVE $list $list2 RIGHT RIGHT 1
LSET $list 1 v | LINSERT $list BEFORE b v | LREM $list 0 b | LTRIM $list 1 2

SADD $set v w | SREM $set a | SPOP $set | SPOP $set 2 | SMOVE $set $new a
SINTERSTORE $new $set $set2 | SUNIONSTORE $set $set $set2 | SDIFFSTORE $text $set $set2

ZADD $zset 5 a 6 v | ZADD $zset GT CH INCR 1 a | ZINCRBY $zset 2 a | ZREM $zset a | ZPOPMIN $zset | ZPOPMAX $zset 2
BZPOPMIN $new $zset 1 | BZPOPMAX $zset 1 | ZMPOP 1 $zset MIN COUNT 2 | BZMPOP 1 1 $zset MAX
ZREMRANGEBYSCORE $zset 1 2 | ZREMRANGEBYRANK $zset 0 1 | ZREMRANGEBYLEX $zset [a [b | ZRANGESTORE $new $zset 0 1
ZINTERSTORE $new 2 $zset $zset2 | ZUNIONSTORE $zset 2 $zset $set WEIGHTS 1 2 | ZDIFFSTORE $new 2 $zset $zset2
GEOADD $geo NX 1 2 v | GEORADIUS $geo 15 37 500 km STORE $new | GEORADIUSBYMEMBER $geo a 500 km STOREDIST $new
GEOSEARCHSTORE $new $geo FROMMEMBER a BYRADIUS 500 km

HSET $hash a 5 v 6 | HMSET $new a 5 | HSETNX $hash v 5 | HDEL $hash a b | HINCRBY $hash a 5 | HINCRBYFLOAT $hash a 1.5
HEXPIRE $hash 9000 FIELDS 2 a v | HPEXPIRE $fading 9000000 NX FIELDS 2 a c | HEXPIRE $hash 0 FIELDS 2 a b
HEXPIREAT $hash {FAR // 1000} FIELDS 1 a | HPEXPIREAT $fading {FAR + 1} GT FIELDS 1 a | HPERSIST $fading FIELDS 1 a
HGETEX $hash EX 9000 FIELDS 1 a | HGETEX $fading PERSIST FIELDS 1 a | HGETDEL $hash FIELDS 2 a v
HSETEX $hash EX 9000 FIELDS 2 a 5 v 6 | HSETEX $fading FXX KEEPTTL FIELDS 1 a 5 | HSETEX $fading FIELDS 1 a 5

XADD $stream * n v | XADD $new 5-* n v | XADD $stream NOMKSTREAM MAXLEN 2 * n v | XDEL $stream 1-1
XTRIM $stream MINID 3 | XTRIM $stream MAXLEN ~ 0 | XSETID $stream 9-9 | XACK $stream g 1-1
XREADGROUP GROUP g d STREAMS $stream $stream2 > > | XREADGROUP GROUP g d NOACK STREAMS $stream >
XCLAIM $stream g d 0 1-1 | XAUTOCLAIM $stream g d 0 0 | XGROUP CREATE $new h 0 MKSTREAM | XGROUP SETID $stream g 3-1
XGROUP DESTROY $stream g | XGROUP CREATECONSUMER $stream g d | XGROUP DELCONSUMER $stream g c
XACKDEL $stream g IDS 2 1-1 3-1 | XACKDEL $stream g ACKED IDS 1 1-1 | XDELEX $stream IDS 1 1-1 DELREF
XNACK $stream g FAIL IDS 1 1-1 | XNACK $stream g SILENT FORCE IDS 1 3-1 RETRYCOUNT 3
XCFGSET $stream IDMP-MAXSIZE 5 | XADD $stream {FAR}-1 n v; XIDMPRECORD $stream p i {FAR}-1

VADD $vectors VALUES 2 1 1 v | VADD $new VALUES 2 1 1 v CAS | VREM $vectors a | VSETATTR $vectors a {{}}
ARSET $array 5 v | ARMSET $array 1 v 7 w | ARDEL $array 0 | ARDELRANGE $array 0 1 | ARINSERT $array v
ARRING $new 3 v | ARSEEK $array 7
"""

# Samples of options that are newer than their commands. Each dict key holds the first Redis version and the first
# Valkey version that can run the samples. None means that no version can.
NEWER_SAMPLES = {
    ((7, 4), (9, 0)): "HSET $fading a 5 | HINCRBY $fading a 5 | HINCRBY $fading c 5 | HINCRBYFLOAT $fading a 1.5",
    ((8, 4), (8, 1)): "SET $text v IFEQ hello",
    ((8, 8), None): """
        SET $mortal v IFNE keepttl | HPEXPIRE $hash 9000000 FIELDS 1 a NX | HSETEX $hash FIELDS 1 a 5 EX 9000
        XADD $stream DELREF MAXLEN 2 * n v | XADD $stream IDMPAUTO p * n v
        XREADGROUP GROUP g d CLAIM 0 STREAMS $stream >
        XADD $stream IDMP p i * n v; XADD $stream IDMP p i * n w | XACK $stream g 1-1; XTRIM $stream ACKED MAXLEN 0""",
}

LIBRARY = "#!lua name=library\nredis.register_function('one', function() return 1 end)"
ONLY_IN_A_REDIS_CLUSTER = {"cluster|flushslot", "trimslots"}


def write_commands(client: Client) -> set[str]:
    rows = [row for command in client.cmd("COMMAND") for row in (command, *command[9])]
    return {row[0].decode().lower() for row in rows if "write" in row[2]}


def name_of(words: list[str]) -> str:
    """Returns the command's name as COMMAND spells it, such as `xgroup|create`."""
    return "|".join(words[:2 if words[0] in ("XGROUP", "FUNCTION") else 1]).lower()


class Keys:
    """The keys of one sample, or of one Case in merge_commands_test.py."""

    def __init__(self, prefix: str, texts: Iterable[str]) -> None:
        self.prefix = prefix
        self.fixtures = {f"{prefix}:{name}": FIXTURES[kind] for text in texts for name, kind in KEY.findall(text)}

    def expand(self, text: str) -> str:
        return KEY.sub(rf"{self.prefix}:\1", text)

    def commands(self, text: str) -> list[list[str]]:
        return [command.split() for command in self.expand(text).split(";") if command]

    def create(self, client: Client) -> None:
        for key, fixture in self.fixtures.items():
            run_all(client, *self.commands(fixture.replace("$", key)))


class Sample(Keys):
    def __init__(self, prefix: str, text: str) -> None:
        super().__init__(prefix, [text])
        self.text = text
        self.name = name_of(self.commands(text)[-1])


def samples_for(listed: set[str], side: str) -> list[Sample]:
    lines = [SAMPLES] + [text for since, text in NEWER_SAMPLES.items() if server_has(*since)]
    texts = filter(None, map(str.strip, re.split(r"[|\n]", "\n".join(lines))))
    samples = [Sample(f"{side}{number}", text) for number, text in enumerate(texts)]
    return [sample for sample in samples if sample.name in listed]
