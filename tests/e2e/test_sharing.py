"""One limit for several namespaces, judged from what the pods themselves have printed."""

import json
import random
import secrets
import time
from collections import Counter
from contextlib import suppress
from datetime import datetime, timedelta
from itertools import pairwise

import pytest

from tests.e2e.cluster import SYSTEM, Namespace, kubectl, lose_everything
from tests.e2e.examples import history
from tests.e2e.installation import without_controller
from tests.e2e.leaders import LONG, eventually, kill_controller
from tests.e2e.pods import annotated, ended
from tests.e2e.programs import STAY, konductor, running
from tests.support.turns import confirmed

PERMITS, CAP, JOBS = 4, 2, 20

WORK = "for i in 1 2 3 4 5 6 7 8 9 10; do echo $(cut -d' ' -f1 /proc/uptime); sleep 0.2; done"
"""A pod prints the time for as long as it works, so that a killed one leaves a record, too. All share one kernel."""

KILL_REDIS = ("exec", "konductor-redis-0", "-c", "redis", "--", "redis-cli", "-p", "6380", "--tls")
KILL_REDIS += ("--cacert", "/etc/redis-tls/ca.crt", "SHUTDOWN", "NOSAVE", "NOW")


def share(host, *guests):
    value = "=" + ", ".join(each.name for each in guests) if guests else "-"
    kubectl("annotate", "namespace", host.name, "--overwrite", f"konductor.io/shared-with{value}")


@pytest.fixture
def places():
    """Yield the shared namespace with the semaphore `db`, and three guests without labels or objects."""
    suffix = secrets.token_hex(3)
    host, *teams = made = [Namespace(f"konductor-e2e-{name}-{suffix}") for name in ("warehouse", "a", "b", "c")]
    for each in made:
        kubectl("create", "namespace", each.name)
    share(host, *teams)
    spec = {"permits": PERMITS, "maxPerNamespace": CAP, "ttl": "2m"}
    host.apply({"apiVersion": "konductor.io/v1", "kind": "Semaphore", "metadata": {"name": "db"}, "spec": spec})
    eventually(lambda: all(each.there("secret/konductor-connection") for each in made), "all are connected")
    yield host, teams
    for each in made:
        print(each("get", "konductor,jobs,pods,events", check=False))  # noqa: T201 - pytest shows it after a failure
        kubectl("delete", "namespace", each.name, "--wait=false", "--ignore-not-found")


def guest(host, name, script, **annotations):
    return annotated(name, script, acquire_namespace=host.name, acquire_semaphore="db", **annotations)


def job(host, number):
    template = guest(host, "", WORK, wait_mode="schedule" if number % 2 else "init")
    del template["apiVersion"], template["kind"], template["metadata"]["name"]
    spec = {"backoffLimit": 10, "template": template}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": f"load-{number}"}, "spec": spec}


def status(host):
    return host.get("semaphore/db").get("status", {})


def pods(team):
    return json.loads(team("get", "pods", "-o", "json"))["items"]


def succeeded(teams):
    return sum(each["status"]["phase"] == "Succeeded" for team in teams for each in pods(team))


def kill_a_holder(host, chance):
    """Have the kubelet kill a pod that holds a permit. Unlike a deletion, that leaves its log."""
    eventually(lambda: status(host).get("holders"), "a pod holds a permit")
    with suppress(IndexError):
        victim = chance.choice(status(host).get("holders", []))
        patch = json.dumps({"spec": {"activeDeadlineSeconds": 1}})
        Namespace(victim["namespace"])("patch", f"pod/{victim['pod']}", "-p", patch)


def peak(spans):
    """Return the most of these (begin, end) that overlap."""
    changes = sorted([(begin, 1) for begin, _ in spans] + [(end, -1) for _, end in spans])
    running = most = 0
    for _, change in changes:
        running += change
        most = max(most, running)
    return most


def spans_of(team):
    """Return from when to when each pod of a namespace has worked."""
    logs = [team("logs", each["metadata"]["name"], "-c", "main", check=False).split() for each in pods(team)]
    times = [[float(word) for word in words] for words in logs if words and words[0][0].isdigit()]
    return [(each[0], each[-1]) for each in times]


