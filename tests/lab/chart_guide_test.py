#!/usr/bin/python3
"""Follows the manual's kubernetes.md, for an empty cluster and for a move from Sentinels that have passwords. The
first test also undoes a FLUSHALL by backup.md."""
import re
import tempfile
from pathlib import Path

from lab import Writers, wait_patiently
import harness
from common import EXAMPLES
from harness import Stage, test
from helm_release import Release, new_release
from manual_reader import Step, blocks, placeholders_in, steps_of
from sentinel_group import install_other, service_address

GUIDE = "kubernetes.md"
PASSWORDS = {"redis": "REDIS-PASSWORD", "sentinel": "SENTINEL-PASSWORD"}
# These commands may be repeated until their output matches the page.
REPEATABLE = re.compile(r"azimuth (status|history)|get-master-addr-by-name|SET greeting|redis.sock PING")


class Shell:
    """The reader's shell, in the release's namespace and in a folder that has the chart and values.yaml."""

    def __init__(self, release: Release) -> None:
        self.box = release.kube.box
        self.folder = Path(tempfile.mkdtemp(dir=self.box.lab_folder))
        (self.folder / "examples").symlink_to(EXAMPLES)
        self.placeholders: dict[str, str] = {}
        self.prologue = [f"exec 2>&1; cd {self.folder}", *(
            f'{tool}() {{ command {tool} --namespace={release.ns.name} "$@"; }}' for tool in ("kubectl", "helm"))]
        self.follow("Choose the values")
        self.add_values("Choose the values")

    def add_values(self, heading: str) -> None:
        with open(self.folder / "values.yaml", "a") as values:
            values.write(re.sub(r"YOUR-REGISTRY/\S+", "azimuth:next", blocks(GUIDE, heading, "yaml")[0]))

    def follow(self, *headings: str) -> None:
        for heading in headings:
            self.take(*steps_of(GUIDE, heading))

    def take(self, *steps: Step) -> None:
        for step in steps:
            if step.command.startswith("export "):
                self.prologue.append(step.command)
            else:
                self._run(Step(step.machine, self._filled(step.command), list(map(self._filled, step.output))))

    def _filled(self, text: str) -> str:
        for word, value in self.placeholders.items():
            text = text.replace(word, value)
        return text

    def _run(self, step: Step) -> None:
        printed = ""

        def agrees() -> bool:
            nonlocal printed
            done = self.box.attempt("bash", "-c", "\n".join([*self.prologue, step.command]))
            printed = done.stdout
            return done.returncode == 0 and step.matches(printed)

        try:
            assert wait_patiently(agrees, "the page's output") if REPEATABLE.search(step.command) else agrees()
        except AssertionError as error:
            error.add_note(step.complaint(printed))
            raise
        self.placeholders |= placeholders_in(printed)


def undo_flushall(release: Release, shell: Shell) -> None:
    with release.client() as client:
        assert client.pipeline(["SET", "order:1", "paid"], ["FLUSHALL"], ["SET", "later", 1]) == ["OK"] * 3
    search = ("exec", "orders-0", "--container=redis", "--", "grep", "-rl", "FLUSHALL", "/data/appendonlydir")
    wait_patiently(lambda: "incr.aof" in release.ns.kubectl(*search, check=False), "the mistake is in the AOF")
    # The reader has the cluster's version of Redis, and a terminal.
    shell.prologue += [f"PATH={shell.box.tools['redis']}/bin:$PATH", 'redis-cli() { command redis-cli --no-raw "$@"; }']
    hold, copy, *restore = steps_of("backup.md", "With the chart")
    unpack, find, _, cut = steps_of("backup.md", "Cut the copy")
    shell.take(hold, copy, unpack, find, cut, *steps_of("backup.md", "Check the copy"), *restore)
    shell.follow("Check the cluster")
    with release.client() as client:
        assert client.cmd("MGET", "order:1", "later") == [b"paid", None]


@test
def an_empty_cluster_is_backed_up_and_accounts_for_a_failover(stage: Stage) -> None:
    with new_release(stage) as release:
        shell = Shell(release)
        shell.follow("Install", "Check the cluster", "Connect", "Back up and restore", "Check the cluster")
        undo_flushall(release, shell)
        # The restores have made orders-0 the primary, as the page assumes.
        failover = "Did the failover lose anything?"
        shell.take(Step("a", blocks(GUIDE, failover, "sh")[0], ["..."]))
        shell.follow(failover, "Check the cluster")
        with release.client() as client:
            assert client.cmd("GET", "greeting") == b"hello"


@test
def sentinels_with_passwords_are_replaced_while_clients_write(stage: Stage) -> None:
    with new_release(stage) as release:
        ns, node = release.ns, release.kube.nodes["n1"]
        install_other(ns, sentinel={"passwords": PASSWORDS})
        master = service_address(ns, "redis-0")
        shell = Shell(release)
        shell.placeholders["MASTER-HOST"] = master[0]
        shell.add_values("From Sentinel")
        *copy, takeover, upgrade = steps_of(GUIDE, "From Sentinel")

        def ask_sentinel() -> list[tuple[str, int]]:
            sentinel = ns.get("service", "orders-sentinel")["spec"]["clusterIP"], 26379
            with node.client(sentinel, PASSWORDS["sentinel"]) as client:
                host, port = client.cmd("SENTINEL", "get-master-addr-by-name", "mymaster")
            return [(host.decode(), int(port))]

        with Writers(node, [master], PASSWORDS["redis"]) as direct:
            shell.take(*copy)
        with Writers(node, [release.address], PASSWORDS["redis"]):
            with Writers(node, ask_sentinel(), PASSWORDS["redis"]):
                shell.take(takeover)
            ns.helm("uninstall", "others")
            shell.take(upgrade)
        shell.follow("Check the cluster", "Connect")
        assert "bootstrap" not in ns.helm("get", "values", release.name)
        with release.client() as client:
            assert client.cmd("SCARD", direct.key) >= len(direct.acknowledged)


if __name__ == "__main__":
    harness.run(__doc__)
