"""Helpers for the tests of a cluster's users and settings.

They make changes through a node, inspect each member's Redis, and start servers with a redis.conf and an ACL file.
"""
import contextlib
import hashlib
import pathlib
import subprocess
from collections.abc import Callable, Iterator, Sequence
from typing import Any

import sanitizer
from cluster import Cluster, ClusterNode, is_passing
from harness import RedisServer, Stage, held, wait_until
from holding import GIVEN_UP, refused, within_hold
from reading import reads_next_door, replicas_of, route
from resp import Client, Closed, RespError

Login = Sequence[str]  # A Login holds the arguments of AUTH. An empty Login means that the client sends no AUTH.

FENCE_LINE = "min-replicas-to-write 999999"
RIGHTS_TO_LEAD = "-@all +info +role +config +replicaof +psync +replconf +ping +command"
OWN_RIGHTS = RIGHTS_TO_LEAD + " +acl +script ~* +@read +@write +@transaction +select +eval +wait +time"
# The value of the key "salary". Tests revoke a user's right to read that key, and then check that the user
# never gets this value.
SALARY = b"42"


def sha256(password: str) -> str:
    return hashlib.sha256(password.encode()).hexdigest()


def logged_in(client: Client, login: Login) -> Client:
    reply = within_hold(client, ["AUTH", *login])[0] if login else "OK"
    assert reply == "OK", (login, reply)
    return client


def words_of(command: str | Sequence[str]) -> Sequence[str]:
    return command.split() if isinstance(command, str) else command


def play(client: Client, command: str | Sequence[str], login: Login) -> Any:
    with client:
        return logged_in(client, login).cmd(*words_of(command))


def ask(node: ClusterNode, command: str | Sequence[str], login: Login = ()) -> Any:
    """Sends one command on a new connection to the node, and returns the reply.

    `command` is a list of words, or a string that is split at whitespace.
    """
    return play(node.client(timeout=40), command, login)


def served(node: ClusterNode, client: Client, *commands: Sequence[str | bytes]) -> list[Any]:
    """Sends the commands as a pipeline, and returns the replies.

    Raises Late if azimuth gave up on a command because it had waited too long for a primary, or because the primary
    lost its lease. A stall of the test machine can cause either, so both count as a missed deadline and not as a wrong
    reply.
    """
    try:
        replies = within_hold(client, *commands)
    except (Closed, ConnectionError):
        node.cluster.check_lease()
        raise
    if any(refused(each, *GIVEN_UP) for each in replies):
        node.cluster.check_lease()
    return replies


def ask_served(node: ClusterNode, command: str | Sequence[str], login: Login = ()) -> Any:
    with node.client(timeout=40) as client:
        return served(node, logged_in(client, login), words_of(command))[0]


def change(node: ClusterNode, command: str | Sequence[str], login: Login = ()) -> Any:
    """Sends one command to the node and returns the reply, like ask(). An error reply fails the test."""
    reply = ask_served(node, command, login)
    assert not isinstance(reply, RespError), f"{command} at {node.id}: {reply}"
    return reply


def direct(node: ClusterNode, command: str | Sequence[str], login: Login = ()) -> Any:
    """Sends a command straight to the node's Redis, bypassing azimuth. Returns the reply, and fails on an error."""
    reply = play(node.redis.connect(), command, login)
    assert not isinstance(reply, RespError), f"{command} at the Redis of {node.id}: {reply}"
    return reply


def users_in(acl_list: list[bytes]) -> dict[str, list[str]]:
    """Parses a reply to ACL LIST into a comparable list of rules for each user.

    The rules are sorted, because two Redis processes list them in different orders. Parentheses around selectors are
    dropped. So is the flag `sanitize-payload`, which the rule `reset` adds although it is the default.
    """
    lines = [[word.strip("()") for word in line.decode().split()] for line in acl_list]
    return {words[1]: sorted(word for word in words[2:] if word != "sanitize-payload") for words in lines}


def users_at(node: ClusterNode, login: Login = ()) -> dict[str, list[str]]:
    return users_in(direct(node, "ACL LIST", login))


