"""Conversations that applications have with a single Redis, modelled on what their libraries send.

Commands are separated by semicolons and quoted as in a shell. `@` stands where a hash tag would go.
"""
import hashlib
import shlex

UNLOCK = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end return 0"
UNLOCK_SHA = hashlib.sha1(UNLOCK.encode()).hexdigest()
RESERVE = "local job = redis.call('lpop', KEYS[1]) redis.call('zadd', KEYS[2], 90, job) return job"
LIBRARY = "#!lua name=shop\nredis.register_function('visit', function(keys) return redis.call('incr', keys[1]) end)"

# A Redis Cluster behind azimuth must answer these conversations as a single Redis does.
ANSWERED = {
    "a library's handshake": "CLIENT SETNAME app; CLIENT GETNAME; SELECT 0; PING; ECHO hello; COMMAND GETKEYS GET a",
    "cache aside": "GET page:1; SET page:1 html EX 600; GET page:1; SET page:1 new NX; PERSIST page:1; DEL page:1",
    "Rails' read_multi and write_multi": "MSET a 1 b 2 c 3 d 4 e 5; MGET e d missing c b a a; UNLINK a b; MGET a b c",
    "Django's delete_many": "MSET a 1 b 2 c 3 a 4; GET a; EXISTS a b a nope; TOUCH a b c nope; DEL a b a nope; DBSIZE",
    "clearing a cache": "MSET v:1 a v:2 b v:3 c w d; KEYS v:*; DBSIZE; FLUSHDB; DBSIZE; KEYS *; RANDOMKEY",
    "a test suite's reset": "MSET a 1 b 2 c 3; FLUSHALL ASYNC; MGET a b c; SET c 1; RANDOMKEY; FLUSHALL; GET c",
    "sessions": "SET sess:1 ann EX 900; SETEX sess:2 900 bob; EXPIRE sess:1 900; MGET sess:1 sess:2; DEL sess:1 sess:2",
    "a fixed window limiter": "MULTI; SET ip:1 0 EX 600 NX; INCRBY ip:1 1; EXEC; MULTI; INCR ip:2; EXEC; GET ip:1",
    "a sliding window limiter": "MULTI; ZREMRANGEBYSCORE hits 0 5; ZADD hits 9 r; ZCARD hits; EXPIRE hits 600; EXEC",
    "a lock": f'SET lock me NX PX 900000; SET lock you NX; EVAL "{UNLOCK}" 1 lock you; EVAL "{UNLOCK}" 1 lock me',
    "redis-py's scripts": f'''EVALSHA {UNLOCK_SHA} 1 a x; SCRIPT LOAD "{UNLOCK}"; SCRIPT EXISTS {UNLOCK_SHA} {"0" * 40};
        MSET a x b x c y; EVALSHA {UNLOCK_SHA} 1 a x; EVALSHA {UNLOCK_SHA} 1 b x; EVALSHA {UNLOCK_SHA} 1 c x;
        SCRIPT FLUSH; SCRIPT EXISTS {UNLOCK_SHA}; EVALSHA {UNLOCK_SHA} 1 b x; EVALSHA {UNLOCK_SHA} 1 c x''',
    "ioredis's scripts": f'''EVAL "{UNLOCK}" 1 a x; EVALSHA {UNLOCK_SHA} 1 b x; MULTI; EVALSHA {UNLOCK_SHA} 1 c x; EXEC;
        EVAL "return ARGV" 0 a b''',
    "functions": f'''FUNCTION LOAD "{LIBRARY}"; FCALL visit 1 a; FCALL visit 1 b; FCALL visit 1 c; FUNCTION LIST;
        FUNCTION LOAD "{LIBRARY}"; FUNCTION DELETE shop; FCALL visit 1 a; FCALL visit 1 b; FCALL visit 1 c''',
    "check and set": '''SET a 9; WATCH a; GET a; GET b; MGET b c; MULTI; DECR a; EXEC; WATCH b; UNWATCH;
        MULTI; GET c; EXEC''',
    "a transaction with mistakes": '''MULTI; SET a 1; GET; EXEC; GET a; MULTI; NOTHING; SET c 1; EXEC; GET c;
        MULTI; SET b x; INCR b; GET b; EXEC; MULTI; MULTI; WATCH a; SET a 1; EXEC''',
    "a transaction that announces itself": "MULTI; PING; PUBLISH saved a; SET a 1; ECHO x; EXEC; MULTI; PING; EXEC",
    "objects in hashes": '''HSET user:1 name ann age 3; HINCRBY user:1 age 1; HGETALL user:1;
        HSCAN user:1 0; HLEN user:2''',
    "a leaderboard": "ZADD top 1.5 ann 2 bob; ZINCRBY top 1 ann; ZREVRANGE top 0 9 WITHSCORES; ZSCORE top bob",
    "analytics": '''PFADD seen a b; PFCOUNT seen; SETBIT day 7 1; BITCOUNT day;
        BITFIELD n INCRBY u8 0 3; SADD s 1; SORT s''',
    "places nearby": "GEOADD shops 13.4 52.5 a 13.5 52.5 b; GEODIST shops a b km; GEORADIUS shops 13 52 99 km ASC",
    "Sidekiq's fetch": '''LPUSH queue:low 1; LPUSH queue:default 2; BRPOP queue:critical queue:default queue:low 2;
        BRPOP queue:critical queue:default queue:low 2; BRPOP queue:critical queue:default queue:low 0.01; PING''',
    "delayed jobs": "ZADD a 1 x 3 z; ZADD c 2 y; BZPOPMIN b c a 1; BZPOPMAX b c a 1; BZPOPMIN b c 0.01; BLPOP b 0.01",
    "a consumer group": '''XGROUP CREATE log g 0 MKSTREAM; XADD log 1-1 f v;
        XREADGROUP GROUP g me BLOCK 9 STREAMS log >;
        XPENDING log g; XACK log g 1-1; XINFO GROUPS log; XREAD COUNT 1 STREAMS log 0''',
    "tailing several streams": "XADD a 1-1 f v; XADD c 2-1 g w; XREAD STREAMS c b a 0 0 0; XREAD STREAMS a b 9 9",
    "a key browser": '''SET a 1; RPUSH c x; TYPE a; OBJECT ENCODING a; MEMORY USAGE b; DUMP a; TTL c;
        CONFIG GET maxmemory''',
    "typing mistakes": '''GET; MGET; MSET a 1 b; DEL; NOTHING a; RPUSH c x; GET c; MGET a c; EVAL x 3 a;
        EVAL x -1; KEYS;
        BLPOP a b soon; BLPOP a b -1; SET a 1; BLPOP b a c 1; SCAN x; SCAN 0 COUNT 0; FLUSHALL NOW; XREAD STREAMS a''',
}

