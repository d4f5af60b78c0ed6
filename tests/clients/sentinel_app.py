"""The redis-py version of sentinel.mjs. It finds Redis through Sentinels, writes and reads in an endless loop, and
prints "ok" or the error for each round."""
import sys
import time

import redis

library, sentinel_password, *ports = sys.argv[1:]
sentinel = redis.Sentinel([("127.0.0.1", int(port)) for port in ports], min_other_sentinels=1, password="sesame",
                          sentinel_kwargs={"password": sentinel_password or None})
master, replica = sentinel.master_for("orders"), sentinel.slave_for("orders")
while True:
    try:
        master.incr(library)
        replica.get(library)
        print("ok", flush=True)
    except redis.RedisError as error:
        print(repr(error), flush=True)
    time.sleep(0.02)
