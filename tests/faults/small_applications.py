"""Five small applications that use Redis in the usual ways, each with its rules and its part in one story.

The story has four acts. Replicas get the writes of the first, and none of the second. Then the primary is replaced.
The third act runs at its successor, and the fourth after the former primary has returned.

An application remembers what Redis has acknowledged, and its rules compare that with the data. Lost writes break some
rules on any system that replicates asynchronously. Other rules break only if a lost write comes back.
"""
from collections.abc import Callable
from typing import Any, NamedTuple

# Runs one command and returns its reply, with text in place of bytes.
Call = Callable[..., Any]

# Longer than any test, so that nothing expires.
TTL_S = 3600


class Breach(NamedTuple):
    application: str
    rule: str
    subject: str  # the user, item, lock or job for which the rule does not hold

    def __str__(self) -> str:
        return f'{self.application}: "{self.rule}" does not hold for {self.subject}'


class Application:
    def __init__(self, redis: Call) -> None:
        self.redis = redis

    def before_the_fault(self) -> None:
        raise NotImplementedError

    def in_the_last_moment(self) -> None:
        raise NotImplementedError

    def after_the_failover(self) -> None:
        raise NotImplementedError

    def after_the_return(self) -> None:
        """Most applications have nothing left to do."""

    def rules(self) -> dict[str, list[str]]:
        """Returns each rule, with the subjects for which it does not hold now."""
        raise NotImplementedError

    def breaches(self) -> set[Breach]:
        return {Breach(type(self).__name__, rule, subject)
                for rule, subjects in self.rules().items() for subject in subjects}


class SignUps(Application):
    """Numbers its users with a counter. An account leads from a name to the profile with that number."""

    def __init__(self, redis: Call) -> None:
        super().__init__(redis)
        self.users: list[str] = []

    def sign_up(self, name: str) -> None:
        number = self.redis("INCR", "next-user")
        self.redis("SET", f"profile:{number}", name)
        self.redis("SET", f"account:{name}", number)
        self.users.append(name)

    def profile_of(self, name: str) -> str | None:
        number = self.redis("GET", f"account:{name}")
        return number and self.redis("GET", f"profile:{number}")

    def before_the_fault(self) -> None:
        self.sign_up("ann")

    def in_the_last_moment(self) -> None:
        self.sign_up("bob")

    def after_the_failover(self) -> None:
        self.sign_up("eve")  # She gets Bob's number.

    def rules(self) -> dict[str, list[str]]:
        opened = {name: self.profile_of(name) for name in self.users}
        return {"every user has a profile": [name for name in opened if not opened[name]],
                "no account opens a stranger's profile": [name for name in opened if opened[name] not in (name, None)]}


class Cache(Application):
    """Caches the prices in a database, and deletes an entry when its price changes."""

    def __init__(self, redis: Call) -> None:
        super().__init__(redis)
        self.database = {"tea": "2", "coffee": "3"}

    def price(self, item: str) -> str:
        if cached := self.redis("GET", f"price:{item}"):
            return cached
        self.redis("SET", f"price:{item}", self.database[item], "EX", TTL_S)
        return self.database[item]

    def change_price(self, item: str, price: str) -> None:
        self.database[item] = price
        self.redis("DEL", f"price:{item}")

    def before_the_fault(self) -> None:
        self.price("tea")

    def in_the_last_moment(self) -> None:
        self.change_price("tea", "4")
        self.price("coffee")

    def after_the_failover(self) -> None:
        self.change_price("coffee", "5")  # The DEL finds nothing, so Redis does not replicate it.

    def rules(self) -> dict[str, list[str]]:
        return {"a price is current": [item for item, price in self.database.items() if self.price(item) != price]}


