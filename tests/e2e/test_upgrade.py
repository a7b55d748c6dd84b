"""A Helm upgrade from the previous release's own chart and images, and the rollback: `make test-upgrade`."""

import io
import json
import os
import subprocess
import zipfile

import pytest

from konductor_webhook.injection.containers import SLIM_IMAGE
from tests.deploy.rendering import BASE, ROOT
from tests.docs.blocks import blocks
from tests.e2e.cluster import SYSTEM, VERSION, install, kubectl, new_namespace, pod
from tests.e2e.pods import annotated, ended, job
from tests.e2e.programs import konductor
from tests.e2e.upgraded_waits import Waits
from tests.e2e.way_out import commands
from tests.support import needs
from tests.support.servers import until
from tools.cluster.images import MIRROR

RELEASE = os.environ.get("KONDUCTOR_E2E_RELEASE", "")
STAY = "trap exit TERM; sleep 3600 & wait"
TOKEN = "cat /var/run/konductor/grants/mutex-*/token"
STATE = "cat /var/run/konductor/grants/mutex-*/state"
IMAGES = {"earlier": f"{SLIM_IMAGE}:{RELEASE}", "present": MIRROR}
STEP = {"run": "v1", "acquire_mutex": "staging", "hold_until": "barrier/tested"}
OBJECTS = ("mutex/queue", "mutex/staging", "semaphore/databases", "semaphore/api")


def helm(*arguments):
    """Run Helm, and wait until only the pods of its revision are left."""
    subprocess.run([needs.program("helm"), *map(str, arguments), "--namespace", SYSTEM, "--wait"], check=True)
    path = "jsonpath={.items[*].metadata.deletionTimestamp}"
    until(lambda: not kubectl("-n", SYSTEM, "get", "pods", "-o", path), "the former pods have ended", timeout=120)


def upgrade():
    helm("upgrade", "konductor", ROOT / "deploy/chart", "--reset-then-reuse-values", f"--set=image.tag={VERSION}")


@pytest.fixture
def namespace(tmp_path):
    """Yield a namespace of the earlier release's installation."""
    if not RELEASE:
        needs.skip("the images of an earlier release", "make test-upgrade")
    archive = subprocess.check_output(["git", "-C", ROOT, "archive", "--format=zip", RELEASE, "deploy/chart"])
    zipfile.ZipFile(io.BytesIO(archive)).extractall(tmp_path)
    kubectl("delete", "-k", str(BASE))
    try:
        helm(
            "install", "konductor", tmp_path / "deploy/chart", "--create-namespace", f"--set-string=image.tag={RELEASE}"
        )
        with new_namespace() as made:
            yield made
    finally:
        subprocess.run([needs.program("helm"), "uninstall", "konductor", "-n", SYSTEM], check=False)
        kubectl("delete", "-k", str(BASE), "--ignore-not-found")
        install()


def released_koncli(namespace, *arguments):
    """Run the koncli of the earlier release, and return what it prints."""
    manifest = pod(name := f"koncli-{os.urandom(3).hex()}", "", image=f"{SLIM_IMAGE}:{RELEASE}")
    manifest["spec"]["containers"][0]["command"] = ["koncli", *arguments]
    namespace.apply(manifest)
    ended(namespace, name)
    return namespace("logs", name)


def leases_and_queues(namespace):
    """Return who holds and who waits, as Redis has it."""
    state = {}
    for name in OBJECTS:
        kind, _, name_alone = name.partition("/")
        status = json.loads(released_koncli(namespace, kind, "status", name_alone, "-o", "json"))
        holders = status.get("holders") or ([status] if status.get("holder") else [])
        state[name] = {
            "holders": [(lease["holder"], lease["token"], lease.get("slots")) for lease in holders],
            "waiters": [waiter["holder"] for waiter in status["waiters"]],
            "pauses": [pause["reason"] for pause in status.get("pauses", ())],
        }
    return state