def setting_at(node: ClusterNode, name: str) -> str:
    return direct(node, f"CONFIG GET {name}")[1].decode()


def user_everywhere(nodes: Sequence[ClusterNode], name: str, login: Login = ()) -> list[str]:
    """Checks that the user has the same rules at the Redis of each node, and returns those rules.

    Returns an empty list if none of the servers has the user.
    """
    found = {node.id: users_at(node, login).get(name, []) for node in nodes}
    held(all(rules == found[nodes[0].id] for rules in found.values()), f"I12: the user {name} differs: {found}")
    return found[nodes[0].id]


def setting_everywhere(nodes: Sequence[ClusterNode], name: str) -> str:
    found = {node.id: setting_at(node, name) for node in nodes}
    held(len(set(found.values())) == 1, f"I12: {name} differs: {found}")
    return found[nodes[0].id]


def local_reader(node: ClusterNode, login: Login) -> Client:
    """Returns a logged-in client whose reads go to the node's own replica, once it can read the key "salary" there."""
    client = logged_in(node.client(timeout=40), login)
    reads_next_door(client, "salary")
    wait_until(lambda: client.cmd("GET", "salary") == SALARY, what="the salary at the replica")
    return client


def never_reads_the_salary(node: ClusterNode, login: Login, until: Callable[[], Any]) -> None:
    """Checks repeatedly, on new connections, that the user cannot read the key "salary".

    When `until()` returns true, the function makes one last check and returns.
    """
    def tried() -> bool:
        done = bool(until())
        with contextlib.suppress(Closed, ConnectionError), node.client(timeout=40) as client:
            replies = client.pipeline(["AUTH", *login]) + [client.cmd("GET", "salary") for _ in range(3)]
            held(replies[0] != "OK" or SALARY not in replies, f"I12: {login[0]} has read the salary at {node.id}")
        return done
    wait_until(tried, 40, "the end of the tries")


def reads_locally(node: ClusterNode, login: Login = ()) -> bool:
    """Returns whether a new client's reads go to the node's own replica."""
    with contextlib.suppress(Closed, ConnectionError), logged_in(node.client(timeout=40), login) as client:
        if not any(isinstance(client.cmd("GET", "k"), RespError) for _ in range(3)):
            return route(client, "GET", "k") == (node.id, "read-local")
    return False


def reported(node: ClusterNode, field: str) -> str:
    """Returns the list `cluster.config.<field>` of the node's /status page as a string, with one item per line."""
    return "\n".join(map(str, (node.status() or {}).get("cluster", {}).get("config", {}).get(field, [])))


def wait_reported(node: ClusterNode, field: str, *words: str) -> None:
    wait_until(lambda: all(word in reported(node, field) for word in words), 30, f"{words} in {field} at {node.id}")


def wait_alike(cluster: Cluster) -> None:
    wait_until(lambda: not any(reported(node, "differences") for node in cluster.nodes), 30, "no differences")


def command_line(node: ClusterNode, *words: str) -> subprocess.CompletedProcess[str]:
    """Runs `azimuth WORDS` against the node's admin port. The result's `stdout` includes the output on stderr."""
    return subprocess.run([node.cluster.stage.binary, *words, "--addr", f"127.0.0.1:{node.admin_port}"],
                          stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, timeout=60)


def switch_over(cluster: Cluster, successor: ClusterNode) -> str:
    """Makes `successor` the primary with `azimuth switchover`, which needs no Redis login. Returns the output."""
    def done() -> str:
        result = command_line(successor, "switchover", "--to", successor.id)
        assert result.returncode == 0 or is_passing(result.stdout), result.stdout
        return result.stdout if result.returncode == 0 else ""
    printed = wait_until(done, 30, "switched over")
    wait_until(lambda: cluster.wait_whole() is successor, 30, f"{successor.id} leads")
    return printed


def restart_redis(cluster: Cluster, node: ClusterNode) -> ClusterNode:
    """Kills and restarts the node's Redis. Returns the primary, once the new Redis has rejoined the cluster."""
    node.redis.kill()
    wait_until(lambda: not is_ready(node), what="its Redis is missed")
    node.redis.restart()
    wait_until(lambda: is_ready(node), 40, f"{node.id} is back")
    return cluster.wait_whole()


