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
def each_part_is_published_only_after_the_tests_the_build_and_the_part_before_it(_: Stage) -> None:
    jobs = jobs_of("release.yml")
    writers = {name: job["needs"] for name, job in jobs.items() if "write" in job.get("permissions", {}).values()}
    assert writers == {"push": ["tests", "manual", "build"], "publish": ["push"], "site": ["publish"]}
    assert jobs["tests"]["uses"] == "./.github/workflows/tests.yml"
    assert not any("if" in job or "continue-on-error" in job for job in jobs.values())


@test
def no_workflow_needs_a_variable_or_a_secret(_: Stage) -> None:
    for workflow in WORKFLOWS.iterdir():
        assert not re.search(r"\b(vars|secrets)\.\w", workflow.read_text()), workflow


@test
def every_action_is_pinned_to_a_commit(_: Stage) -> None:
    for workflow in WORKFLOWS.iterdir():
        for action in re.findall(r"uses: (\w\S+)", workflow.read_text()):
            assert re.search(r"@[0-9a-f]{40}$", action), action


@test
def no_secret_is_written_into_a_command(_: Stage) -> None:
    for job in jobs_of("release.yml").values():
        for step in job.get("steps", []):
            assert not re.search(r"\$\{\{|\$\{?\w*(TOKEN|PASSWORD)", step.get("run", "")), step


if __name__ == "__main__":
    harness.run(__doc__)