def queue_up(namespace, name, count, **annotations):
    """Add a waiter to the mutex `queue`, and return the image that the webhook has given it."""
    namespace.apply(annotated(name, TOKEN, acquire_mutex="queue", **annotations))
    namespace.until_status("mutex/queue", {"waiting": count})
    return namespace.get(f"pod/{name}")["spec"]["initContainers"][0]["image"]


def begin_work(namespace):
    """Leave a holder with two waiters, a hold between its steps, a taken slot, and a pause."""
    namespace.apply(
        konductor("Mutex", "queue"),
        konductor("Mutex", "staging"),
        konductor("Barrier", "tested", expected=1, keyed=True, timeout="1h"),
        konductor("Semaphore", "databases", slots=["a", "b"]),
        konductor("Semaphore", "api", permits=1),
    )
    namespace.until_status("semaphore/api", {"available": 1})
    released_koncli(namespace, "semaphore", "pause", "api", "--reason", "maintenance")
    namespace.apply(
        annotated("holder", STAY, acquire_mutex="queue"),
        annotated("user", STAY, acquire_semaphore="databases"),
        annotated("caller", "true", acquire_semaphore="api"),
        job("deploy", annotated("deploy", TOKEN, **STEP)),
    )
    namespace("wait", "--for=condition=Ready", "pod/holder", "pod/user", "--timeout=120s")
    namespace("wait", "--for=condition=Complete", "job/deploy", "--timeout=120s")
    namespace.apply(annotated("rival", TOKEN, acquire_mutex="staging"))
    assert queue_up(namespace, "first", 1).endswith(RELEASE)
    queue_up(namespace, "second", 2, wait_mode="schedule")
    for name in ("mutex/staging", "semaphore/api"):
        namespace.until_status(name, {"waiting": 1})


def token(namespace, name):
    return int(namespace("logs", name, "-c", "main"))


def finish_work(namespace):
    """End the hold, the holder and the pause, and check the order in which the waiters get their locks."""
    namespace.apply(job("test", annotated("test", TOKEN, arrive_barrier="tested", **STEP)))
    namespace("delete", "pod/holder")
    released_koncli(namespace, "semaphore", "resume", "api")
    ended(namespace, "first", "second", "third", "fourth", "rival", "caller")
    tokens = [token(namespace, name) for name in ("first", "second", "third", "fourth")]
    assert tokens == sorted(set(tokens))
    assert token(namespace, "job/deploy") == token(namespace, "job/test") < token(namespace, "rival")


def waits_after_upgrade(earlier, later):
    """Continue the waits of the earlier release, and begin those that the rollback inherits."""
    earlier.replace_started_pods()
    earlier.finish_last_job()
    earlier.starts("partial")
    earlier.scale_up_idle_app()
    later.begin()


def waits_after_rollback(namespace, earlier, later):
    """Continue the waits beside the outcomes and proofs, and then lose those, which started apps must survive."""
    sorts = namespace("get", "waitrecords", "-o", r"jsonpath={..labels.konductor\.io/record}")
    assert set(sorts.split()) == {"outcome", "proof"}
    later.replace_started_pods()
    later.finish_last_job()
    later.starts("partial")

    assert "deleted" in namespace("delete", "waitrecords", "--selector=konductor.io/record")
    earlier.replace_started_pods()
    later.replace_started_pods()
    logs = kubectl("-n", SYSTEM, "logs", "--selector=app.kubernetes.io/component=controller", "--tail=-1")
    assert "Traceback" not in logs


def waits_after_second_upgrade(later, backup):
    """Restore the deleted outcome, which is all that the app without pods has."""
    (restore,) = commands("backup.md", "Restore the WaitRecords")
    done = subprocess.run(["sh", "-ec", restore], cwd=backup, capture_output=True, text=True, check=False)
    assert all("AlreadyExists" in line for line in done.stderr.splitlines()), done.stderr
    later.scale_up_idle_app()


