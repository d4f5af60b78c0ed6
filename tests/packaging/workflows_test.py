#!/usr/bin/python3
"""Checks that actionlint accepts the GitHub workflows, and that they publish nothing before the tests have passed."""
# load: 5 s, 25 % of a core
# checks: release
import re
from typing import Any

import yaml  # type: ignore[import]

from common import REPOSITORY, provided_by, run
import harness
from harness import Stage, test

WORKFLOWS = REPOSITORY / ".github/workflows"
ACTIONLINT = provided_by("../lab/tools.sh", "actionlint") / "bin/actionlint"


def jobs_of(workflow: str) -> Any:
    return yaml.safe_load((WORKFLOWS / workflow).read_text())["jobs"]


@test
def actionlint_finds_nothing(_: Stage) -> None:
    run(ACTIONLINT, *WORKFLOWS.iterdir(), cwd=REPOSITORY)


@test
def a_release_waits_for_the_tests(_: Stage) -> None:
    jobs = jobs_of("release.yml")
    writers = [name for name, job in jobs.items() if "write" in job.get("permissions", {}).values()]
    assert writers == ["publish", "push"]
    for writer in writers:
        assert "./.github/workflows/tests.yml" in [jobs[name].get("uses") for name in jobs[writer]["needs"]]


@test
def no_secret_is_written_into_a_command(_: Stage) -> None:
    for job in jobs_of("release.yml").values():
        for step in job.get("steps", []):
            assert not re.search(r"\$\{\{|\$\{?\w*(TOKEN|PASSWORD)", step.get("run", "")), step


if __name__ == "__main__":
    harness.run(__doc__)
