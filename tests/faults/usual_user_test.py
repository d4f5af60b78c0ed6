"""The sessions and faults of consistency_test.py, for a user who may not ask ROLE (I3, I4)."""
# load: 30 s, 50 % of a core
# run: release --seconds 1
# full: release --seconds 10
# full: release --seconds 4 --server valkey-9
import sessions
from consistency import check_linearizable
from consistency_test import (check_causal, fail_over_and_again, freeze, kill_redis, lag, restart_redis,
                              seconds_option, tell, thaw)

import harness
from cluster import Cluster
from harness import Stage, held, in_time, only_azimuth
from reading import USUAL_USERS

FAULTS = ((kill_redis, restart_redis), (freeze, thaw))


class Session(sessions.Session):
    login = ("app", "secret")


class PooledSession(sessions.PooledSession):
    login = ("app", "secret")


def hold_causal(stage: Stage, kind: type[sessions.Session]) -> None:
    with Cluster(stage, workers=2, sidecars=1, redis=USUAL_USERS) as cluster:
        cluster.wait_whole()
        with sessions.Load(stage, cluster.nodes, kind=kind) as load:
            lag(stage, cluster, load, reads_at_each=51)
            failovers = fail_over_and_again(stage, cluster, load, FAULTS)
            history = load.stop()
        check_causal(load, history, failovers)


@only_azimuth
def its_causal_sessions_hold(stage: Stage) -> None:
    hold_causal(stage, Session)


@only_azimuth
def its_causal_sessions_of_several_connections_hold(stage: Stage) -> None:
    hold_causal(stage, PooledSession)


@only_azimuth
def its_strong_sessions_are_linearizable(stage: Stage) -> None:
    with Cluster(stage, redis=[each + " -wait" for each in USUAL_USERS]) as cluster:
        cluster.wait_whole()
        with sessions.Load(stage, cluster.nodes, levels=("strong",), durability="quorum", kind=Session,
                           shared=True) as load:
            fail_over_and_again(stage, cluster, load, FAULTS)
            history = load.stop()
        verdict = check_linearizable(history)
        tell(load, history, verdict)
        held(not verdict.violations, verdict)
        in_time(verdict.judged > 50, f"hardly a read: {verdict}")


if __name__ == "__main__":
    harness.run(__doc__, seconds_option)
