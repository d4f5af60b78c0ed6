"""The setting by which a primary's Redis refuses writes, and how often it has."""
import re

FENCE = ("CONFIG", "SET", "min-replicas-to-write", "999999")


def refusals(redis, word="NOREPLICAS"):
    """How many commands it has answered by that."""
    with redis.connect() as client:
        found = re.search(rf"errorstat_{word}:count=(\d+)", client.cmd("INFO", "errorstats").decode())
    return int(found.group(1)) if found else 0
