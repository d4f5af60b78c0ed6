"""Tests the status page's data without a browser. Covers figures from other nodes, admin.password and `azimuth top`."""
# checks: dev
# checks: tsan --only every_node
import os
import pty
import re
import select
import signal
import subprocess
import termios

import harness
from harness import free_port, only_azimuth, wait_until
from live import PASSWORD, Traffic, basic, cards, cluster_in, document
from node import Node, get_page


def command(stage, port, *words, password=None):
    environment = {**os.environ, **({"AZIMUTH_ADMIN_PASSWORD": password} if password else {})}
    done = subprocess.run([stage.binary, *words, "--addr", f"127.0.0.1:{port}"], capture_output=True, text=True,
                          timeout=60, env=environment)
    return done.returncode, done.stdout + done.stderr


@only_azimuth
def every_node_has_the_figures_and_events_of_all(stage):
    with cluster_in(stage, "abca", sidecars=1, text='[log]\nlevel = "error"') as cluster:
        primary, sidecar = cluster.wait_whole(), cluster.by_id("s1")
        busy, idle = [node for node in cluster.members() if node is not primary]
        with Traffic([busy, sidecar]):
            for viewer, other in ((idle, busy), (idle, sidecar), (sidecar, busy)):
                wait_until(lambda: cards(viewer).get(other.id, {}).get("load", {}).get("writes"), 60,
                           f"{viewer.id} sees the writes at {other.id}")
            wait_until(lambda: any(document(idle, "history")["writes"]), 60, "the history has the others' writes")
            row = rf"^{busy.id} +{busy.zone} .* 2 +[1-9]"
            wait_until(lambda: re.search(row, command(stage, idle.admin_port, "top")[1], re.M),
                       60, "azimuth top shows two clients that write")
        primary.end()
        wait_until(lambda: f"{primary.id} is shutting down" in [each["title"] for each in document(idle, "events")], 60,
                   "the last event of a node that has left")
        wait_until(lambda: cards(idle)[primary.id]["state"] == "down", 60, "it is shown as down")
        assert cards(idle)[primary.id]["zone"] == primary.zone


@only_azimuth
def a_password_guards_all_but_the_probes(stage):
    node = Node(stage, stage.redis(), f'password = "{PASSWORD}"')
    port = node.admin_port()
    node.wait_ready()
    assert node.get("/healthz")[0] == 200
    for path in ("/", "/tables", "/status", "/metrics", "/live/now", "/live/history", "/live/events"):
        for wrong in ({}, basic(""), basic(PASSWORD[:-1]), basic(PASSWORD + "x"), {"Authorization": "Basic ===="},
                      {"Authorization": "Bearer"}, {"Authorization": PASSWORD}):
            assert get_page(port, path, headers=wrong)[0] == 401, (path, wrong)
        for right in (basic(PASSWORD), {"authorization": f"bearer {PASSWORD}"}):
            status, body = get_page(port, path, headers=right)
            assert status == 200 and PASSWORD not in body, path

    form, button = {"Origin": "null"}, {"Origin": f"http://127.0.0.1:{port}", "X-Azimuth-Page": "1"}
    assert get_page(port, "/switchover", "POST", button)[0] == 401
    assert get_page(port, "/switchover", "POST", form | basic(PASSWORD))[0] == 403
    assert get_page(port, "/elect?force=n1", "POST", button | basic(PASSWORD))[0] == 403
    assert get_page(port, "/switchover", "POST", button | basic(PASSWORD)) == (409, "this node is in no cluster\n")
    for name in ("status", "top", "switchover"):
        code, said = command(stage, port, name)
        assert code == 1 and "AZIMUTH_ADMIN_PASSWORD" in said, said
    assert command(stage, port, "status", password=PASSWORD)[0] == 0

    node.write('password = "renewed"')
    node.reload()
    assert "is not this node's admin.password" in command(stage, port, "top", password=PASSWORD)[1]
    assert command(stage, port, "top", password="renewed")[0] == 0
    node.write("")
    node.reload()
    wait_until(lambda: node.get("/status")[0] == 200, what="no login any more")
    assert get_page(port, "/switchover", "POST", button | basic(PASSWORD))[0] == 403
    node.stop()
    assert PASSWORD not in node.log() and "renewed" not in node.log()


class Top:
    """Runs `azimuth top` in a pseudo-terminal, and collects its output in `shown`."""

    def __init__(self, stage, port):
        self.keyboard, self.terminal = pty.openpty()
        self.modes = termios.tcgetattr(self.terminal)
        argv = ["sh", "-c", 'exec "$@" <&1', "sh", stage.binary, "top", "--addr", f"127.0.0.1:{port}"]
        self.process = harness.spawn(argv, None, stdout=self.terminal, env={**os.environ, "TERM": "xterm"})
        self.shown = b""

    def wait_for(self, text):
        def seen():
            while select.select([self.keyboard], [], [], 0)[0]:
                self.shown += os.read(self.keyboard, 65536)
            return text in self.shown
        wait_until(seen, 60, f"{text} on the screen")

    def assert_ends_cleanly(self):
        self.wait_for(b"\033[?25h\033[?1049l")
        assert self.process.wait(60) == 0 and termios.tcgetattr(self.terminal) == self.modes


@only_azimuth
def top_keeps_drawing_and_restores_the_terminal(stage):
    redis = stage.redis()
    node = Node(stage, redis)
    interrupted, top = Top(stage, node.admin_port()), Top(stage, node.admin_port())
    interrupted.wait_for(b"Redis is up")
    interrupted.process.send_signal(signal.SIGINT)
    interrupted.assert_ends_cleanly()
    top.wait_for(b"Redis is up")
    redis.kill()
    top.wait_for(b"n1 lost Redis")
    node.stop()
    top.wait_for(b"Out of date")
    os.write(top.keyboard, b"q")
    top.assert_ends_cleanly()
    code, said = command(stage, free_port(), "top")
    assert code == 1 and "Connection refused" in said, said


if __name__ == "__main__":
    harness.run(__doc__)