class Logins(Application):
    """Keeps a session for each user who is logged in, and a set of the users who may not log in."""

    def __init__(self, redis: Call) -> None:
        super().__init__(redis)
        self.logged_in: set[str] = set()
        self.logged_out: set[str] = set()
        self.blocked: set[str] = set()

    def log_in(self, name: str) -> None:
        self.redis("SET", f"session:{name}", "token", "EX", TTL_S)
        self.logged_in.add(name)

    def log_out(self, name: str) -> None:
        self.redis("DEL", f"session:{name}")
        self.logged_in.remove(name)
        self.logged_out.add(name)

    def block(self, name: str) -> None:
        self.redis("SADD", "blocked", name)
        self.blocked.add(name)

    def unblock(self, name: str) -> None:
        self.redis("SREM", "blocked", name)
        self.blocked.remove(name)

    def before_the_fault(self) -> None:
        self.log_in("ann")
        self.block("mallory")

    def in_the_last_moment(self) -> None:
        self.log_out("ann")
        self.log_in("bob")
        self.log_in("eve")
        self.unblock("mallory")

    def after_the_failover(self) -> None:
        # Neither command changes anything at the new primary.
        self.log_out("eve")
        self.block("mallory")

    def rules(self) -> dict[str, list[str]]:
        return {"a login lasts": [name for name in self.logged_in if not self.redis("EXISTS", f"session:{name}")],
                "a logout is final": [name for name in self.logged_out if self.redis("EXISTS", f"session:{name}")],
                "a block lasts": [name for name in self.blocked if not self.redis("SISMEMBER", "blocked", name)]}


class Locks(Application):
    """Takes locks with SET NX, and releases them with a script that checks the owner."""

    RELEASE = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end return 0"

    def __init__(self, redis: Call) -> None:
        super().__init__(redis)
        self.holders: dict[str, set[str]] = {}

    def acquire(self, lock: str, worker: str) -> None:
        if self.redis("SET", f"lock:{lock}", worker, "NX", "EX", TTL_S):
            self.holders.setdefault(lock, set()).add(worker)

    def release(self, lock: str, worker: str) -> None:
        self.redis("EVAL", self.RELEASE, 1, f"lock:{lock}", worker)
        self.holders[lock].remove(worker)

    def before_the_fault(self) -> None:
        self.acquire("billing", "first")

    def in_the_last_moment(self) -> None:
        self.acquire("backup", "first")
        self.acquire("report", "first")

    def after_the_failover(self) -> None:
        self.acquire("billing", "second")
        self.acquire("backup", "second")
        self.release("report", "first")  # The script finds no lock, and deletes nothing.

    def rules(self) -> dict[str, list[str]]:
        released = [lock for lock, workers in self.holders.items() if not workers]
        return {"a lock has one holder": [lock for lock, workers in self.holders.items() if len(workers) > 1],
                "a released lock is free": [lock for lock in released if self.redis("EXISTS", f"lock:{lock}")]}


class JobQueue(Application):
    """Numbers its jobs with a counter, stores each in a hash, and queues the numbers in a list."""

    def __init__(self, redis: Call) -> None:
        super().__init__(redis)
        self.runs: dict[str, int] = {}

    def add(self, task: str) -> None:
        number = self.redis("INCR", "next-job")
        self.redis("HSET", f"job:{number}", "task", task)
        self.redis("LPUSH", "waiting", number)
        self.runs[task] = 0

    def work(self) -> None:
        while number := self.redis("RPOP", "waiting"):
            self.runs[self.redis("HGET", f"job:{number}", "task")] += 1

    def before_the_fault(self) -> None:
        self.add("mail to ann")

    def in_the_last_moment(self) -> None:
        self.add("mail to bob")

    def after_the_failover(self) -> None:
        self.add("mail to eve")  # This job gets the number of the mail to Bob.

    def after_the_return(self) -> None:
        self.work()

    def rules(self) -> dict[str, list[str]]:
        return {"every job runs": [task for task, runs in self.runs.items() if runs == 0],
                "no job runs twice": [task for task, runs in self.runs.items() if runs > 1]}


APPLICATIONS = (SignUps, Cache, Logins, Locks, JobQueue)

# What the loss of the second act costs, if nothing else happens to the data.
COST_OF_THE_LOSS = {
    Breach("SignUps", "every user has a profile", "bob"),
    Breach("Cache", "a price is current", "tea"),
    Breach("Logins", "a login lasts", "bob"),
    Breach("Logins", "a logout is final", "ann"),
    Breach("Locks", "a lock has one holder", "backup"),
    Breach("JobQueue", "every job runs", "mail to bob"),
}
