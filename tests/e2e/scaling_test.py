"""Tests cluster.stateful_set, with which the membership follows a StatefulSet's number of replicas up and down.

No pod may ever found a second cluster.
"""
# load: 120 s, 25 % of a core
# checks: release
# checks: dev --only from_one_pod without_the_api
import os
import subprocess
import sys

import harness
from cluster import ClusterNode
from harness import Stage, only_azimuth, wait_until
from pki import Authority
from stateful_set import StatefulSet, findings, is_counted, voters, wait_finding

sys.path.insert(0, os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "faults"))

from writers import Writers  # noqa: E402

AOF = ("--appendonly", "yes")
RDB = ("--save", "3600 1")


def azimuth(stage: Stage, node: ClusterNode, *words: str) -> tuple[int, str]:
    done = subprocess.run([stage.binary, *words, "--addr", f"127.0.0.1:{node.admin_port}"],
                          capture_output=True, text=True, timeout=60)
    return done.returncode, done.stdout + done.stderr


def writing(stage: Stage, pods: StatefulSet) -> Writers:
    writers = Writers(stage, pods.pods[:1], count=1, durabilities=("quorum",))
    writers.progress()
    return writers


def audit(writers: Writers, primary: ClusterNode) -> None:
    writers.progress()
    writers.stop()
    writers.audit(primary.redis)
    print(f"       {writers.summary()}", flush=True)


def wait_why(node: ClusterNode, words: str) -> None:
    wait_until(lambda: words in node.status()["why"], 60, f"{node.id} says '{words}'")


@only_azimuth
def from_one_pod_to_three_and_back_and_up_again_over_the_old_volumes(stage: Stage) -> None:
    with StatefulSet(stage, 1, redis=AOF) as pods:
        pods.start(0)
        first = pods.wait_members(1)
        writers = writing(stage, pods)
        pods.scale(3)
        wait_until(lambda: "change replicas instead" in azimuth(stage, first, "member", "remove", "orders-1")[1],
                   60, "a refusal")
        pods.wait_members(3)
        pods.lead_by(2)
        pods.scale(1)
        writers.progress()
        audit(writers, pods.scale(3))

        # Restart orders-0 without its data while the other pods are down. Its settings still say bootstrap_expect = 1,
        # but it must wait for the others instead of founding a new cluster.
        for pod in pods.pods[1:]:
            pod.kill()
        pods.lose_volumes(0)
        pods.start(0)
        wait_why(first, "waiting for orders-1 and orders-2")
        pods.start(1, 2)
        writers.audit(pods.wait_members(3).redis)


@only_azimuth
def without_the_api_it_says_so_and_dead_surplus_voters_hold_the_budget(stage: Stage) -> None:
    with StatefulSet(stage, 3) as pods:
        pods.api.status = 403
        pods.start(0, 1, 2)
        pods.wait_members(3)
        pods.scale(5)
        pods.lead_by(0)
        pods.api.replicas = 3
        pods.terminate(3, 4)
        pods.wait_ended(3, 4)
        for pod in pods.pods[:3]:
            wait_finding(pod, "replicas_unknown", "statefulsets/scale")
            wait_finding(pod, "surplus_voters", "orders-3 and orders-4")
            causes = [line.partition("reason=")[2] for line in pod.events("replicas_unknown")]
            assert causes and all(one != other for one, other in zip(causes, causes[1:])), pod.log()
        assert len(voters(pods.pod(0))) == 5
        wait_until(lambda: sum(map(is_counted, pods.pods[:3])) == 1, 30, "one pod in the Service")

        pods.api.new_token()
        pods.api.status = 200
        primary = pods.wait_members(3)
        wait_until(lambda: not findings(primary), 60, "no findings")


@only_azimuth
def a_single_pod_has_nothing_to_warn_of(stage: Stage) -> None:
    with StatefulSet(stage, 1, host="::1") as pods:
        # Simulate a StatefulSet that was installed with 3 replicas, and scaled down to 1 before any pod started.
        pods.written = 3
        pods.start(0)
        only = pods.wait_members(1)
        pods.api.wait_questions(3)
        assert not findings(only), findings(only)
        assert not only.events("no_seed_answers"), only.log()
        _, text = azimuth(stage, only, "doctor", only.file)
        assert "\n0 problems" in text, text


