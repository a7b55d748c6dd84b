"""Wait groups and onces in a run, used by annotations."""

from typing import TYPE_CHECKING

import pytest

from tests.local.control.annotated import annotated
from tests.local.running import job, konductor

if TYPE_CHECKING:
    from tests.local.running import Local

pytestmark = pytest.mark.extended


def test_pods_wait_for_a_once_and_are_done_in_a_wait_group(local: Local) -> None:
    plan = "koncli waitgroup add parts --count 2 && koncli once run schema -- echo migrated"
    work = job("work", "koncli once run schema -- echo never", job={"completions": 2, "parallelism": 2})
    done = local.run(
        konductor("WaitGroup", "parts"),
        konductor("Once", "schema", ttl="30s"),
        job("plan", plan),
        annotated(work, wait_once="schema", done_waitgroup="parts"),
        annotated(job("report", "koncli waitgroup status parts -o name"), wait_waitgroup="parts:1m"),
    )
    assert done.code == 0, done
    assert any("waitgroup/parts: Done, counter 0" in line for line in done.lines)
    said = "\n".join(done.lines)
    assert said.count("] migrated") == 1
    assert "] never" not in said
    assert said.index("waitgroup/parts is done: 2 added, none left") < said.index("] waitgroup/parts\n")


def test_a_wait_names_the_job_that_is_missing(local: Local) -> None:
    meanwhile = "until koncli barrier status ready -o json | grep '\"waiting\": 1'; do sleep 0.1; done"
    done = local.run(
        konductor("Barrier", "ready", expected=1),
        annotated(job("prepare", meanwhile), arrive_barrier="ready"),
        annotated(job("serve", "koncli barrier status ready"), wait_barrier="ready"),
    )
    assert done.code == 0, done
    assert any(line.endswith("barrier/ready: 0/1 arrived, waiting for prepare") for line in done.lines)
    assert any("] prepare " in line for line in done.lines)