@pytest.mark.timeout(1200)
def test_an_upgrade_and_a_rollback_keep_locks_queues_waiting_pods_and_wait_records(namespace, tmp_path):
    begin_work(namespace)
    state = leases_and_queues(namespace)
    assert state["mutex/staging"]["holders"] == [("barrier/tested/v1", token(namespace, "job/deploy"), None)]
    assert [slots for *_, slots in state["semaphore/databases"]["holders"]] == [["a"]]
    assert (state["semaphore/api"]["pauses"], state["mutex/queue"]["waiters"]) == (["maintenance"], ["first", "second"])
    earlier, later = Waits(namespace, "earlier"), Waits(namespace, "later")
    earlier.begin()

    upgrade()
    assert queue_up(namespace, "third", 3).endswith(VERSION)
    state["mutex/queue"]["waiters"].append("third")
    assert leases_and_queues(namespace) == state
    namespace.apply(job("migrate", annotated("migrate", TOKEN, **STEP)))
    namespace("wait", "--for=condition=Complete", "job/migrate", "--timeout=120s")
    assert token(namespace, "job/migrate") == token(namespace, "job/deploy")
    waits_after_upgrade(earlier, later)

    namespace("patch", "mutex/queue", "--type=merge", "-p", '{"spec": {"maxHold": "2h"}}')
    (save,) = (block.text for block in blocks("docs/backup.md") if "> objects.yaml" in block.text)
    subprocess.run(["sh", "-ec", save], cwd=tmp_path, check=True)
    namespace("patch", "mutex/queue", "--type=merge", "-p", '{"spec": {"maxHold": null}}')
    namespace.apply(konductor("Mutex", "bare"), annotated("bare-holder", STAY, acquire_mutex="bare", sidecar="false"))
    namespace("wait", "--for=condition=Ready", "pod/bare-holder", "--timeout=120s")
    namespace.apply(annotated("bare-waiter", TOKEN, acquire_mutex="bare", sidecar="false"))
    namespace.until_status("mutex/bare", {"waiting": 1})
    helm("rollback", "konductor")
    assert queue_up(namespace, "fourth", 4).endswith(RELEASE)
    state["mutex/queue"]["waiters"].append("fourth")
    assert leases_and_queues(namespace) == state
    waits_after_rollback(namespace, earlier, later)

    finish_work(namespace)

    assert namespace.get("mutex/bare")["status"]["holder"] == "bare-holder"
    namespace("delete", "pod/bare-holder")
    namespace.until_status("mutex/bare", {"waiting": 0})
    ended(namespace, "bare-waiter")

    upgrade()
    kubectl("apply", "-f", str(tmp_path / "objects.yaml"))
    assert namespace.get("mutex/queue")["spec"]["maxHold"] == "2h"
    assert leases_and_queues(namespace)["semaphore/databases"] == state["semaphore/databases"]
    waits_after_second_upgrade(later, tmp_path)


def init_names(namespace, name):
    return [container["name"] for container in namespace.get(f"pod/{name}")["spec"]["initContainers"]]


def queue_with_images(namespace, mutex, releases=tuple(IMAGES)):
    """Leave a holder and a waiter with each release's image, as the running webhook injects them."""
    for release in releases:
        name, image = f"{mutex}-{release}", IMAGES[release]
        namespace.apply(konductor("Mutex", name), annotated(f"{name}-holder", STAY, acquire_mutex=name, image=image))
        namespace("wait", "--for=condition=Ready", f"pod/{name}-holder", "--timeout=120s")
        namespace.apply(annotated(f"{name}-waiter", TOKEN, acquire_mutex=name, image=image))
        namespace.until_status(f"mutex/{name}", {"waiting": 1})


def finish_queues(namespace, mutex, releases=tuple(IMAGES)):
    """Check that the holders of `queue_with_images` were never disturbed, and that their waiters follow them."""
    for release in releases:
        name = f"{mutex}-{release}"
        status = namespace.get(f"pod/{name}-holder")["status"]
        assert not any(run["restartCount"] for run in (*status["initContainerStatuses"], *status["containerStatuses"]))
        assert namespace("exec", f"{name}-holder", "-c", "main", "--", "sh", "-c", STATE).strip() == "held"
        assert namespace.get(f"pod/{name}-waiter")["status"]["phase"] == "Pending"
        namespace("delete", f"pod/{name}-holder")
        ended(namespace, f"{name}-waiter")