@pytest.mark.timeout(3 * LONG)
def test_sixty_pods_of_three_namespaces_keep_both_limits_while_everything_is_killed(places):
    host, teams = places
    chance = random.Random(1)
    for team in teams:
        team.apply(*(job(host, number) for number in range(JOBS)))
    faults = [lambda: kill_a_holder(host, chance), kill_controller] * 2
    faults += [lambda: kubectl("-n", SYSTEM, *KILL_REDIS, check=False), lambda: kill_a_holder(host, chance)]
    faults += [lambda: kubectl("-n", SYSTEM, "delete", "pod/konductor-redis-0"), lambda: kill_a_holder(host, chance)]
    for number, fault in enumerate(faults, 1):
        eventually(lambda n=number: succeeded(teams) >= 5 * n, f"{5 * number} pods have succeeded", LONG)
        fault()
    eventually(lambda: succeeded(teams) >= 3 * JOBS, "all have succeeded", LONG)
    for team in teams:
        team("wait", "--for=condition=Complete", "jobs", "--all", "--timeout=2m")

    spans = {team.name: spans_of(team) for team in teams}
    phases = Counter(each["status"]["phase"] for team in teams for each in pods(team))
    peaks = {name: peak(found) for name, found in spans.items()}
    total = peak([span for found in spans.values() for span in found])
    print(f"pods: {dict(phases)}; most at once: {total}, by namespace: {peaks}")  # noqa: T201 - the result
    assert all(len(found) >= JOBS for found in spans.values())
    assert phases["Failed"], "no pod was killed"
    assert max(peaks.values()) == CAP
    assert CAP < total <= PERMITS

    host.until_status("semaphore/db", {"inUse": 0, "waiting": 0, "holdersTotal": 0})
    assert "namespaces" not in status(host)
    takes_all = f"koncli -n {host.name} semaphore acquire db --permits={CAP} --timeout=0"
    for team in teams:
        assert f"as @{team.name}/all" in team.run("all", takes_all)
        host.until_status("semaphore/db", {"inUse": 0})


def test_a_withdrawal_refuses_new_pods_and_lets_a_holder_finish(places):
    host, (team, other, _) = places
    team.apply(guest(host, "holder", "sleep 3600", ttl="15s"))
    eventually(lambda: team.get("pod/holder")["status"]["phase"] == "Running", "it runs")
    (before,) = host.until_status("semaphore/db", {"inUse": 1})["status"]["holders"]
    assert (before["holder"], before["namespace"]) == (f"@{team.name}/holder", team.name)
    into = f"koncli -n {team.name} semaphore list 2>&1 || true"
    assert "does not allow this user" in other.run("neighbour", into)

    share(host, other)
    assert f"namespace {host.name} is not shared with {team.name}" in team.refused(guest(host, "new", "true"))
    acquire = f"koncli -n {host.name} semaphore acquire db --timeout=0 2>&1 || true"
    assert f"is not shared with {team.name}" in team.run("by-hand", acquire)
    other.run("two-ttls", "sleep 30")
    assert [each["token"] for each in status(host)["holders"]] == [before["token"]]
    assert team("exec", "holder", "-c", "main", "--", "sh", "-c", "cat /var/run/konductor/grants/*/state") == "held\n"

    team("delete", "pod/holder")
    host.until_status("semaphore/db", {"inUse": 0})
    listed = "jsonpath={.metadata.annotations.konductor\\.io/guests}"
    eventually(lambda: host("get", "secret/konductor-connection", "-o", listed) == other.name, "its access ends")
    assert "does not allow this user" in team.run("late", acquire)


