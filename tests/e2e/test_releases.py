"""Releases of deploy and test compete for one mutex, judged from what their apps have printed."""

import re
from itertools import groupby

import pytest

from tests.e2e.cluster import SYSTEM, Namespace
from tests.e2e.examples import Example
from tests.e2e.test_admission import annotated, job
from tests.e2e.test_kinds import STAY, eventually, konductor, status
from tests.support.servers import until

NOW = "$(cut -d' ' -f1 /proc/uptime)"
"""All pods share one kernel."""
ENDS_AT_7 = {"rules": [{"action": "FailJob", "onExitCodes": {"operator": "In", "values": [7]}}]}
TOKEN = "$(cat /var/run/konductor/grants/mutex-staging/token)"


def objects(**of_mutex):
    barrier = {"expected": 2, "keyed": True, "timeout": "20m", "onFailure": "Fail"}
    return konductor("Mutex", "staging", ttl="45s", **of_mutex), *(
        konductor("Barrier", name, **barrier) for name in ("deploy", "test")
    )


def step(name, release, seconds, **more):
    """Return a Job of two pods that print the time, their release, their step and their token."""
    script = f"for i in $(seq {seconds}); do echo record {NOW} {release} {name} {TOKEN}; sleep 1; done"
    more |= {"wait_barrier": "deploy"} if name == "test" else {}
    pod = annotated(
        name, script, run=release, acquire_mutex="staging", hold_until="barrier/test", arrive_barrier=name, **more
    )
    shape = {"completions": 2, "parallelism": 2, "completionMode": "Indexed", "podFailurePolicy": ENDS_AT_7}
    return job(f"{name}-{release}", pod, **shape)


def records(namespace):
    """Return release, step and token of each record of the pods that exist, in the order of their times."""
    printed = namespace("logs", "-l", "job-name", "-c", "main", "--tail=-1", "--ignore-errors", check=False)
    rows = re.findall(r"^record (\S+) (\S+) (\S+) (\d+)$", printed, re.MULTILINE)
    return sorted((float(moment), *rest) for moment, *rest in rows)


def turns(rows):
    return [(release, name) for (release, name, _), _ in groupby(rows, lambda row: row[1:])]


def outcome(namespace, name):
    conditions = namespace.get(f"job/{name}")["status"].get("conditions", [])
    return next((each.get("reason") for each in conditions if each["type"] in {"Complete", "Failed"}), None)


def test_no_two_releases_overlap_while_pods_the_controller_and_redis_are_killed(namespace):
    releases, system, seen = [f"r{n}" for n in range(5)], Namespace(SYSTEM), set()
    modes = dict(zip(releases, ["init", "schedule"] * 3, strict=False))
    namespace.apply(*objects())
    namespace.apply(*(step(name, each, 6, wait_mode=modes[each]) for each in releases for name in ("deploy", "test")))

    def await_turn(number):
        until(
            lambda: seen.update(records(namespace)) or len(turns(sorted(seen))) >= number,
            "the next step runs",
            timeout=240,
            interval=0.5,
        )
        return turns(sorted(seen))[number - 1]

    release, name = await_turn(1)
    victims = namespace("get", "pods", "-l", f"job-name={name}-{release}", "-o", "name").split()
    namespace("delete", *victims, "--wait=false")
    await_turn(3)
    system("delete", "pods", "-l", "app.kubernetes.io/component=controller", "--force", "--grace-period=0")
    await_turn(6)
    system("delete", "pod", "konductor-redis-0", "--force", "--grace-period=0")
    await_turn(10)
    namespace("wait", "--for=condition=Complete", "job", "--all", "--timeout=240s")

    rows = sorted({*seen, *records(namespace)})
    order = [release for release, _ in turns(rows)[::2]]
    assert (sorted(order), turns(rows)) == (releases, [(each, name) for each in order for name in ("deploy", "test")])
    assert len({token for *_, token in rows}) == len(releases)
    namespace.until_status("mutex/staging", {"phase": "Unlocked"})


@pytest.mark.parametrize("mode", ["init", "schedule"])
def test_the_newest_release_runs_last(namespace, mode):
    namespace.apply(*objects(onConflict="KeepNewest"), konductor("Gate", "go"))
    for release in ("r0", "r1", "r2", "r3", "r4"):
        held_back = {"wait_gate": "go"} if release == "r0" else {}
        namespace.apply(
            step("deploy", release, 1, wait_mode=mode), step("test", release, 1, wait_mode=mode, **held_back)
        )
        namespace.until_status("mutex/staging", {"newest": f"barrier/test/{release}"})
        namespace.run(f"second-{release}", "sleep 1")  # Kubernetes dates Jobs by the second
    namespace.run("open", "koncli gate open go")
    namespace("wait", "--for=condition=Complete", "job/test-r4", "--timeout=180s")
    assert turns(records(namespace)) == [(each, name) for each in ("r0", "r4") for name in ("deploy", "test")]
    assert [outcome(namespace, f"deploy-r{n}") for n in (1, 2, 3)] == ["PodFailurePolicy"] * 3
    told = namespace("get", "events", "--field-selector", "reason=Superseded,involvedObject.kind=Pod")
    assert "barrier/test/r3 is superseded at mutex/staging by barrier/test/r4" in told


@pytest.mark.core
def test_replace_deletes_the_holder_whose_retry_then_loses(namespace):
    namespace.apply(konductor("Mutex", "m", onConflict="Replace"), konductor("Barrier", "b", expected=1))
    old = annotated(
        "old",
        STAY.replace("exit 0", "exit 1"),
        acquire_mutex="m",
        hold_until="job",
        arrive_barrier="b",
        arrive_on="completion",
    )
    namespace.apply(job("old", old, podFailurePolicy=ENDS_AT_7))
    eventually("it runs", lambda: namespace.get("job/old")["status"].get("ready"))
    assert "podFailurePolicy" in namespace.apply(job("new", annotated("new", "true", acquire_mutex="m")))
    eventually("both have ended", lambda: outcome(namespace, "new") and outcome(namespace, "old"))
    assert (outcome(namespace, "old"), namespace.get("job/new")["status"]["succeeded"]) == ("PodFailurePolicy", 1)
    eventually("the failure is known", lambda: status(namespace, "barrier/b").get("failures"))
    assert status(namespace, "barrier/b")["arrived"] == 0


def test_the_example_tests_each_release_on_its_own_deployment(namespace):
    Example("staging-releases").apply(namespace)
    namespace("wait", "--for=condition=Complete", "job", "--all", "--timeout=180s")
    assert namespace.until_status("mutex/staging", {"phase": "Unlocked"})["status"]["counters"]["grants"] == 2
