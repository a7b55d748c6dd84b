"""Releases of deploy and test compete for one mutex, judged from what their apps have printed."""

from itertools import groupby

from tests.e2e.cluster import SYSTEM, Namespace
from tests.e2e.pods import annotated, job
from tests.e2e.programs import konductor
from tests.e2e.releases import ENDS_AT_7, NOW, TOKEN, records
from tests.support.servers import until


def objects():
    barrier = {"expected": 2, "keyed": True, "timeout": "20m", "onFailure": "Fail"}
    return konductor("Mutex", "staging", ttl="45s"), *(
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


def turns(rows):
    return [(release, name) for (release, name, _), _ in groupby(rows, lambda row: row[1:])]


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
