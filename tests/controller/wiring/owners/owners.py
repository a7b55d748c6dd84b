"""The ways in which the pod `p` takes a lock, each with the real classes of the sidecar or of koncli."""

import asyncio
import time
from contextlib import contextmanager, suppress

import fakeredis

from koncli.app import App
from koncli.owners import pending_releases
from koncli.verbs import permits
from konductor_core import Konductor
from konductor_core.aio import AsyncKonductor
from konductor_core.pods.grants import grant_folder
from konductor_core.settings.config import Settings
from konductor_core.values import process
from konductor_sidecar import init_containers
from konductor_sidecar.api.documents import Body
from konductor_sidecar.api.leases import LeaseVerbs
from konductor_sidecar.api.pod_leases import ApiPodLeases
from konductor_sidecar.keeper import RELEASE_TIMEOUT
from konductor_sidecar.volume import Volume
from tests.controller.wiring.bound import GATED, RUNNING
from tests.controller.wiring.gated import is_gated
from tests.controller.wiring.replica import SOON
from tests.controller.wiring.waiting.revisions import owned_by
from tests.controller.wiring.waiting.shop import set_job
from tests.controller.wiring.world import OURS, containers, pod_key, ref
from tests.sidecar.running import environment

UID = "uid-p"
JOB_UID = "aaaaaaaa-0000"
APP = {"spec": {"containers": [{"name": "app"}]}}
CRASHED = {"waiting": {"reason": "CrashLoopBackOff"}}


class Pod:
    """The containers of the pod. `losses` has the reason of each loss that its sidecar has noticed."""

    def __init__(self, world, monkeypatch, directory, lock):
        self.world, self.lock = world, lock
        self.has_sidecar = False
        self.has_job = False
        self.losses = []
        self.has_api = False
        self.holder = None
        """The `--holder` that koncli needs to release the lock."""
        self._volume = Volume(str(directory))
        self._keeper = None
        self.env = environment("redis://127.0.0.1", directory, "p")
        self.env |= {"KONDUCTOR_POD_UID": UID, "KONDUCTOR_RETRIES": "0", process.INSTALLATION: OURS}
        for name, value in self.env.items():
            monkeypatch.setenv(name, value)
        self._attempts = []
        monkeypatch.setattr(
            pending_releases, "keep_trying", lambda _app, _ref, attempt, **_: self._attempts.append(attempt)
        )
        monkeypatch.setattr(time, "clock_gettime", lambda _: 1_000 + world.now)
        monkeypatch.setattr(init_containers, "Konductor", lambda settings: Konductor(world.redis, settings=settings))

    def acquire(self, *, holder=None, is_hold=False):
        """Run the acquire container's command, as the keeper does."""
        terms = {"ttl": None, "timeout": "0", "priority": 0, "holder": holder, "is_hold": is_hold}
        init_containers.acquire_all({self.lock: 1}, **terms, hands_over=True, is_keeper=True)

    @contextmanager
    def koncli(self):
        """Yield the `App` of a koncli that a script of the pod has called."""
        with Konductor(self.world.redis, settings=Settings.load()) as client:
            app = App(self.env)
            app.client = lambda *_, **__: client
            yield app

    async def release(self):
        """Release as an app would: through the local API what it has from there, and else with koncli."""
        lock = ref(self.lock)
        if self.has_api:
            await LeaseVerbs(self.leases).verbs[lock.kind, "release"](lock, Body(b"{}"))
            return
        with self.koncli() as app:
            permits.release(app, lock, self.holder, word="unlocked", ignore_not_held=False)

    def run_background(self):
        """Make the attempts of the processes that koncli has left behind."""
        with self.koncli() as app:
            while self._attempts:
                self._attempts.pop()(app.client())

    def shown_state(self):
        return self._volume.read(grant_folder(ref(self.lock)), "state").strip()

    async def start_sidecar(self):
        self.has_sidecar = True
        wakeup = asyncio.Event()
        self._redis = fakeredis.FakeAsyncRedis(server=self.world.server, decode_responses=True)
        self._client = AsyncKonductor(self._redis, settings=Settings.load())
        self.leases = ApiPodLeases(self._client, self._volume, UID, lambda _, why: self.losses.append(why), wakeup.set)

        async def keep():
            while True:
                wakeup.clear()
                await self.leases.check()
                with suppress(TimeoutError):
                    await asyncio.wait_for(wakeup.wait(), self.leases.interval)

        await self.leases.adopt_all()
        self.leases.begin()
        self._keeper = asyncio.create_task(keep())

    async def end_sidecar(self, *, is_killed):
        """End the sidecar, if one runs, by SIGKILL or by SIGTERM."""
        keeper, self._keeper = self._keeper, None
        if keeper is None:
            return
        keeper.cancel()
        with suppress(asyncio.CancelledError):
            await keeper
        if not is_killed:
            await self.leases.stop(RELEASE_TIMEOUT)
        for held in self.leases.entries:
            held.lease._give_up()
        await self._client.close()
        await self._redis.aclose()


async def annotation(pod):
    pod.world.add_pod("p", APP, RUNNING, containers(), acquire_mutex=ref(pod.lock).target, on_lost="delete-pod")
    pod.acquire()
    await pod.start_sidecar()


async def no_sidecar(pod):
    annotations = {"acquire_mutex": ref(pod.lock).target, "on_lost": "delete-pod", "sidecar": "false"}
    pod.world.add_pod("p", GATED, phase="Pending", **annotations)
    await pod.world.wait(SOON)
    assert not is_gated(pod.world)
    pod.world.change_pod("p", RUNNING)


async def hold(pod):
    pod.has_job = True
    set_job(pod.world, "Running", "load", uid=JOB_UID)
    owner = owned_by("Job", "load")
    owner["metadata"]["ownerReferences"][0]["uid"] = JOB_UID
    annotations = {"acquire_mutex": ref(pod.lock).target, "on_lost": "delete-pod", "hold_until": "job"}
    pod.world.add_pod("p", APP, RUNNING, containers(), owner, **annotations)
    pod.holder = pod.world.cache.pods.items[pod_key("p")].hold
    pod.acquire(holder=pod.holder, is_hold=True)
    await pod.start_sidecar()


async def script(pod):
    """Do what `koncli mutex lock` does."""
    pod.world.add_pod("p", APP, RUNNING)
    with pod.koncli() as app:
        permits.acquire(app, ref(pod.lock), "locked", permits=1, timeout="0", holder=None, ttl=None, must_exist=False)


async def local_api(pod):
    pod.has_api = True
    pod.world.add_pod("p", APP, RUNNING, containers(), api="true")
    await pod.start_sidecar()
    lock = ref(pod.lock)
    await LeaseVerbs(pod.leases).verbs[lock.kind, "acquire"](lock, Body(b"{}"))


OWNERS = [annotation, no_sidecar, hold, script, local_api]