def wait_serving(cluster: Cluster) -> ClusterNode:
    """Waits until every replica answers reads, and returns the primary.

    A replica may answer reads only once it has the cluster's users, so this also waits for the users to arrive.
    """
    primary = cluster.wait_whole()
    for node in replicas_of(cluster, primary):
        wait_until(lambda: reads_locally(node), 40, f"local reads at {node.id}")
    return primary


def is_ready(node: ClusterNode) -> bool:
    """Returns whether the node's own status page reports the node's Redis as in sync."""
    return any(each["id"] == node.id and each["ready"] for each in (node.status() or {}).get("members", []))


def restart_all(cluster: Cluster) -> ClusterNode:
    """Kills every process and starts them again. Returns the primary."""
    for node in cluster.nodes:
        node.kill()
    for node in cluster.members():
        node.redis.kill()
        node.redis.restart()
    for node in cluster.nodes:
        node.start()
    return cluster.wait_whole()


def assert_secret(cluster: Cluster, *passwords: str) -> None:
    """Checks that no node has written any of the passwords in plain text, or shows a password's hash."""
    for node in cluster.nodes:
        shown = {"the log": node.log(), "azimuth status": command_line(node, "status").stdout,
                 **{page: node.get(page)[1] for page in ("/status", "/metrics")}}
        files = [path for path in pathlib.Path(node.data_dir).rglob("*") if path.is_file()]
        for password in passwords:
            for place, text in shown.items():
                held(password not in text and sha256(password) not in text, f"{password} in {place} of {node.id}")
            for path in files:
                with contextlib.suppress(FileNotFoundError):
                    held(password.encode() not in path.read_bytes(), f"{password} in {path}")


class FiledRedis(RedisServer):
    """A redis-server that starts from a redis.conf. That file contains FENCE_LINE, which makes Redis refuse writes.

    `users` is the content of the server's ACL file. Pass None for a server without an ACL file.
    """

    def __init__(self, users: str | None) -> None:
        super().__init__(start=False)
        self.conf, self.acl = pathlib.Path(self.dir, "redis.conf"), pathlib.Path(self.dir, "users.acl")
        self.conf.write_text(f"{FENCE_LINE}\n" + ("" if users is None else f"aclfile {self.acl}\n"))
        self.acl.write_text(users or "")
        self.start()

    def argv(self) -> list[str]:
        program, *options = super().argv()
        return [program, str(self.conf), *options]


def cluster_with_files(stage: Stage, users: str | None = "", redis_text: str = "") -> Cluster:
    """Starts a cluster of three members, each with a FiledRedis.

    `users` is the content of each ACL file. `redis_text` holds extra lines for each node's [redis] settings.
    """
    cluster = Cluster(stage, members=0, start=False)
    cluster.bootstrap = 3
    for name in ("a1", "b1", "c1"):
        cluster.add(name, redis=FiledRedis(users)).redis_text = redis_text
    for node in cluster.nodes:
        node.start()
    return cluster


class Reused:
    """Shares one cluster between tests.

    Each test must use its own names for users and keys, and leave the cluster healthy. After a test has failed, the
    next test gets a new cluster.
    """

    def __init__(self, make: Callable[[Stage], Cluster]) -> None:
        self.make = make
        self.cluster: Cluster | None = None

    @contextlib.contextmanager
    def __call__(self, stage: Stage) -> Iterator[tuple[Cluster, ClusterNode, list[ClusterNode]]]:
        """Yields (cluster, primary, other members). The key "salary" is already set."""
        cluster, self.cluster = self.cluster or self.make(stage), None
        try:
            primary = cluster.wait_whole()
            cluster.write(primary, "salary", SALARY)
            yield cluster, primary, [node for node in cluster.members() if node is not primary]
            for node in cluster.nodes:
                sanitizer.check(node.log())
        except BaseException:
            for node in cluster.nodes:
                print(f"--- {node.id}: {reported(node, 'differences')}\n{node.log()[-1500:]}", flush=True)
            cluster.stop()
            raise
        self.cluster = cluster