# These conversations use two keys in one atomic step, which a Redis Cluster allows only within one slot. Each value is
# a pair: the set-up commands, and the commands that are refused unless their keys share a hash tag.
NEED_A_TAG = {
    "publishing by rename": ("SET @draft 1", "RENAME @draft @live"),
    "claiming several names": ("PING", "MSETNX @user:ann 1 @mail:ann 1"),
    "a reliable queue": ("LPUSH @waiting job", "BRPOPLPUSH @waiting @working 1"),
    "changing state": ("SADD @online ann", "SMOVE @online @away ann"),
    "common friends": ("SADD @friends:1 x y; SADD @friends:2 y", "SINTER @friends:1 @friends:2"),
    "a weekly leaderboard": ("ZADD @monday 1 ann", "ZUNIONSTORE @week 1 @monday"),
    "visitors of two days": ("PFADD @day:1 a; PFADD @day:2 b", "PFCOUNT @day:1 @day:2"),
    "retention by bitmaps": ("SETBIT @active 1 1", "BITOP NOT @idle @active"),
    "a sorted copy": ("RPUSH @numbers 2 1", "SORT @numbers STORE @sorted"),
    "Laravel's reservation": ("RPUSH @jobs:ready job", f'EVAL "{RESERVE}" 2 @jobs:ready @jobs:reserved'),
    "Celery's acknowledgement": ("PING", "MULTI; ZADD @unacked_index 1 t; HSET @unacked t job; EXEC"),
    "a transfer": ("SET @payer 9", "WATCH @payer; MULTI; DECR @payer; INCR @payee; EXEC"),
}


def steps(text, tag=""):
    return [shlex.split(step) for step in text.replace("@", tag).split(";")]
