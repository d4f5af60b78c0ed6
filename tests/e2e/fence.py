"""Helpers that make a primary's Redis refuse writes (the command FENCE), and that count such refusals."""
import re

FENCE = ("CONFIG", "SET", "min-replicas-to-write", "999999")


def refusals(redis, word="NOREPLICAS"):
    """Returns how many commands `redis` has answered with the error code `word`."""
    with redis.connect() as client:
        found = re.search(rf"errorstat_{word}:count=(\d+)", client.cmd("INFO", "errorstats").decode())
    return int(found.group(1)) if found else 0