def assert_releases_early(namespace, name):
    """Check that a pod has had the usual containers, and has released its mutex `early` when its app exited."""
    ended(namespace, name)
    assert init_names(namespace, name) == ["konductor-keeper", "konductor-acquire"]
    assert namespace("logs", name, "-c", "main").strip() == "held"
    assert "containers have exited\nmutex/early: released" in namespace("logs", name, "-c", "konductor-keeper")


@pytest.mark.timeout(1200)
def test_pods_that_name_the_image_of_either_release_work_with_the_webhook_of_either(namespace):
    def early_pod(name, image):
        return annotated(name, f"sleep 2; {STATE}", acquire_mutex="early", early_release="true", image=image)

    namespace.apply(konductor("Mutex", "early"))
    # Only the present controller loads the Redis Functions that the present image calls, so this pod may wait for it.
    namespace.apply(konductor("Mutex", "ahead"), annotated("ahead", TOKEN, acquire_mutex="ahead", image=MIRROR))
    queue_with_images(namespace, "before", ["earlier"])
    namespace.apply(early_pod("saved", IMAGES["earlier"]))
    ended(namespace, "saved")
    saved = namespace.get("pod/saved")
    namespace("delete", "pod/saved")

    upgrade()
    ended(namespace, "ahead")
    finish_queues(namespace, "before", ["earlier"])
    for release, image in IMAGES.items():
        namespace.apply(early_pod(release, image))
        assert_releases_early(namespace, release)
    metadata = {field: saved["metadata"][field] for field in ("name", "labels", "annotations")}
    del saved["metadata"], saved["status"]
    metadata["annotations"].pop("kubectl.kubernetes.io/last-applied-configuration", None)
    namespace.apply({**saved, "metadata": metadata})
    assert_releases_early(namespace, "saved")
    queue_with_images(namespace, "after")

    helm("rollback", "konductor")
    finish_queues(namespace, "after")
    queue_with_images(namespace, "back")

    upgrade()
    finish_queues(namespace, "back")


LOCK_BY_API = (
    """python3 -c "import urllib.request as r; r.urlopen('http://127.0.0.1:9632/v1/mutexes/m/acquire', b'{}')" """
)


def listed_by_doctor(namespace):
    """Return the workloads of a namespace that the present doctor lists, or None if it sees no upgrade ahead."""
    output = subprocess.run(["koncli", "doctor", "-n", namespace.name, "-o", "json"], capture_output=True, check=False)
    upgrade = json.loads(output.stdout).get("upgrade")
    if upgrade is None:
        return None
    assert upgrade["notListed"] == []
    entries = [entry for change in upgrade["changes"] for entry in change["affected"]]
    return [entry["object"] for entry in entries if entry["namespace"] == namespace.name]


@pytest.mark.timeout(1200)
def test_doctor_lists_a_pod_with_the_local_api_whose_lock_outlasts_an_upgrade_and_a_rollback(namespace):
    def start_holder(name):
        namespace.apply(annotated(name, f"{LOCK_BY_API} || exit; {STAY}", api="true"))
        namespace.until_status("mutex/m", {"phase": "Locked"})
        namespace.apply(annotated(f"after-{name}", TOKEN, acquire_mutex="m"))
        namespace.until_status("mutex/m", {"waiting": 1})

    def end_holder(name):
        assert namespace.get(f"pod/{name}")["status"]["phase"] == "Running"
        assert namespace.get(f"pod/after-{name}")["status"]["phase"] == "Pending"
        namespace("delete", f"pod/{name}")
        ended(namespace, f"after-{name}")
        namespace.until_status("mutex/m", {"phase": "Unlocked"})

    namespace.apply(konductor("Mutex", "m", ttl="30s"))
    namespace.until_status("mutex/m", {"phase": "Unlocked"})
    start_holder("earlier")
    assert listed_by_doctor(namespace) == ["pod/earlier"]

    upgrade()
    assert listed_by_doctor(namespace) is None
    end_holder("earlier")
    start_holder("present")

    helm("rollback", "konductor")
    end_holder("present")
