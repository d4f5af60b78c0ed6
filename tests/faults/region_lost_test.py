"""Tests `azimuth region lost`, which lets the non-voting members (readers) of another region continue without the
primary's region. The lost region later returns with writes of its own, which merge.keys brings back."""
# load: 20 s, 25 % of a core
import pathlib
import shutil
import signal
import subprocess

from splits import MERGE_ALL, wait_settled

import regions
from harness import Stage, only_azimuth, wait_until
from load import ask_anew
from regions import Regions


def lost(stage: Stage, cluster: Regions, at: str, *words: str) -> tuple[int, str]:
    with cluster[at].place.net.inside():
        done = subprocess.run([stage.binary, "region", "lost", *words, "--addr", f"127.0.0.1:{cluster[at].admin_port}"],
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=90)
    return done.returncode, done.stdout + done.stderr


def wait_told(stage: Stage, cluster: Regions, at: str, words: str, expected: str) -> str:
    """Repeats `azimuth region lost` until its refusal contains `expected`, and returns the output."""
    def told() -> str:
        code, said = lost(stage, cluster, at, *words.split())
        assert code == 1, said
        return said if expected in said else ""
    return str(wait_until(told, 60, f"region lost {words} says: {expected}"))


@only_azimuth
def the_readers_go_on_and_the_old_region_gives_way_and_is_merged(stage: Stage) -> None:
    with Regions(stage, voters=["eu1", "eu2", "eu3"], readers=["us1", "us2"], sidecars=["us1s"],
                 text=MERGE_ALL) as cluster:
        survivors = [cluster[name] for name in ("us1", "us2", "us1s")]
        cluster.write(cluster["eu1"], "before", "1")
        cluster.wait_same_data()
        wait_told(stage, cluster, "us1", "mars", "no member, witness or region mars")
        wait_told(stage, cluster, "us1", "eu3", "still a majority")
        wait_told(stage, cluster, "us1", "eu", "still answers")
        wait_told(stage, cluster, "us1s", "eu", "sidecar")

        cluster.cut_off("eu")
        cluster.write(cluster["eu1"], "tail", "2")
        with cluster["eu1"].client() as client:
            token = client.cmd("AZIMUTH", "TOKEN")
        wait_until(lambda: {each["region"] for each in survivors[0].status()["members"] if each["alive"]} == {"us"},
                   30, "no lost voter is shown as alive")
        said = wait_told(stage, cluster, "us1", "eu", "nothing was changed; --yes")
        assert "Missing: " in said and "The region us gets the votes" in said, said
        with survivors[1].client(timeout=40) as client:
            wait_until(lambda: "not confirmed" in client.cmd("AZIMUTH", "REGION", "LOST", "eu1", "eu2", "eu3"), 60,
                       "the same by a client")
        assert survivors[0].status()["cluster"]["voters"] == ["eu1", "eu2", "eu3"]

        def has_gone_on() -> bool:
            print(*lost(stage, cluster, "us1", "eu", "--yes"), flush=True)
            return "eu1" not in survivors[0].status()["cluster"]["voters"]
        wait_until(has_gone_on, 60, "the voters are replaced")
        cluster.wait_primary(among=survivors)
        cluster.write(cluster["us1s"], "after", "3")
        with survivors[0].client(timeout=40) as client:
            assert client.cmd("AZIMUTH", "ERRORS", "on") == "OK"
            replies = [client.cmd("AZIMUTH", "TOKEN", token), client.cmd("GET", "tail")]
            assert any("lost" in str(each) for each in replies), replies

        wait_until(lambda: all(node.status()["cluster"]["voters"] == ["us1", "us2"] for node in survivors[:2]), 60,
                   "both members of the region vote")
        for node in survivors[:2]:
            node.kill()
        for node in survivors[:2]:
            node.start()
        cluster.write(cluster.wait_primary(among=survivors, seconds=60), "restarted", "4")
        cluster.write(cluster["eu1"], "late", "5")

        cluster.shape("eu")
        cluster.wait_primary(seconds=60)
        primary = wait_settled(cluster)
        assert primary.id in ("us1", "us2")
        wait_until(lambda: ask_anew(primary, "MGET", "before", "tail", "after", "restarted", "late") ==
                   [b"1", b"2", b"3", b"4", b"5"], 60, "the writes of both sides")
        cluster.wait_same_data()
        assert [node.status()["cluster"]["voters"] for node in cluster.members()] == [["us1", "us2"]] * 5


@only_azimuth
def a_sidecar_finds_the_cluster_that_is_founded_anew_after_a_loss(stage: Stage) -> None:
    with Regions(stage, voters=["eu1"], readers=["us1"], sidecars=["us1s"]) as cluster:
        member, sidecar = cluster["us1"], cluster["us1s"]
        cluster["eu1"].kill()

        def has_gone_on() -> bool:
            print(*lost(stage, cluster, "us1", "eu", "--yes"), flush=True)
            return "eu1" not in member.status()["cluster"]["voters"]
        wait_until(has_gone_on, 60, "the voters are replaced")
        cluster.write(sidecar, "key", "old", seconds=60)
        # The new cluster must start with a lower epoch than the sidecar knows. Freeze the sidecar, because the first
        # election would otherwise continue from the sidecar's epoch.
        sidecar.process.send_signal(signal.SIGSTOP)
        member.kill(redis=True)
        shutil.rmtree(member.data_dir)
        for file in pathlib.Path(member.redis.dir).glob("*.rdb"):
            file.unlink()
        member.redis.restart()
        member.voter, member.bootstrap, member.seeds = True, 1, []
        member.start()
        cluster.write(member, "key", "new", seconds=60)
        sidecar.process.send_signal(signal.SIGCONT)
        cluster.write(sidecar, "other", "1", seconds=60)
        with member.client(timeout=40) as client:
            assert client.cmd("MGET", "key", "other") == [b"new", b"1"]


if __name__ == "__main__":
    regions.run(__doc__)