@only_azimuth
def from_seven_to_three_and_from_five_to_one_with_many_failovers_between(stage: Stage) -> None:
    with StatefulSet(stage, 3, redis=RDB) as pods:
        # Simulate a StatefulSet that was installed with 3 replicas, and scaled up to 7 before any pod started.
        pods.api.replicas = 7
        pods.start(*range(7))
        pods.wait_members(7)
        witness = pods.cluster.add("orders-witness", member=False, voter=True).start()
        writers = writing(stage, pods)
        pods.lead_by(5)
        wait_until(lambda: witness.id in voters(pods.pod(0)), 30, "the witness votes")
        pods.api.replicas = 3
        pods.terminate(3, 4, 5, 6)
        pods.wait_ended(3, 4, 5, 6)
        wait_until(lambda: voters(witness) == ["orders-0", "orders-1", "orders-2", witness.id], 30, "the witness stays")
        assert azimuth(stage, witness, "member", "remove", witness.id)[0] == 0
        witness.end()
        for turn in range(10):  # Ten switchovers exceed the 8 epochs of history that the cluster remembers (kForksMax).
            pods.lead_by(turn % 3)
            writers.progress()
        pods.scale(5)
        pods.lead_by(4)
        audit(writers, pods.scale(1))


@only_azimuth
def new_pods_that_meet_only_each_other_found_nothing(stage: Stage) -> None:
    with StatefulSet(stage, 7) as pods:
        pods.written = 3
        pods.api.status = 503
        pods.start(1, 3, 4, 5)
        for pod in map(pods.pod, (1, 3, 4, 5)):
            wait_why(pod, "waiting for orders-0 and orders-2")
        pods.written = 1
        pods.lose_volumes(1)
        pods.start(0)
        wait_finding(pods.pod(0), "replicas_unknown", "503")
        pods.api.wait_questions(16)
        wait_why(pods.pod(0), "waiting for Kubernetes")


@only_azimuth
def a_surplus_pod_votes_on_while_one_that_stays_is_down(stage: Stage) -> None:
    with StatefulSet(stage, 3, redis=AOF) as pods:
        pods.start(0, 1, 2)
        pods.wait_members(3)
        pods.lead_by(2)
        writers = Writers(stage, pods.pods[2:], count=1, durabilities=("quorum",))
        pods.pod(0).kill(redis=True)
        pods.api.replicas = 1
        pods.terminate(1, 2)
        wait_finding(pods.pod(2), "surplus_voters", "no word from orders-0")
        writers.progress()
        writers.stop()
        pods.start(0)
        pods.wait_ended(1, 2)
        writers.audit(pods.wait_members(1).redis)


@only_azimuth
def status_says_how_to_get_back_a_majority_that_was_scaled_away(stage: Stage) -> None:
    with StatefulSet(stage, 3, redis=AOF) as pods:
        pods.start(0, 1, 2)
        pods.wait_members(3)
        for pod in pods.pods[1:]:
            pod.kill()
        pods.api.replicas = 1
        wait_finding(pods.pod(0), "surplus_voters", "there is no primary")
        pods.scale(3)
        pods.scale(1)


@only_azimuth
def a_late_answer_removes_no_new_pod(stage: Stage) -> None:
    with StatefulSet(stage, 1) as pods:
        pods.start(0)
        first = pods.wait_members(1)
        pods.api.answering.clear()
        # The mock API holds back its answer to this request. That answer will report the outdated count of 1 replica.
        pods.api.wait_questions(1)
        pods.api.replicas = 3
        pods.start(1, 2)
        wait_until(lambda: len(first.events("node_joined")) == 2, 30, "both are seen")
        pods.api.answering.set()
        pods.wait_members(3)
        assert not any(pod.events("member_removed") for pod in pods.pods), first.log()


@only_azimuth
def no_replicas_and_bad_answers_change_nothing(stage: Stage) -> None:
    with StatefulSet(stage, 3) as pods:
        api = pods.api
        pods.start(0, 1, 2)
        pods.wait_members(3)
        pods.lead_by(0)
        first = pods.pod(0)
        api.replicas = 0
        wait_until(lambda: "count=0" in first.events("replicas")[-1], 30, "no replicas")
        ok = b"HTTP/1.1 200 OK\r\n\r\n"
        for raw, words in ((b"HTTP/1.1 404 Not Found\r\n\r\n", "cluster.stateful_set"),
                           (ok + b'{"kind": "Scale", "spec": {"replicas": 1', "no Scale"),
                           (ok + b" " * 100_000, "too long"),
                           (ok + b'{"kind": "Scale", "spec": {"replicas": -1}}', "no Scale"),
                           (b"", "closed the connection")):
            api.raw = raw
            wait_finding(first, "replicas_unknown", words)
        api.trust(Authority(harness.directory()).file)
        wait_finding(first, "replicas_unknown", "certificate")
        api.put("token", "two\r\nlines")
        wait_finding(first, "replicas_unknown", "one word")
        api.new_token()
        api.trust(api.identity.ca)
        api.answering.clear()
        wait_finding(first, "replicas_unknown", "no answer in time")
        assert len(voters(first)) == 3
        assert api.tokens[0] not in first.log()
        pods.terminate(0, 1, 2)
        pods.wait_ended(0, 1, 2)
        assert not any(pod.events("stop_delayed") for pod in pods.pods)


if __name__ == "__main__":
    harness.run(__doc__)