@pytest.mark.parametrize("mode", ["init", "schedule"])
def test_guests_share_a_key_until_its_holder_is_evicted(places, mode):
    host, (first, second, third) = places
    host.apply(konductor("Mutex", "table", keyed=True, ttl="10m"))

    def load(script, key):
        return annotated("load", script, acquire_namespace=host.name, acquire_mutex=f"table/{key}", wait_mode=mode)

    first.apply(load(STAY, "orders"))
    eventually(lambda: running(first, "load"), "the first one runs")
    second.apply(load("true", "orders"))
    host.until_status("mutexes.konductor.io/table", {"waiting": 1})
    third.apply(load("true", "customers"))
    ended(third, "load")
    assert second.get("pod/load")["status"]["phase"] == "Pending"

    eviction = json.dumps({"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "load"}})
    kubectl("create", "--raw", f"/api/v1/namespaces/{first.name}/pods/load/eviction", "-f", "-", given=eviction)
    ended(second, "load")


@pytest.mark.parametrize("mode", ["init", "schedule"])
def test_guests_share_a_window(places, mode):
    host, teams = places
    host.apply(konductor("Semaphore", "api", permits=1, window="5s"))
    for team in teams:
        team.apply(annotated("call", "true", acquire_namespace=host.name, acquire_semaphore="api", wait_mode=mode))
    for team in teams:
        ended(team, "call")
    grants = [each for each in confirmed(history(host, "semaphore/api")) if each["type"] == "granted"]
    assert sorted(each["holder"] for each in grants) == [f"@{team.name}/call" for team in teams]
    moments = [datetime.fromisoformat(each["at"]) for each in grants]
    assert all(later - earlier >= timedelta(seconds=5) for earlier, later in pairwise(moments))


def test_a_guest_acquires_through_its_local_api(places):
    host, (team, _, _) = places
    post = "import urllib.request as r; r.urlopen('http://127.0.0.1:9632/v1/semaphores/db/acquire', b'{}')"
    script = f'PATH=/opt/konductor/python/bin:$PATH python3 -c "{post}"; {STAY}'
    team.apply(annotated("app", script, acquire_namespace=host.name, api="true"))
    (lease,) = host.until_status("semaphore/db", {"inUse": 1})["status"]["holders"]
    assert (lease["namespace"], lease["pod"]) == (team.name, "app")
    team("delete", "pod/app")
    host.until_status("semaphore/db", {"inUse": 0})


def test_after_a_restore_only_the_living_guest_keeps_its_lease(places):
    """Both have one name. Nothing proves any more that the deleted pod was of this cluster, so its lease expires."""
    host, (living, dead, _) = places
    for team, ttl in ((living, "10m"), (dead, "20s")):
        team.apply(guest(host, "load", STAY, ttl=ttl))
        eventually(lambda team=team: running(team, "load"), "it runs")
    before = host.until_status("semaphore/db", {"inUse": 2})["status"]["holders"]
    with without_controller():
        dead("delete", "pod/load")
        lose_everything()
    (after,) = host.until_status("semaphore/db", {"inUse": 1})["status"]["holders"]
    assert [each["token"] for each in before if each["namespace"] == living.name] == [after["token"]]
    ends = [each for each in history(host, "semaphore/db") if each["type"] in {"expired", "reclaimed"}]
    assert [(each["type"], each["holder"]) for each in ends] == [("expired", f"@{dead.name}/load")]
    over_the_cap = f"koncli -n {host.name} semaphore acquire db --permits={CAP} --timeout=0 2>&1 || true"
    assert f"1/{CAP} by this namespace" in living.run("more", over_the_cap)
    assert living("exec", "load", "-c", "main", "--", "sh", "-c", "cat /var/run/konductor/grants/*/state") == "held\n"


def test_a_shared_namespace_that_is_deleted_and_applied_again_keeps_its_lock(places):
    host, (team, other, _) = places
    host.apply(konductor("Mutex", "m"))
    lock = {"acquire_mutex": "m", "acquire_namespace": host.name}
    team.apply(annotated("first", STAY, ttl="15s", on_lost="delete-pod", **lock))
    eventually(lambda: running(team, "first"), "it runs")
    token = host.until_status("mutex/m", {"phase": "Locked"})["status"]["token"]
    kubectl("delete", "namespace", host.name)
    eventually(lambda: "Error" in kubectl("get", "namespace", host.name, check=False), "it is gone")
    time.sleep(20)  # noqa: TID251 - it stays away for longer than the TTL
    kubectl("create", "namespace", host.name)
    share(host, team, other)
    host.apply(konductor("Mutex", "m"))
    other.apply(annotated("second", "true", **lock))
    (holder,) = host.until_status("mutex/m", {"waiting": 1})["status"]["holders"]
    assert (holder["token"], running(team, "first")) == (token, True)
    team("delete", "pod/first")
    ended(other, "second")
